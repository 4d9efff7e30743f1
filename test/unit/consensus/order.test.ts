import { describe, expect, it } from 'vitest'
import { blake3Hex } from '../../../src/base/crypto/index.ts'
import type { PublicKey } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { closeLedger } from '../../../src/consensus/close-ledger.ts'
import { hashOf, makeConfig, makeProposal, TIP } from './helpers.ts'

const CONFIG = makeConfig(4)
const OTHERS = Array.from({ length: 9 }, (_, index) => hashOf(`user ${index}`))
const placeByLcl = (user: PublicKey) => blake3Hex(Buffer.from(TIP.hash + user, 'hex'))
const byLcl = (users: PublicKey[]) => users.toSorted((a, b) => (placeByLcl(a) < placeByLcl(b) ? -1 : 1))
/** The best of many keys, as a user can find it who knows the last ledger. */
const GROUND = byLcl(Array.from({ length: 2000 }, (_, index) => hashOf(`tried key ${index}`)))[0] as PublicKey
const USERS = [...OTHERS, GROUND]

/** Each user sends three inputs. Only the clock of one validator differs between the rounds. */
function close(wireVersion: number, round: number) {
  const inputs = USERS.flatMap((user) => [0, 1, 2].map((number) => ({ user, id: hashOf(`${user} ${number}`) })))
  const proposals = CONFIG.unl.map((key, index) =>
    makeProposal(key, index === 0 ? { inputs } : { timeMs: 2000 + (index === 3 ? round : 0) })
  )
  const config = { ...CONFIG, wireVersion }
  const ledger = closeLedger(TIP, proposals, config)
  expect(closeLedger(TIP, proposals.toReversed(), config).hash).toBe(ledger.hash)
  const order = [...new Set(ledger.inputs.map(({ user }) => user))]
  expect(ledger.inputs.map(({ id }) => id)).toEqual(
    order.flatMap((user) => [0, 1, 2].map((n) => hashOf(`${user} ${n}`)))
  )
  return order
}

describe('the order of the users in a ledger', () => {
  it('gives a key that was ground for the first place no better chance than any other', () => {
    const places = Array.from({ length: 200 }, (_, round) => close(WIRE.unforeseenOrder, round).indexOf(GROUND))
    expect(new Set(places).size).toBe(USERS.length)
    expect(places.filter((place) => place === 0).length).toBeLessThan(40)
  })

  it('stays that of the last ledger and the key while older releases vote', () => {
    expect(byLcl(USERS)[0]).toBe(GROUND)
    for (const round of [0, 1]) expect(close(WIRE.unforeseenOrder - 1, round)).toEqual(byLcl(USERS))
  })
})
