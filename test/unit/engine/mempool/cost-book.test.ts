import { describe, expect, it } from 'vitest'
import { ADAPTER_FILE } from '../../../../src/adapters/options.ts'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import { requestsPerLedger } from '../../../../src/governance/programs/budget.ts'

const keyOf = (number: number): string => number.toString(16).padStart(64, '0')
const PROOF = { expiryMs: 0, nonce: new Uint8Array(16), signature: new Uint8Array(64) }
const range = (from: number, length: number): number[] => Array.from({ length }, (_, index) => from + index)

/** A node's queue in a network of four validators. By default, each user has an address of its own. */
function queue(minRoundtimeMs = 0) {
  const clock = { ms: 0 }
  const pending = new PendingInputs({}, undefined, () => clock.ms)
  pending.time.configure({ unl: range(0, 4).map(keyOf), execTimeoutMs: 30_000, minRoundtimeMs })
  const addressOf = (user: number) => `10.0.${user >> 8}.${user & 255}`
  let ordinal = 0
  const select = () => pending.select(1e6, []).inputs
  return {
    pending,
    clock,
    select,
    selected: () => select().map(({ user }) => Number.parseInt(user, 16)),
    send(users: number[], address?: string): void {
      for (const user of users) {
        const source = { user: keyOf(user), proof: PROOF, sessionId: keyOf(0), ordinal: ordinal++ }
        pending.add({ ...source, address: address ?? addressOf(user) }, Buffer.of(1))
      }
    },
    /** One execution, in which each of these users of this node has had one request. */
    ran(users: number[], ms: number, address?: string, othersMs = 0): void {
      for (const user of users) pending.costs.arrived(keyOf(user), address ?? addressOf(user))
      const spent = new Map(users.map((user) => [keyOf(user), { requests: 1, ms }]))
      pending.time.executed(spent.set('ff'.repeat(32), { requests: 1, ms: othersMs }))
    },
    hung(user: number, address: string): void {
      pending.costs.arrived(keyOf(user), address)
      pending.costs.record([[keyOf(user), { requests: 1, ms: 2000, isLost: true }]])
    }
  }
}

describe('the share of one address', () => {
  it('does not grow with new keys if its requests hang', () => {
    const { send, selected, hung } = queue()
    hung(1, '10.9.9.9')
    send([2, 3, 4], '10.9.9.9')
    send([5, 6, 7], '10.9.9.8')
    expect(selected()).toEqual([2, 5, 6, 7])
  })

  it('stays with a key of that address whose requests were quick, until it hangs too', () => {
    const { send, selected, ran, hung } = queue()
    send([1, 2, 3, 4], '10.9.9.9')
    ran([3, 4], 0, '10.9.9.9')
    hung(1, '10.9.9.9')
    expect(selected()).toEqual([1, 3, 4])
    hung(3, '10.9.9.9')
    expect(selected()).toEqual([1])
  })

  it('holds as many slow requests as fit, and comes back with quick ones', () => {
    const { send, selected, ran } = queue()
    ran([1], 50, '10.9.9.9')
    send(range(100, 200), '10.9.9.9')
    expect(selected()).toHaveLength(10)
    for (const user of range(2, 3)) ran([user], 0, '10.9.9.9')
    expect(selected()).toHaveLength(200)
  })

  it('comes back after a hang only when ten times its time has passed', () => {
    const { send, selected, ran, hung, clock } = queue()
    hung(1, '10.9.9.9')
    send(range(100, 50), '10.9.9.9')
    for (const user of range(2, 8)) ran([user], 0, '10.9.9.9')
    expect(selected()).toHaveLength(1)
    clock.ms += 20_000
    for (const user of range(10, 8)) ran([user], 0, '10.9.9.9')
    expect(selected()).toHaveLength(50)
  })

  it('counts what an observer has forwarded already', () => {
    const { pending, send, select, selected, hung } = queue()
    hung(1, '10.9.9.9')
    send([2, 3], '10.9.9.9')
    const forwarded = select()
    pending.hold(forwarded.map(({ id }) => id))
    send([4])
    expect(selected()).toEqual([4])
    pending.ledgerClosed(forwarded)
    expect(selected()).toEqual([3, 4])
  })
})

