import { expect, it } from 'vitest'
import { runHistory } from '../chaos/histories/run.js'
import { describeFindings } from '../chaos/histories/totals.js'
import { lackOf, VARIANTS, type Variant } from '../chaos/histories/variants.js'
import { NEEDS_LINUX, skipFor } from '../helpers/needs.js'

const variant = VARIANTS.find(({ name }) => name === 'python-db') as Variant

it('one order explains what users of a database see during a kill and a partition', {
  ...skipFor(lackOf(variant)),
  ...NEEDS_LINUX,
  timeout: 600_000
}, async () => {
  const { history, findings, error, faults, keptIn } = await runHistory({
    ...{ seed: 12, variant, users: 3, pauseMs: 100, seconds: 0 },
    script: ['kill', 'partition'],
    override: { observers: 0, roundtimeMs: 500, sandbox: 'off', holdMaxMs: 3000 }
  })
  expect(describeFindings(findings), `the evidence is in ${keptIn}`).toEqual([])
  expect(error, `the evidence is in ${keptIn}`).toBeNull()
  expect([...faults.keys()]).toEqual(['kill', 'partition'])
  expect(history.order.length).toBeGreaterThan(0)
  expect(history.finals).toHaveLength(4)
})
