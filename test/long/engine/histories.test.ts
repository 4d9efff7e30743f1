import { expect, it } from 'vitest'
import { runHistory } from '../../chaos/histories/run.ts'
import { describeFindings } from '../../chaos/histories/totals.ts'
import { lackOf, VARIANTS, type Variant } from '../../chaos/histories/variants.ts'
import { NEEDS_LINUX, skipFor } from '../../helpers/needs.ts'

const variant = VARIANTS.find(({ name }) => name === 'python-db') as Variant

const OPTIONS = { ...skipFor(lackOf(variant)), ...NEEDS_LINUX, timeout: 600_000 }

it('one order explains what users of a database see during a kill and a partition', OPTIONS, async () => {
  const { histories, findings, error, faults, keptIn } = await runHistory({
    ...{ seed: 12, variant, users: 3, pauseMs: 100, seconds: 0 },
    script: ['kill', 'partition'],
    operations: [],
    override: { validators: 4, observers: 0, roundtimeMs: 45_000, sandbox: 'off', holdMaxMs: 3000, ballastBytes: [] }
  })
  expect(describeFindings(findings), `the evidence is in ${keptIn}`).toEqual([])
  expect(error, `the evidence is in ${keptIn}`).toBeNull()
  expect([...faults.keys()]).toEqual(['kill', 'partition'])
  expect(histories[0]?.order.length).toBeGreaterThan(0)
  expect(histories[0]?.finals).toHaveLength(4)
})

it('a failing receiver gets every event, and each reply runs once, across kills and a restore', OPTIONS, async () => {
  const { webhooks, findings, error, keptIn } = await runHistory({
    ...{ seed: 5, variant, users: 3, pauseMs: 100, seconds: 0 },
    script: ['kill', 'kill-again'],
    operations: ['webhooks', 'restore'],
    override: { validators: 1, roundtimeMs: 45_000, sandbox: 'off', holdMaxMs: 3000, ballastBytes: [] }
  })
  expect(describeFindings(findings), `the evidence is in ${keptIn}`).toEqual([])
  expect(error, `the evidence is in ${keptIn}`).toBeNull()
  expect(webhooks.map(({ replies }) => replies.length > 0)).toEqual([true, true])
  expect(webhooks[0]?.hooks.flatMap(({ steps }) => steps)).toContainEqual(
    expect.objectContaining({ response: 'redirect' })
  )
})

it('every old answer, event and receipt outlasts the replacement of all validators', OPTIONS, async () => {
  const { findings, error, faults, keptIn } = await runHistory({
    ...{ seed: 2, users: 1, pauseMs: 0, seconds: 0, ledgers: 2000, override: { validators: 2 } },
    variant: VARIANTS.find(({ name }) => name === 'succession') as Variant
  })
  expect(describeFindings(findings), `the evidence is in ${keptIn}`).toEqual([])
  expect(error, `the evidence is in ${keptIn}`).toBeNull()
  expect(faults.get('removal')).toBe(2)
})

it('two nodes that share an integration run each request and each reply once', OPTIONS, async () => {
  const { histories, webhooks, findings, error, keptIn } = await runHistory({
    ...{ seed: 7, variant, users: 1, pauseMs: 300, seconds: 0 },
    script: ['kill', 'partition', 'kill'],
    operations: ['webhooks', 'restore'],
    override: { validators: 1, observers: 1, roundtimeMs: 45_000, sandbox: 'off', holdMaxMs: 3000, ballastBytes: [] }
  })
  expect(describeFindings(findings), `the evidence is in ${keptIn}`).toEqual([])
  expect(error, `the evidence is in ${keptIn}`).toBeNull()
  const shared = webhooks[0]?.hooks.find(({ isShared }) => isShared)
  expect(webhooks[0]?.replies.map(({ key }) => key)).toContain(shared?.key)
  const calls = histories[0]?.calls.filter(({ user, isRead }) => user === 'office0' && !isRead)
  expect(calls?.map(({ outcome }) => outcome.kind)).toContain('answered')
})

it(
  'clients with `trust` believe no lie of a validator that runs twice, and its peers keep evidence',
  OPTIONS,
  async () => {
    const { findings, error, faults, keptIn } = await runHistory({
      ...{ seed: 1, users: 4, pauseMs: 100, seconds: 0 },
      variant: VARIANTS.find(({ name }) => name === 'twins') as Variant
    })
    expect(describeFindings(findings), `the evidence is in ${keptIn}`).toEqual([])
    expect(error, `the evidence is in ${keptIn}`).toBeNull()
    expect(faults.get('checked events')).toBeGreaterThan(0)
    expect([...faults.keys()].join()).toContain('proven double')
  }
)
