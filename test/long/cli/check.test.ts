import { describe, expect, it } from 'vitest'
import { check, LEAKY, lacks, leaksOf, PLANTED } from '../../helpers/leaks.ts'
import { skipFor } from '../../helpers/needs.ts'

describe('check names the cause', { ...skipFor(lacks.join('; ') || null), timeout: 600_000 }, () => {
  it.each(PLANTED)('%s, planted alone', async (cause) => {
    expect(leaksOf(await check(LEAKY, '--input', cause))).toEqual([`${cause} in state/${cause}`])
  })

  it('of each of several leaks in a later ledger', async () => {
    const causes = ['random', 'map-order', 'file-metadata', 'time-zone', 'processors', 'private-files']
    const report = await check(LEAKY, '--input', 'private-files', '--input', causes.join(' '))
    expect(leaksOf(report).sort()).toEqual(causes.map((cause) => `${cause} in state/${cause}`).sort())
  })
})
