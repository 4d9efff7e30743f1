import { describe, expect, it, vi } from 'vitest'
import type { Vote } from '../../../src/sdk/node/agreement.ts'
import { limits } from '../../../src/sdk/node/api.ts'
import { Collect } from '../../../src/sdk/node/collect.ts'
import { hashOf, LIARS_VALUES, type Plan, runCollect, TIMING } from '../../helpers/agreement-adversary.ts'
import { IS_LONG } from '../../helpers/long.ts'

const SEEDS = Number(process.env.HP_SEEDS ?? (IS_LONG ? 2000 : 80))
/** Few runs need a full quorum of echoes, the locks or the leader's memory. These do. */
const RARE_SEEDS = [104, 299, 529, 613, 1262]

/** Returns the size of the set, and the time at which the last node had it. */
function expectAgreement(plan: Plan): { size: number; endMs: number } {
  const check = (isRight: boolean, fault: string) => isRight || expect.fail(`${JSON.stringify(plan)}: ${fault}`)
  const traces = runCollect(plan)
  const validators = traces.slice(0, -1)
  const unl = traces[0]?.unl ?? []
  const result = traces[0]?.result ?? {}
  const setsOf = (wanted: string) =>
    new Set(traces.flatMap(({ said }) => said.filter(([kind]) => kind === wanted).map((vote) => `${vote[2]}`)))
  for (const trace of traces) {
    check(trace.result !== null, `${trace.self} has no result`)
    check(JSON.stringify(trace.result) === JSON.stringify(result), `${trace.self} has another result`)
  }
  const returned = unl.map((node) => (result[node] === undefined ? '' : hashOf(result[node]))).join()
  check([...setsOf('done')].join(' ') === returned, 'a node is done with another set')

  // Any echoed set could become the result in a run that goes on differently.
  for (const set of setsOf('echo').add(returned)) {
    const hashes = set.split(',')
    check(hashes.length === unl.length, 'a set is malformed')
    check(3 * hashes.filter(Boolean).length > 2 * unl.length, 'a set has no quorum')
    for (const [at, hash] of hashes.entries()) {
      const honest = validators.find(({ self }) => self === unl[at])
      const allowed = honest === undefined ? LIARS_VALUES : [honest.value]
      check(hash === '' || allowed.map(hashOf).includes(hash), `the value of ${unl[at]} is forged or unusable`)
    }
  }
  return { size: Object.keys(result).length, endMs: Math.max(...traces.map(({ endMs }) => endMs)) }
}

/** A node beside or among the validators `a` to `d`. `hear` gives it a vote from each of the named validators. */
function startNode(self = 'a') {
  const said: Vote[] = []
  const accept = vi.fn((json: string) => json !== 'null')
  const options = { unl: [...'abcd'], self, absent: new Set<string>(), unitMs: 100 }
  const collect = new Collect('1', { ...options, say: (vote) => said.push(vote) }, accept)
  const hear = (nodes: string, vote: Vote, nowMs = 0) => {
    for (const node of nodes) collect.take(node, vote)
    collect.step(nowMs)
    return collect.result
  }
  return { accept, hear, saidAs: (wanted: string) => said.filter(([kind]) => kind === wanted).map((vote) => vote[2]) }
}

const setOf = (...values: string[]): string => values.map((json) => json && hashOf(json)).join()

