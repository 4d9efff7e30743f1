import { setMaxListeners } from 'node:events'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { batchIdOf } from '../../../../src/base/codec/index.ts'
import * as pb from '../../../../src/base/codec/pb/sync.ts'
import { buildReceipts } from '../../../../src/base/codec/receipts/receipt.ts'
import type { BatchOffer, Ledger, LedgerInput, UserOutput } from '../../../../src/base/model/index.ts'
import { Emitter } from '../../../../src/base/util/collections/index.ts'
import { checkReceipt } from '../../../../src/client/receipts/verify.ts'
import type { BatchEvents, OfferResult } from '../../../../src/engine/api/data.ts'
import { learnSettlement } from '../../../../src/engine/replication/execution/fast-forward.ts'
import { Acceptance } from '../../../../src/users/requests/service/acceptance.ts'
import { createSignedRequests, type SignedRequestsParts } from '../../../../src/users/requests/service/index.ts'
import { RESULT_LIMITS } from '../../../../src/users/requests/service/ledger-results.ts'
import { RefusalBudget } from '../../../../src/users/requests/service/refusal-budget.ts'
import { WAITER_LIMITS } from '../../../../src/users/requests/service/request-service.ts'
import type { Answered, Outcome, Submission } from '../../../../src/users/requests/types.ts'
import { RecentCalls } from '../../../../src/users/server/recent-calls.ts'
import { log, SIGNERS, USERS } from '../../../unit/storage/ledger/chain.ts'
import { type Closing, PaperNetwork, type Ran, utf8 } from '../../../unit/users/requests/rig.ts'

const [ALICE] = USERS as [string]

/** The real service, between an intake, a store, an executor and peers that the test plays. */
class Node {
  readonly network = new PaperNetwork()
  readonly stopping = new AbortController()
  readonly events = new Emitter<BatchEvents>(() => {})
  readonly taken = new Map<string, number>()
  readonly stored = new Map<number, Ledger>()
  readonly ownOutputs = new Map<number, UserOutput[]>()
  readonly peersOutputs = new Map<number, UserOutput[]>()
  readonly status = { nextToExecute: 1, mayVote: true, tip: { seq: 0 }, connectedValidators: this.network.config.unl }
  readonly requestLedger = vi.fn()
  readonly askPeer = vi.fn(async (_peer: string) => new Uint8Array(0))
  readonly fetchOutputs = vi.fn(async (seq: number) => this.peersOutputs.get(seq) ?? null)
  verdict: OfferResult | null = null
  first = 1
  onPeerRequest = async (_request: Uint8Array): Promise<unknown> => null
  service = this.start()

  start() {
    const { network, stopping } = this
    const offer = ({ user, content }: BatchOffer): OfferResult => {
      const id = batchIdOf(user, content)
      const seq = this.taken.get(id)
      return this.verdict ?? (seq === undefined ? { status: 'queued', id } : { status: 'taken', id, seq })
    }
    const ledgers = {
      ...network,
      milestones: () => network.milestones(),
      tip: () => network.tip.header,
      first: () => this.first,
      older: { awaited: null },
      get: async (seq: number) => (seq < this.first ? null : { ledger: this.stored.get(seq) }),
      header: async (seq: number) => this.stored.get(seq)?.header ?? null,
      executions: { outputs: async (seq: number) => this.ownOutputs.get(seq) ?? null },
      putOutputs: async (seq: number, outputs: UserOutput[]) => void this.ownOutputs.set(seq, outputs)
    }
    const handle = async (name: string, _version: number, _limits: unknown, handler: Node['onPeerRequest']) => {
      if (name === 'next-ledger') this.onPeerRequest = handler
    }
    const sources = { ledgers, peers: { fetchOutputs: this.fetchOutputs }, lifecycle: stopping, log }
    return createSignedRequests({
      ledgers,
      engine: {
        submitBatch: offer,
        onBatch: this.events.on.bind(this.events),
        findSettlement: learnSettlement.bind(null, sources as never),
        requestLedger: this.requestLedger,
        status: this.status
      },
      chain: { agreed: network.config },
      programs: { refusal: null },
      gate: { isOn: false },
      isAdapted: () => false,
      acceptance: new Acceptance({ isAdapted: () => false, outputBytes: () => 1e6 }),
      budget: new RefusalBudget({ bytesPerDay: 0, isIntegration: () => false, refusesHuge: () => false }),
      gateway: { recentRequests: new RecentCalls(() => undefined) },
      network: { handle, request: this.askPeer },
      signal: stopping.signal,
      log
    } as unknown as SignedRequestsParts)
  }

  submit({ user, content }: LedgerInput, over: Partial<Submission> = {}): Promise<Outcome> {
    const { signal } = new AbortController()
    return this.service.requests.submit({
      user,
      content,
      signature: new Uint8Array(64),
      wantsReceipts: false,
      origin: '192.0.2.1',
      signal,
      ...over
    })
  }