describe("an adapter's limit on the requests of a ledger", () => {
  it('is read from its command, less the places that it reserves', () => {
    const commands = [[ADAPTER_FILE, 'http', '--', 'x'], [ADAPTER_FILE, 'stdio', 'requests=40', '--', 'x'], ['x']]
    expect(commands.map((args) => requestsPerLedger({ args }))).toEqual([768, 30, Number.POSITIVE_INFINITY])
  })

  it('is divided among the nodes as their users have shared the last execution', () => {
    const { pending, send, selected, ran } = queue()
    pending.time.limitRequests(() => 40)
    send(range(100, 200))
    expect([selected().length, pending.time.fits()]).toEqual([10, 7])
    ran(range(1, 3), 0)
    expect([selected().length, pending.time.fits()]).toEqual([30, 20])
  })

  it('leaves room for single requests beside large batches', () => {
    const { pending } = queue()
    pending.time.limitRequests(() => 40)
    const take = pending.time.createFilter([])
    expect([7, 7, 1, 1, 1, 1].map((count, user) => take(keyOf(user), count))).toEqual([
      true,
      false,
      true,
      true,
      true,
      false
    ])
  })

  it('lets one input through, however small it is', () => {
    const { pending, send, selected } = queue()
    pending.time.limitRequests(() => 1)
    send([1, 2])
    expect([selected(), pending.time.fits()]).toEqual([[1], 1])
  })
})

describe('a large batch at an observer', () => {
  it('is not overtaken for ever by small inputs from its address', () => {
    const { pending, ran } = queue()
    // The first execution makes the keys known, and the second gives their account an estimate.
    ran([1, 2, 3], 20, '10.9.9.9')
    ran([1, 2, 3], 20, '10.9.9.9')
    const beside = pending.time.createFilter([[keyOf(1), 1]])
    expect([beside(keyOf(2), pending.time.fits(keyOf(2))), beside(keyOf(3), 1)]).toEqual([false, false])
  })
})

describe('the time of a proposal', () => {
  it.each([
    [0, 10],
    [1000, 5],
    [60_000, 3]
  ])('is what the other nodes leave, and at least an equal part: they took %i ms', (othersMs, count) => {
    const { send, selected, ran } = queue()
    ran([1], 200, undefined, othersMs)
    send(range(100, 50))
    expect(selected()).toEqual(range(100, count))
  })

  it('grows where ledgers are slow, but not after pauses without a backlog', () => {
    const paced = queue(3000)
    paced.ran([1], 200)
    paced.send(range(100, 50))
    expect(paced.selected()).toHaveLength(15)

    const { send, selected, ran, clock } = queue()
    const runLedgers = (count: number): void => {
      for (const user of range(clock.ms, count)) {
        selected()
        clock.ms += 600
        ran([user % 65_536], 200)
      }
    }
    runLedgers(5)
    send(range(100, 50))
    expect(selected()).toHaveLength(10)
    runLedgers(3)
    expect(selected()).toHaveLength(18)
  })

  it('is divided among the waiting accounts where ledgers take that long anyway', () => {
    const { send, selected, ran } = queue(3000)
    ran([1], 50, '10.9.9.9')
    send(range(100, 200), '10.9.9.9')
    expect(selected()).toHaveLength(60)
    send([2], '10.9.9.8')
    expect(selected()).toHaveLength(31)
  })

  it('always holds one request, however slow', () => {
    const { send, selected, ran } = queue()
    ran([1], 20_000)
    send([2, 3])
    expect(selected()).toEqual([2])
  })

  it('is not taken from quick users by slow addresses that have waited longer', () => {
    const { send, selected, ran, hung } = queue()
    ran([1], 2)
    for (const user of range(10, 5)) hung(user, `10.0.0.${user}`)
    send([...range(10, 5), ...range(100, 50)])
    expect(selected()).toEqual([10, ...range(100, 50)])
  })

  it('advises a key by its own last requests, also when they have made it known or were discarded', () => {
    const { pending, ran } = queue()
    ran([1], 50)
    expect(pending.time.fits(keyOf(1))).toBe(10)
    ran([1], 0)
    expect(pending.time.fits(keyOf(1))).toBe(1024)

    const fresh = queue().pending
    fresh.costs.arrived(keyOf(2), '10.9.9.9')
    fresh.costs.record([[keyOf(2), { requests: 600, ms: 30_000, isLost: true }]])
    expect(fresh.time.fits(keyOf(2))).toBe(10)
  })

  it('tells a client how many requests to sign together', () => {
    const { pending, ran } = queue()
    expect(pending.time.fits()).toBe(1024)
    ran([1], 200)
    expect([pending.time.fits(), pending.time.fits(keyOf(1))]).toEqual([2, 2])
  })
})

describe('the time for which a request may be refused', () => {
  function sustainedAfter(times: number[]): number {
    const { pending, ran } = queue()
    for (const [user, ms] of times.entries()) ran([user], ms)
    return pending.costs.sustained(keyOf(times.length)).ms
  }

  it('ignores a single slow execution', () => {
    expect(sustainedAfter([2000, 2000])).toBe(0)
    expect(sustainedAfter([1, 1, 1, 2000])).toBeLessThanOrEqual(1)
  })

  it('rises with three slow executions in a row', () => {
    expect(sustainedAfter([0, 0, 0, 0, 0, 400, 400, 400])).toBe(400)
  })

  it('does not vanish with a single quick one', () => {
    expect(sustainedAfter([400, 400, 400, 400, 0])).toBe(300)
  })
})
