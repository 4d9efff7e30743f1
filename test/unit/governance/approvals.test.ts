import { describe, expect, it } from 'vitest'
import type { ConfigApproval, ConsensusConfig } from '../../../src/base/model/index.ts'
import { Approvals } from '../../../src/governance/approvals.ts'

const [A, B, C, D] = ['a', 'b', 'c', 'd'].map((digit) => digit.repeat(64)) as [string, string, string, string]
const CONFIG: ConsensusConfig = {
  unl: [A, B, C],
  threshold: 67,
  roundtimeMs: 1000,
  minRoundtimeMs: 100,
  ledgerInputBytes: 1000,
  userOutputBytes: 1000,
  ledgerOutputBytes: 1000,
  nplBytes: 1000,
  execTimeoutMs: 1000,
  listeners: 4096
}

/** Slow, so that two changes meet. */
class SlowStore {
  readonly values = new Map<string, Uint8Array>()

  async getMeta(name: string): Promise<Uint8Array | null> {
    return this.values.get(name) ?? null
  }

  async putMeta(name: string, value: Uint8Array): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve))
    this.values.set(name, value)
  }
}

const set = (name: 'threshold' | 'roundtimeMs' | 'minRoundtimeMs', value: number): ConfigApproval => {
  return { kind: 'set', name, value }
}

describe('approvals of an operator', () => {
  it('are forgotten, not in the way of a start, when they are damaged', async () => {
    const store = new SlowStore()
    await (await Approvals.load(store, CONFIG)).add(set('threshold', 80), CONFIG)
    const bytes = [...store.values.values()][0] as Uint8Array
    bytes[0] = 0xff
    expect((await Approvals.load(store, CONFIG)).own).toEqual([])
  })

  it('are kept, one for each target, and taken back by approving for what is in force', async () => {
    const store = new SlowStore()
    const approvals = await Approvals.load(store, CONFIG)
    expect(await approvals.add(set('threshold', 67), CONFIG)).toBe('in-force')
    expect(store.values.size).toBe(0)
    expect(await approvals.add(set('threshold', 80), CONFIG)).toBe('pending')
    expect(await approvals.add(set('threshold', 90), CONFIG)).toBe('pending')
    expect(await approvals.add({ kind: 'add-validator', key: D }, CONFIG)).toBe('pending')
    expect((await Approvals.load(store, CONFIG)).own).toEqual([{ kind: 'add-validator', key: D }, set('threshold', 90)])
    expect(await approvals.add({ kind: 'remove-validator', key: D }, CONFIG)).toBe('taken-back')
    expect(await approvals.add(set('threshold', 67), CONFIG)).toBe('taken-back')
    expect(approvals.own).toEqual([])
    expect((await Approvals.load(store, CONFIG)).own).toEqual([])
  })

  it('that come at the same time are all kept', async () => {
    const store = new SlowStore()
    const approvals = await Approvals.load(store, CONFIG)
    const next = { ...CONFIG, threshold: 80 }
    await approvals.add(set('threshold', 80), CONFIG)
    await Promise.all([
      approvals.add(set('roundtimeMs', 500), CONFIG),
      approvals.ledgerClosed({ config: next }),
      approvals.add({ kind: 'remove-validator', key: B }, CONFIG)
    ])
    const expected = [{ kind: 'remove-validator', key: B }, set('roundtimeMs', 500)]
    expect(approvals.own).toEqual(expected)
    expect((await Approvals.load(store, next)).own).toEqual(expected)
  })

  it('a refused one leaves the others as they are', async () => {
    const approvals = await Approvals.load(new SlowStore(), CONFIG)
    await expect(approvals.add(set('threshold', 10), CONFIG)).rejects.toMatchObject({ name: 'CodecError' })
    expect(await approvals.add(set('threshold', 80), CONFIG)).toBe('pending')
    expect(approvals.own).toEqual([set('threshold', 80)])
  })

  it('are possible by themselves, not beside what they replace', async () => {
    const approvals = await Approvals.load(new SlowStore(), CONFIG)
    await approvals.add(set('roundtimeMs', 900), CONFIG)
    expect(approvals.isPossible(set('roundtimeMs', 500), CONFIG)).toBe(true)
    expect(approvals.isPossible(set('minRoundtimeMs', 901), CONFIG)).toBe(false)
    await approvals.add(set('roundtimeMs', 2000), CONFIG)
    expect(approvals.isPossible(set('minRoundtimeMs', 1500), CONFIG)).toBe(true)
    for (const key of [A, B]) await approvals.add({ kind: 'remove-validator', key }, CONFIG)
    expect(approvals.isPossible({ kind: 'remove-validator', key: C }, CONFIG)).toBe(false)
  })

  it('of others are told with who has them, those of the UNL alone, and forgotten with their validator', async () => {
    const approvals = await Approvals.load(new SlowStore(), CONFIG)
    await approvals.add(set('threshold', 80), CONFIG)
    approvals.hear(B, 5, [set('threshold', 80)])
    approvals.hear(C, 5, [set('threshold', 90)])
    approvals.hear(C, 4, [])
    approvals.hear(D, 5, [set('threshold', 80)])
    expect(approvals.pending(CONFIG, A)).toEqual([
      { wish: set('threshold', 80), supporters: [A, B], own: true },
      { wish: set('threshold', 90), supporters: [C], own: false }
    ])
    await approvals.ledgerClosed({ config: { ...CONFIG, unl: [A, B] } })
    expect(approvals.pending({ ...CONFIG, unl: [A, B] }, A)).toEqual([
      { wish: set('threshold', 80), supporters: [A, B], own: true }
    ])
  })
})