  take(...batches: LedgerInput[]): Ran {
    const ran = this.network.run(batches)
    const { seq } = this.#closed(ran.ledger)
    for (const { id } of batches) {
      this.taken.set(id, seq)
      this.events.emit('taken', { id, seq })
    }
    return ran
  }

  answer({ ledger, outputs, answers }: Ran): void {
    this.service.results.settled({ status: 'ok', ledger, outputs, stateRoot: '' }, answers)
  }

  close(closing?: Closing): void {
    this.#closed(this.network.close(closing))
  }

  /** The ledger runs and is agreed, and the executor moves on without a word. */
  fastForwardTo(batch: LedgerInput, closing?: Closing): Ran {
    const ran = this.take(batch)
    this.close(closing)
    this.status.nextToExecute = this.network.tip.header.seq + 1
    return ran
  }

  #closed(ledger: Ledger) {
    this.stored.set(ledger.header.seq, ledger)
    this.status.tip.seq = ledger.header.seq
    void this.service.ledgerClosed(ledger, 0, null as never)
    return ledger.header
  }
}

const answered = (seq: number, ...texts: string[]) => ({
  status: 'answered',
  seq,
  answers: texts.map((text) => ({ kind: 'text', payload: Buffer.from(text) }))
})

async function isOpen(outcome: Promise<Outcome>): Promise<boolean> {
  await vi.advanceTimersByTimeAsync(10 * RESULT_LIMITS.pollMs)
  return (await Promise.race([outcome, 'open'])) === 'open'
}

let node: Node
let batch: LedgerInput
beforeEach(() => {
  vi.useFakeTimers()
  node = new Node()
  batch = node.network.batch(ALICE, ['a', 'b'])
})
afterEach(() => {
  node.stopping.abort()
  expect(vi.getTimerCount()).toBe(0)
  vi.useRealTimers()
})

describe('a submitted batch', () => {
  it('is answered without a further ledger, and so is each of its resends', async () => {
    const outcomes = [node.submit(batch), node.submit(batch)]
    const ran = node.take(batch)
    outcomes.push(node.submit(batch))
    node.answer(ran)
    outcomes.push(node.submit(batch))
    expect(await Promise.all(outcomes)).toEqual(Array(4).fill(answered(1, 'A', 'B')))
    expect(node.requestLedger).not.toHaveBeenCalled()
  })

  it('is "not executed" only where that is certain', async () => {
    const endOf = (happen: () => void) => {
      batch = node.network.batch(ALICE, ['a'])
      const outcome = node.submit(batch)
      happen()
      return outcome.then((end) => `${end.status} ${'code' in end && end.code}`)
    }
    const settle = (status: 'void' | 'failed' | 'state-only') => () =>
      node.service.results.settled({ status, ledger: node.take(batch).ledger, reason: 'crashed', stateRoot: '' }, null)
    expect(await endOf(settle('void'))).toBe('not_executed void')
    expect(await endOf(settle('failed'))).toBe('not_executed failed')
    expect(await endOf(settle('state-only'))).toBe('unknown answers_dropped')
    expect(await endOf(() => node.events.emit('expired', batch))).toBe('not_executed expired')
    expect(await endOf(() => node.events.emit('dropped', { id: batch.id, reason: 'too large' }))).toBe(
      'unknown dropped'
    )
    node.verdict = { status: 'unknown', id: batch.id }
    expect(await endOf(() => {})).toBe('unknown forgotten')
    node.verdict = null
    expect(await endOf(() => node.stopping.abort())).toBe('unknown stopping')
    expect(await endOf(() => {})).toBe('refused stopping')
  })
})

