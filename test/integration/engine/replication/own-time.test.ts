import { describe, expect, it } from 'vitest'
import { type Charge, LoadShedder } from '../../../../src/engine/mempool/load-shedder.ts'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import type { PendingInput } from '../../../../src/engine/mempool/types.ts'

const VALIDATORS = 4
const CONTENT = Buffer.of(1)
const OTHER = { user: 'other', id: 'other' }

interface Speed {
  /** The contract's time for a request, and the node's for an input. */
  requestMs: number
  inputMs: number
  /** What a ledger waits for peers. */
  waitMs?: number
}

interface Sent {
  atMs: number
  waitedMs?: number
}

/**
 * The real queue and admission of one of four validators, on a virtual clock. The other three have the same load, so
 * a ledger holds four times this node's proposal. Counts and rates are those of the whole network.
 */
class Model {
  speed: Speed
  nowMs = 0
  refused = 0
  readonly sent: Sent[] = []
  #activeMs = 0
  readonly #pending = new PendingInputs(
    {},
    undefined,
    () => this.nowMs,
    () => this.#activeMs
  )
  readonly #shedder = new LoadShedder(this.#pending.costs, this.#pending.time)
  readonly #waiting = new Map<string, { charge: Charge; sent: Sent }>()
  #made = 0

  constructor(speed: Speed, execTimeoutMs = 30_000) {
    this.speed = speed
    this.#pending.time.configure({ unl: ['a', 'b', 'c', 'd'], execTimeoutMs, minRoundtimeMs: 0 })
  }

  get capacity(): number {
    return 1000 / (this.speed.requestMs + this.speed.inputMs)
  }

  /** Each batch has a new key, and by default a new address. */
  sendOne({ address = `10.0.${(this.#made >> 8) & 255}.${this.#made & 255}`, requests = 1, atMs = this.nowMs } = {}) {
    const user = `user ${this.#made++}`
    const batch = { nonce: '00', requests } as PendingInput<'batch'>['batch']
    const input = { kind: 'batch' as const, user, id: user, ordinal: 0, content: CONTENT, batch }
    const sent: Sent = { atMs }
    this.#pending.costs.arrived(user, address)
    const admission = this.#shedder.admit(input, address)
    if ('charge' in admission) {
      this.#pending.addInput(input, null)
      this.#waiting.set(user, { ...admission, sent })
      this.sent.push(sent)
    } else this.refused++
    return sent
  }

  send(count: number, options?: Parameters<Model['sendOne']>[0]): void {
    for (let left = count / VALIDATORS; left > 0; left--) this.sendOne(options)
  }

  work(ms: number): void {
    this.nowMs += ms
    this.#activeMs += ms
  }

  /** Closes and runs one ledger. Returns the number of its inputs. */
  ledger(): number {
    const { requestMs, inputMs, waitMs = 30 } = this.speed
    const own = this.#pending.select(1e9, []).inputs as PendingInput<'batch'>[]
    const count = VALIDATORS * own.length
    this.nowMs += waitMs
    this.work(20 + count * inputMs)
    this.#shedder.ledgerClosed()
    this.#pending.ledgerClosed([...own, ...Array(count - own.length).fill(OTHER)])
    const spentOn = (requests: number) => ({ requests, ms: requests * requestMs })
    const spent = new Map(own.map(({ user, batch }) => [user, spentOn(batch.requests)]))
    const requests = own.reduce((sum, { batch }) => sum + batch.requests, 0)
    if (requests > 0) spent.set(OTHER.user, spentOn((VALIDATORS - 1) * requests))
    this.nowMs += VALIDATORS * requests * requestMs
    this.#pending.time.executed(spent)
    for (const { id } of own) {
      const { charge, sent } = this.#waiting.get(id)!
      this.#shedder.release(charge)
      sent.waitedMs = this.nowMs - sent.atMs
    }
    return count
  }

  /** An open loop: requests come on time, however many wait. Returns those that were admitted. */
  offer(utilization: number, ms: number, address?: string): Sent[] {
    const first = this.sent.length
    const intervalMs = (1000 * VALIDATORS) / (utilization * this.capacity)
    const endMs = this.nowMs + ms
    for (let atMs = this.nowMs; atMs < endMs; this.ledger()) {
      for (; atMs <= Math.min(this.nowMs, endMs); atMs += intervalMs)
        this.sendOne({ atMs, ...(address && { address }) })
    }
    return this.sent.slice(first)
  }

  /** A closed loop: all users begin at once, and each sends again on its answer. */
  crowd(users: number, ledgers: number, options?: Parameters<Model['sendOne']>[0]): void {
    this.send(users, options)
    for (let left = ledgers; left > 0; left--) this.send(this.ledger(), options)
    while (this.ledger() > 0);
  }
}

