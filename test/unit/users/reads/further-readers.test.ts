// The queue and the pool of runners work together here. The programs and the replica are stand-ins.

import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import type { Execution } from '../../../../src/contract/index.ts'
import { StateError } from '../../../../src/storage/state/disk/errors.ts'
import { ContractReads, type ContractReadsOptions } from '../../../../src/users/reads/service/contract-reads.ts'
import { type CutOff, ReadError } from '../../../../src/users/reads/types.ts'
import { log } from '../../storage/state/helpers.ts'

const { create, version } = vi.hoisted(() => ({ create: vi.fn(), version: { seq: 1, timeMs: 0, configHash: '' } }))
vi.mock('../../../../src/engine/run/runner.ts', () => ({
  contractLimits: () => ({ execTimeoutMs: 10_000 })
}))
vi.mock('../../../../src/storage/ledger/read-chain.ts', () => ({ readConfig: async () => ({}) }))
vi.mock('../../../../src/users/reads/service/first-ledger.ts', () => ({
  FirstLedgers: class {
    find = async () => 'done'
  }
}))

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** A program, by default an adapted server, whose first instance is warm, and which takes `readMs` for each execution. */
async function rig(network: 'none' | 'host', readMs: number, settings = ['adapter=http']) {
  const executed: string[] = []
  create.mockReset().mockImplementation(() => ({
    start: async () => {},
    stop: async () => {},
    setLimits: () => {},
    kill: () => {},
    execute: async ({ users, following = [] }: Execution) => {
      executed.push(String(users[0]?.key))
      await new Promise((resolve) => setTimeout(resolve, readMs))
      return { status: 'ok', outputs: [], following: following.map(() => []), durationMs: readMs }
    }
  }))
  const status = { agreedState: version, answeredUntilMs: 0, backlog: 0, contract: { sandbox: { active: true } } }
  const leaseState = vi.fn(async () => ({ stateDir: 'replica', version, release: async () => true }))
  const contact = { cutOff: null as CutOff | null, tip: version.seq }
  const reads = new ContractReads({
    findCutOff: () => contact.cutOff,
    config: {
      dir: 'node',
      reads: { mode: 'on', concurrency: 4, timeoutMs: 10_000 },
      contract: { sandbox: { network }, settings }
    },
    genesis: {},
    createRunner: create,
    ledgers: { tip: () => ({ seq: contact.tip }) },
    state: { metaDir: 'meta' },
    engine: { status, leaseState },
    programs: { use: (_: unknown, work: (installed: object) => unknown) => work({}) },
    log
  } as unknown as ContractReadsOptions)
  onTestFinished(() => reads.stop())
  let users = 0
  const readAtOnce = async (count: number): Promise<void> => {
    const read = () => reads.readWithSeq(`user ${users++}`, new Uint8Array(1), new AbortController().signal)
    await Promise.all([...Array.from({ length: count }, read), vi.advanceTimersByTimeAsync(2000)])
  }
  await readAtOnce(1)
  return { executed, readAtOnce, reads, status, leaseState, contact }
}

it('serves a few quick pages from one instance, and a crowd from several', async () => {
  const { readAtOnce } = await rig('none', 3)
  await readAtOnce(6)
  expect(create).toHaveBeenCalledTimes(1)
  await readAtOnce(100)
  expect(create).toHaveBeenCalledTimes(4)
})

it.each([
  ['none', 1],
  ['host', 0]
] as const)('with the network "%s", repeats %i reads to warm another program', async (network, repeats) => {
  const { executed, readAtOnce } = await rig(network, 30)
  await readAtOnce(2)
  expect(create).toHaveBeenCalledTimes(2)
  expect(executed.length - new Set(executed).size).toBe(repeats)
})

it('groups the reads of a crowd on a node that is so busy that any execution takes 25 ms', async () => {
  const { executed, readAtOnce } = await rig('none', 25, [])
  await readAtOnce(200)
  expect(executed.length).toBeLessThan(50)
})

it('holds a read until its ledger comes, or until its time is up', async () => {
  const { executed, reads, status } = await rig('none', 1, [])
  const { signal } = new AbortController()
  for (const target of [2, 3])
    void reads.readWithSeq(`${target}`, new Uint8Array(1), signal, {}, { target, holdMs: 500 })
  const runAfter = (ms: number) => vi.advanceTimersByTimeAsync(ms).then(() => executed.slice(1))
  expect(await runAfter(200)).toEqual([])
  status.agreedState = { ...version, seq: 2 }
  reads.readers.onAdvance()
  expect([await runAfter(200), await runAfter(200)]).toEqual([['2'], ['2', '3']])
})

it('tells the user why the engine can lend no state', async () => {
  const { reads, leaseState } = await rig('none', 1, [])
  leaseState.mockRejectedValue(new StateError('unavailable', 'too little disk space'))
  const failure = reads.readWithSeq('user', new Uint8Array(1), new AbortController().signal).catch((error) => error)
  await vi.advanceTimersByTimeAsync(200)
  expect(await failure).toBeInstanceOf(ReadError)
  expect(await failure).toMatchObject({ code: 'unavailable', message: 'too little disk space' })
})

it.each([
  ['waits', false],
  ['accepts stale data, and is running', true]
])('serves a read from the ledgers that a returning node has fetched, if it %s', async (_, acceptsStale) => {
  const { reads, leaseState, contact } = await rig('none', 30, [])
  contact.cutOff = { seq: 1, ageMs: 30_000, reason: 'fetching' }
  const answer = reads.readWithSeq('early', new Uint8Array(1), new AbortController().signal, { acceptsStale })
  await vi.advanceTimersByTimeAsync(10)
  Object.assign(contact, { cutOff: null, tip: 61 })
  await Promise.all([answer, vi.advanceTimersByTimeAsync(1000)])
  expect(leaseState).toHaveBeenLastCalledWith({ seq: 60, timeMs: 0 }, expect.anything(), false)
})