describe('a resend', () => {
  it('gets the answer from the store, or else from peers, with one fetch for all who wait', async () => {
    node.ownOutputs.set(1, node.fastForwardTo(batch).outputs)
    expect(await node.submit(batch)).toEqual(answered(1, 'A', 'B'))
    const skipped = node.network.batch(ALICE, ['c'])
    const { outputs } = node.fastForwardTo(skipped)
    expect(await node.submit(skipped)).toMatchObject({ status: 'unknown', code: 'answers_missing', seq: 3 })
    node.peersOutputs.set(3, outputs)
    expect(await Promise.all([node.submit(skipped), node.submit(skipped)])).toEqual(Array(2).fill(answered(3, 'C')))
    expect(node.fetchOutputs).toHaveBeenCalledTimes(2)
  })

  it('learns of a void ledger from the chain, and of a pruned one that this node cannot tell', async () => {
    node.fastForwardTo(batch, { result: { status: 'void' } })
    node.first = 2
    expect(await node.submit(batch)).toMatchObject({ status: 'unknown', code: 'forgotten', seq: 1 })
    node.first = 1
    expect(await node.submit(batch)).toMatchObject({ status: 'not_executed', code: 'void', seq: 1 })
  })

  it("waits until this node's state has passed its ledger", async () => {
    node.peersOutputs.set(1, node.fastForwardTo(batch).outputs)
    node.status.nextToExecute = 2
    const outcome = node.submit(batch)
    expect(await isOpen(outcome)).toBe(true)
    node.status.nextToExecute = 3
    expect(await isOpen(outcome)).toBe(false)
    expect(await outcome).toEqual(answered(1, 'A', 'B'))
  })

  it('is loaded in turn with others, two ledgers at a time', async () => {
    const batches = [1, 2, 3].map(() => node.network.batch(ALICE, ['a']))
    for (const one of batches) node.fastForwardTo(one)
    const fetches: (() => void)[] = []
    node.fetchOutputs.mockImplementation(() => new Promise((resolve) => fetches.push(() => resolve(null))))
    const outcomes = Promise.all(batches.map((one) => node.submit(one)))
    await vi.advanceTimersByTimeAsync(1000)
    expect(fetches).toHaveLength(RESULT_LIMITS.loading)
    for (const end of fetches) {
      end()
      await vi.advanceTimersByTimeAsync(0)
    }
    expect(await outcomes).toHaveLength(3)
  })

  it("of a large answer uses up its origin's time, and nobody else's", async () => {
    const { outputs } = node.fastForwardTo(batch)
    const large = { length: 2 * WAITER_LIMITS.resendBurstMs * WAITER_LIMITS.loadedBytesPerMs } as Uint8Array
    node.ownOutputs.set(1, [...outputs, { user: 'ff'.repeat(32), content: large }])
    expect(await node.submit(batch)).toMatchObject({ status: 'answered' })
    expect(await node.submit(batch)).toMatchObject({ status: 'unknown', code: 'busy', seq: 1 })
    expect(await node.submit(batch, { origin: '198.51.100.1' })).toMatchObject({ status: 'answered' })
    await vi.advanceTimersByTimeAsync(6000)
    expect(await node.submit(batch)).toMatchObject({ status: 'answered' })
  })
})

describe('a batch that waits for a retry', () => {
  const other = (length: number) => ({ user: 'ff'.repeat(32), id: 'ee'.repeat(32), content: { length }, untilSeq: 0 })

  /** Ledger 1 takes the batch and fails. Ledger 2 runs another group, and ledger 3 the batch. Both fail for good. */
  function retry(otherBytes: number): void {
    const failed: Closing = { result: { status: 'failed' } }
    node.take(batch)
    for (const [index, groups] of [[other(otherBytes) as LedgerInput, batch], [batch]].entries()) {
      node.close(failed)
      const ledger = node.stored.get(index + 2) as Ledger
      node.stored.set(index + 2, {
        ...ledger,
        header: { ...ledger.header, retry: { hash: '', repeats: index === 0, runs: true } },
        retry: {
          turn: 0,
          groups: groups.map((input) => ({ inputs: [input], count: 1, stops: [], untilMs: 0, credit: 0 }))
        }
      })
    }
    node.status.nextToExecute = 4
  }

  function fail(): void {
    node.close({ result: { status: 'failed' } })
    node.status.nextToExecute = 5
  }

  it('is not called failed before its own last turn has failed', async () => {
    retry(1)
    const outcome = node.submit(batch)
    expect(await isOpen(outcome)).toBe(true)
    fail()
    expect(await isOpen(outcome)).toBe(false)
    expect(await outcome).toMatchObject({ status: 'not_executed', code: 'failed', seq: 3 })
  })

  it('is called failed once a recovery has ended its group', async () => {
    retry(1)
    for (const seq of [2, 3]) node.ownOutputs.set(seq, [])
    node.network.tip = node.stored.get(2) as Ledger
    node.stored.set(3, node.network.recover(SIGNERS.slice(0, 2)))
    node.close()
    node.status.nextToExecute = 5
    const reason = expect.stringContaining('recovery')
    expect(await node.submit(batch)).toMatchObject({ status: 'not_executed', code: 'failed', seq: 3, reason })
  })

  it('costs its origin the reading of all ledgers that carried it', async () => {
    retry(2 * WAITER_LIMITS.resendBurstMs * WAITER_LIMITS.loadedBytesPerMs)
    fail()
    expect(await node.submit(batch)).toMatchObject({ status: 'not_executed', seq: 3 })
    expect(await node.submit(batch)).toMatchObject({ status: 'unknown', code: 'busy' })
  })
})