const longestWaitOf = (sent: Sent[]): number => Math.max(...sent.map(({ waitedMs }) => waitedMs ?? Infinity))

describe('twice the capacity, where the node itself takes much of the time', () => {
  it.each([
    { requestMs: 2, inputMs: 1 },
    { requestMs: 2, inputMs: 4 },
    { requestMs: 0.05, inputMs: 0.45 }
  ])('is refused in part, and the rest is answered at full speed: %j', (speed) => {
    const model = new Model(speed)
    const admitted = model.offer(2, 20_000)
    const later = model.offer(0.1, 15_000).filter(({ atMs }) => atMs > 30_000)
    const lastMs = Math.max(...admitted.map(({ atMs, waitedMs }) => atMs + waitedMs!))
    expect(model.refused).toBeGreaterThan(0)
    expect((VALIDATORS * admitted.length) / (lastMs / 1000)).toBeGreaterThan(0.9 * model.capacity)
    expect(longestWaitOf(admitted.slice(-100))).toBeLessThan(10_000)
    expect(longestWaitOf(later.slice(0, 10))).toBeLessThan(2000)
  })

  it('of quick requests on a very slow machine waits only a few times as long', () => {
    const model = new Model({ requestMs: 0.2, inputMs: 8 })
    model.offer(2, 120_000)
    const admitted = model.offer(2, 20_000)
    while (model.ledger() > 0);
    expect(admitted.length).toBeGreaterThan(0)
    expect(longestWaitOf(admitted)).toBeLessThan(40_000)
  })

  it('from one address leaves room for another, whose request waits no longer than the queue', () => {
    const model = new Model({ requestMs: 0, inputMs: 0.5 })
    model.offer(2, 15_000, '10.9.9.9')
    model.send(10_000, { address: '10.9.9.9' })
    expect(model.refused).toBeGreaterThan(0)
    const light = model.sendOne()
    while (model.ledger() > 0);
    expect(light.waitedMs).toBeLessThan(5000)
  })
})

describe('a load that the nodes can carry is never refused', () => {
  const SPEED = { requestMs: 2, inputMs: 1 }

  it.each<[string, (model: Model) => void]>([
    ['a cold start', () => {}],
    [
      'a pause, in which the node has done other work',
      (model) => {
        model.offer(0.9, 10_000)
        for (let left = 5; left > 0; left--) {
          model.work(45_000)
          model.send(4)
          model.ledger()
        }
      }
    ],
    [
      'a halt',
      (model) => {
        model.offer(0.9, 10_000)
        model.nowMs += 120_000
      }
    ],
    [
      'one slow ledger',
      (model) => {
        model.offer(0.9, 10_000)
        model.work(20_000)
        model.ledger()
      }
    ],
    [
      'a time in which the node was three times as slow',
      (model) => {
        model.speed = { ...SPEED, inputMs: 3 }
        model.offer(0.9, 10_000)
        model.speed = SPEED
        model.offer(0.9, 500)
      }
    ]
  ])('after %s', (_, before) => {
    const model = new Model(SPEED)
    before(model)
    model.send(4 * model.capacity)
    model.offer(0.9, 10_000)
    expect(model.refused).toBe(0)
  })

  it('where consensus is slow, and the ledgers still grow there', () => {
    const model = new Model({ requestMs: 2, inputMs: 0.2, waitMs: 1000 })
    model.offer(0.7, 30_000)
    expect(model.refused).toBe(0)
    model.offer(2, 20_000)
    model.send(10 * model.capacity)
    expect(model.ledger() / model.capacity).toBeGreaterThan(3.5)
  })

  it('under a short exectimeout, which limits only the contract', () => {
    const model = new Model({ requestMs: 0.6, inputMs: 1.4, waitMs: 400 }, 1000)
    const admitted = model.offer(0.7, 30_000)
    while (model.ledger() > 0);
    expect(longestWaitOf(admitted)).toBeLessThan(4000)
    expect(model.refused).toBe(0)
    model.send(4 * model.capacity)
    expect(model.ledger() * model.speed.requestMs).toBeCloseTo(1000 / 2, -1)
  })

  it.each([1, 3])('from a crowd of 8,000, or in large batches, on a machine that is %i times as slow', (factor) => {
    const model = new Model({ requestMs: 0.15 * factor, inputMs: 0.6 * factor })
    for (const _ of ['cold', 'warm']) model.crowd(8000, 3)
    model.crowd(52, 5, { requests: 64, address: '127.0.0.1' })
    expect(model.refused).toBe(0)
  })
})
