import { describe, expect, it } from 'vitest'
import { CostBook } from '../../../src/users/cost-book.js'
import { PendingInputs } from '../../../src/users/index.js'

const keyOf = (number: number): string => number.toString(16).padStart(64, '0')
const PROOF = { expiryMs: 0, nonce: new Uint8Array(16), signature: new Uint8Array(64) }

describe('the share of a ledger’s time', () => {
  function queue(): { pending: PendingInputs; send(user: number, address: string): void; selected(): number[] } {
    const pending = new PendingInputs()
    let ordinal = 0
    return {
      pending,
      send: (user, address) =>
        void pending.add(
          { user: keyOf(user), proof: PROOF, sessionId: keyOf(0), ordinal: ordinal++, address },
          Buffer.of(1)
        ),
      selected: () => pending.select(1e6, []).inputs.map(({ user }) => Number.parseInt(user, 16))
    }
  }

  it('does not grow with new keys at an address whose requests hang', () => {
    const { pending, send, selected } = queue()
    pending.costs.arrived(keyOf(1), '10.0.0.1')
    pending.costs.record([[keyOf(1), { requests: 1, ms: 2000 }]])
    for (const user of [2, 3, 4]) send(user, '10.0.0.1')
    for (const user of [5, 6, 7]) send(user, '10.0.0.2')
    expect(selected()).toEqual([2, 5, 6, 7])
  })

  it('stays with a key of that address whose requests were quick, until it hangs too', () => {
    const { pending, send, selected } = queue()
    for (const user of [1, 2, 3, 4]) send(user, '10.0.0.1')
    pending.costs.record([3, 4].map((user) => [keyOf(user), { requests: 1, ms: 0 }] as const))
    pending.costs.record([[keyOf(1), { requests: 1, ms: 2000 }]])
    expect(selected()).toEqual([1, 3, 4])
    pending.costs.record([[keyOf(3), { requests: 1, ms: 2000 }]])
    expect(selected()).toEqual([1, 4])
  })

  it('holds as many slow requests as fit, and comes back with quick ones', () => {
    const book = new CostBook()
    const countAdmitted = (): number => {
      const admits = book.createFilter()
      return Array.from({ length: 1000 }).filter(() => admits(keyOf(1), 1)).length
    }
    book.arrived(keyOf(1), '10.0.0.1')
    for (let turn = 0; turn < 2; turn++) book.record([[keyOf(1), { requests: 10, ms: 500 }]])
    expect(countAdmitted()).toBe(10)
    for (let turn = 0; turn < 4; turn++) book.record([[keyOf(1), { requests: 10, ms: 0 }]])
    expect(countAdmitted()).toBe(1000)
  })
})