describe('one large answer', () => {
  const LARGE = { buffer: new ArrayBuffer(1024), length: 64 * 1024 * 1024 } as Uint8Array
  const codesOf = async (outcomes: Promise<Outcome>[]) =>
    (await Promise.all(outcomes)).map((outcome) => ('code' in outcome ? outcome.code : outcome.status))

  function answerLarge(...batches: LedgerInput[]): void {
    const ran = node.take(...batches)
    ran.answers.answersOf = ({ count }) => Array.from({ length: count }, () => ({ kind: 'bytes', payload: LARGE }))
    node.answer(ran)
    node.close()
  }

  it.each([
    ['resends', false, () => batch],
    ['resends that want receipts', true, () => batch],
    ['the raw requests of its user', false, () => node.network.batch(ALICE, ['a'], true)]
  ])("goes to %s only within their origin's time", async (_, wantsReceipts, make) => {
    batch = node.network.batch(ALICE, ['a'])
    const batches = Array.from({ length: 5 }, make)
    const outcomes = batches.map((each) => node.submit(each, { wantsReceipts }))
    answerLarge(...new Set(batches))
    expect(await codesOf(outcomes)).toEqual(['answered', 'answered', 'answered', 'busy', 'busy'])
  })

  it('is not copied for each request of a batch under the interface hotpocket', async () => {
    node.network.config = { ...node.network.config, interface: 'hotpocket' }
    const batches = [batch, node.network.batch(ALICE, ['alone'])]
    const outcomes = batches.map((each) => node.submit(each))
    const ran = node.network.run(batches, {}, () => [])
    for (const { id } of batches) node.events.emit('taken', { id, seq: 1 })
    ran.answers.answersOf = ({ count }) => Array.from({ length: count }, () => ({ kind: 'bytes', payload: LARGE }))
    node.answer(ran)
    expect(await codesOf(outcomes)).toEqual(['answers_dropped', 'answered'])
  })
})

it('bounds the waiters of an origin, and frees the places of those who leave', async () => {
  const leaving = Array.from({ length: WAITER_LIMITS.ofOrigin / 64 }, () => new AbortController())
  setMaxListeners(0, ...leaving.map(({ signal }) => signal))
  const outcomes = leaving.flatMap(({ signal }) => Array.from({ length: 64 }, () => node.submit(batch, { signal })))
  expect(await node.submit(batch)).toMatchObject({ status: 'refused', code: 'busy' })
  expect(await isOpen(node.submit(batch, { origin: '198.51.100.1' }))).toBe(true)
  leaving[0]?.abort()
  expect(await outcomes[0]).toMatchObject({ status: 'unknown', code: 'cancelled' })
  expect(await isOpen(node.submit(batch))).toBe(true)
})

describe('receipts', () => {
  it('start the next ledger at once, and come when it has closed', async () => {
    const outcome = node.submit(batch, { wantsReceipts: true })
    const ran = node.take(batch)
    expect(node.requestLedger).toHaveBeenCalledTimes(1)
    node.answer(ran)
    expect(await isOpen(outcome)).toBe(true)
    node.close()
    const receipts = buildReceipts({ ...batch, ...((await outcome) as Required<Answered>) })
    const proven = receipts.map((receipt, index) =>
      checkReceipt(receipt, { network: node.network.id, expect: { ...batch, index } })
    )
    expect(proven.map(({ answer }) => answer?.payload)).toEqual(['A', 'B'])
    expect(await node.submit(batch, { wantsReceipts: true })).toEqual(await outcome)
    expect(node.requestLedger).toHaveBeenCalledTimes(1)
  })

  it('do not cost the answer if the next ledger never comes', async () => {
    const waiting = new AbortController()
    const outcome = node.submit(batch, { wantsReceipts: true, signal: waiting.signal })
    node.answer(node.take(batch))
    waiting.abort()
    expect(await outcome).toEqual({ ...answered(1, 'A', 'B'), noProof: 'the wait was ended' })
  })

  it('make an observer ask two validators, who hasten only the ledger after signed requests', async () => {
    node.status.mayVote = false
    void node.submit(batch, { wantsReceipts: true })
    void node.submit(batch, { wantsReceipts: true })
    node.take(batch)
    expect(new Set(node.askPeer.mock.calls.map(([peer]) => peer)).size).toBe(2)
    expect(node.askPeer).toHaveBeenCalledTimes(2)

    node.status.mayVote = true
    await node.service.serve()
    const startsAfter = async (seq: number, then = () => {}) => {
      node.requestLedger.mockClear()
      await node.onPeerRequest(pb.OutputsRequest.encode({ seq }))
      then()
      return node.requestLedger.mock.calls.length > 0
    }
    expect(await startsAfter(1)).toBe(true)
    expect(await startsAfter(2, () => node.close())).toBe(false)
    expect([await startsAfter(1), await startsAfter(2)]).toEqual([false, false])
    expect(await startsAfter(3, () => node.take(node.network.batch(ALICE, ['c'])))).toBe(true)
    await expect(node.onPeerRequest(utf8('nonsense'))).rejects.toThrow()
  })
})
