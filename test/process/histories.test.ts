import { expect, it } from 'vitest'
import { runHistory } from '../chaos/histories/run.ts'
import { describeFindings } from '../chaos/histories/totals.ts'
import { lackOf, VARIANTS, type Variant } from '../chaos/histories/variants.ts'
import { NEEDS_LINUX, skipFor } from '../helpers/needs.ts'

const server = VARIANTS.find(({ name }) => name === 'web-server') as Variant

it('a web server that draws random numbers goes on from backups that were made under load', {
  ...skipFor(lackOf(server)),
  ...NEEDS_LINUX,
  timeout: 600_000
}, async () => {
  const { histories, findings, error, keptIn } = await runHistory({
    ...{ seed: 3, variant: server, users: 2, pauseMs: 20, seconds: 0 },
    operations: ['restore'],
    override: { validators: 1, roundtimeMs: 45_000 }
  })
  expect(describeFindings(findings), `the evidence is in ${keptIn}`).toEqual([])
  expect(error, `the evidence is in ${keptIn}`).toBeNull()
  expect(histories.map(({ finals }) => finals.length)).toEqual([2, 2])
})