describe('collect on the party line', { timeout: IS_LONG ? 900_000 : 60_000 }, () => {
  it('gives every node the same genuine values, whatever Byzantine validators and delays do', () => {
    for (const seed of [...RARE_SEEDS, ...Array(2 * SEEDS).keys()])
      expectAgreement({ seed, validators: seed % 5 > 0 ? 4 : 7, fault: 'lying', isTimely: false })
  })

  it('ends before the timeout on a timely network', () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const plan = { seed, validators: seed % 10 > 0 ? 4 : 1 + ((seed / 10) % 6), isTimely: true }
      expect(expectAgreement({ ...plan, fault: 'lying' }).endMs, `seed ${seed}`).toBeLessThan(TIMING.timeoutMs)
    }
  })

  it('has all values after five messages, and pauses once for dead validators', () => {
    for (const [validators, quorum] of [
      [4, 3],
      [7, 5]
    ] as const) {
      const plan = { seed: 1, validators, isTimely: true, fixedDelayMs: 10 }
      expect(expectAgreement({ ...plan, fault: 'none' })).toEqual({ size: validators, endMs: 50 })
      expect(expectAgreement({ ...plan, fault: 'dead' })).toEqual({ size: quorum, endMs: 50 + TIMING.timeoutMs / 20 })
      expect(expectAgreement({ ...plan, fault: 'dead', isKnownAbsent: true })).toEqual({ size: quorum, endMs: 50 })
    }
  })

  it("gives a late node the others' result without a pause", () => {
    for (let seed = 0; seed < 20; seed++) {
      const others = runCollect({ seed, validators: 4, fault: 'lying', isTimely: false }).slice(0, -1)
      const options = { unl: others[0]?.unl ?? [], self: 'late', absent: new Set<string>(), unitMs: 100, say() {} }
      const late = new Collect('0', options, () => true)
      for (const { self, said } of others) for (const vote of said) late.take(self, vote)
      late.step(0)
      expect(late.result).toEqual(others[0]?.result)
    }
  })

  it('proposes only values that a quorum has reported, so that every node can check them', () => {
    const { hear, saidAs } = startNode()
    hear('abcd', ['value', 0, '1'])
    hear('abc', ['leave', 0, 0])
    hear('ad', ['has', 0, setOf('1', '1', '1', '1')], 200)
    hear('b', ['has', 0, setOf('1', '1', '1', '')], 200)
    expect(saidAs('propose')).toEqual([setOf('1', '1', '1', '')])
  })

  it('echoes a proposal once the latest reports of two validators back it', () => {
    const { hear, saidAs } = startNode()
    const set = setOf('1', '1', '1', '1')
    hear('bcd', ['leave', 0, 0])
    hear('bc', ['has', 0, setOf('1', '1', '1', '')])
    hear('a', ['propose', 1, set])
    hear('b', ['has', 0, set])
    expect(saidAs('echo')).toEqual([])
    hear('c', ['has', 0, set])
    expect(saidAs('echo')).toEqual([set])
  })

  it('checks one value of each validator, and votes for no set once it cannot have a quorum of them', () => {
    const { hear, accept, saidAs } = startNode()
    hear('bbb', ['value', 0, 'null'])
    expect([accept.mock.calls.length, saidAs('echo')]).toEqual([1, []])
    expect(hear('c', ['value', 0, 'null'])).toBeUndefined()
    expect(saidAs('echo')).toEqual(['none'])
    expect(hear('abc', ['done', 0, 'none'])).toBeNull()
  })

  it('ends without a pause when the rejected values leave no quorum', () => {
    for (const [validators, unusable, fault] of [
      [4, 2, 'none'],
      [4, 2, 'dead'],
      [4, 4, 'none'],
      [7, 3, 'dead']
    ] as const) {
      const traces = runCollect({ seed: 1, validators, unusable, fault, isTimely: true, fixedDelayMs: 10 })
      for (const trace of traces) expect(trace).toMatchObject({ result: null, endMs: 50 })
    }
  })

  it('ends alike on all nodes when a Byzantine validator shows a bad value to only some', () => {
    const ends = new Set<string>()
    for (let seed = 0; seed < 4 * SEEDS; seed++) {
      const plan = { seed, validators: 4, unusable: 1 + (seed % 3), fault: 'lying', isTimely: seed % 2 === 0 } as const
      const seen = runCollect(plan).map(({ result, endMs }) => (Number.isNaN(endMs) ? 'waits' : JSON.stringify(result)))
      // With two faults, the liar can keep nodes waiting. But none may give up while another has a set.
      expect(new Set(seen.filter((end) => end !== 'waits')).size, `seed ${seed}`).toBeLessThan(2)
      if (plan.unusable > 1) expect(new Set(seen), `seed ${seed}`).toEqual(new Set(['null']))
      for (const end of seen) ends.add(end.startsWith('{') ? 'set' : end)
    }
    expect(ends).toEqual(new Set(['set', 'null', 'waits']))
  })

  it('takes no value that it could not forward, and forwards large ones one by one', () => {
    const { hear, saidAs } = startNode()
    const largest = '1'.padEnd(limits.partyValueBytes, '\n')
    const set = setOf(largest, largest, largest, '')
    hear('abc', ['value', 0, largest])
    hear('d', ['value', 0, `${largest}\n`])
    expect(saidAs('echo')).toEqual([set])
    hear('abc', ['done', 0, set])
    expect(saidAs('copy')).toEqual([[largest], [largest]])
  })

  it('forwards nothing from an observer, which would reach the limit of bytes before the validators', () => {
    const { hear, saidAs } = startNode('observer')
    hear('abcd', ['value', 0, '1'])
    expect(hear('abc', ['done', 0, setOf('1', '1', '1', '')])).toEqual({ a: '1', b: '1', c: '1' })
    expect(saidAs('copy')).toEqual([])
  })

  it('waits for the true copy of a value that it has missed, and ignores a flood', () => {
    const { hear, saidAs } = startNode()
    hear('abcd', ['value', 0, '1'])
    expect(hear('bcd', ['done', 0, setOf('1', '1', '1', '"\ufffd"')])).toBeUndefined()
    // UTF-8 turns half of a surrogate pair into U+FFFD, so the first of these has the same hash.
    expect(hear('d', ['copy', 0, ['"\ud800"', '2', '3', '4']])).toBeUndefined()
    expect(hear('d', ['copy', 0, ['"\ufffd"']])).toBeUndefined()
    expect(hear('b', ['copy', 0, ['"\ufffd"']])).toEqual({ a: '1', b: '1', c: '1', d: '"\ufffd"' })
    expect(saidAs('copy')).toHaveLength(1)
  })
})
