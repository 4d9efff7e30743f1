import { setImmediate as turn } from 'node:timers/promises'
import { expect, it, vi } from 'vitest'
import type { Peer } from '../../../src/network/peers/link.ts'
import { CommonRelays, type CommonRelaysParts } from '../../../src/network/reach/common-relays.ts'
import { Relays, type RelaysParts } from '../../../src/network/reach/relays.ts'
import { createKeyPairs, fakeParts } from './helpers.ts'

const { reserved, clock } = vi.hoisted(() => ({ reserved: new Set<string>(), clock: { nowMs: 0 } }))
vi.mock('../../../src/base/util/active-clock.ts', async (original) => ({
  ...(await original<object>()),
  activeNow: () => clock.nowMs
}))
vi.mock('../../../src/network/patches/relay.ts', () => ({
  createRelayClient: () => ({
    store: {
      addRelay: async (relay: object) => reserved.add(String(relay)),
      hasReservation: (relay: object) => reserved.has(String(relay))
    }
  })
}))

const observers = createKeyPairs(300).map(
  ({ publicKey }) => ({ publicKey, status: { relay: true }, primary: { relayed: false } }) as Peer
)
const [V4, V6, LAN] = ['/ip4/203.0.113.1/tcp/1', '/ip6/2001:db8::1/tcp/1', '/ip4/10.0.0.1/tcp/1']

async function startPublic(relayCount: number): Promise<Relays> {
  reserved.clear()
  const peers = { all: () => observers, get: (key: string) => observers.find(({ publicKey }) => publicKey === key) }
  const fakes = { peers, nat: { needsRelays: false }, contacts: { ofRelay: () => [LAN, V4, `${V4}/ws`, V6] } }
  const relays = new Relays(fakeParts<RelaysParts>({ relayCount }, fakes))
  relays.createTransport({} as never)
  relays.check()
  await turn()
  return relays
}

it.each([
  [3, 11],
  [0, 0]
])('among 300 observers a node holds %i relays, and %i if all claim to reach a validator', async (count, most) => {
  const relays = await startPublic(count)
  expect(reserved.size).toBe(count)
  for (const observer of observers) relays.reserveAlsoAt(observer)
  await turn()
  expect([relays.held().length, reserved.size]).toEqual([count, most])
})

it('a public node announces a relay only for the families that it lacks', async () => {
  const relays = await startPublic(3)
  const announced = (...own: string[]) => relays.addresses(own).map((address) => address.split('/p2p/')[0])
  expect([announced(V4, V6), announced(V4), announced(V6), announced(LAN)]).toEqual([[], [V6], [V4], [V4, V6]])
})

it('an observer takes a relay only to a validator, and only after direct dials have had their turn', () => {
  const [relay, validator] = observers as [Peer, Peer]
  const added: string[] = []
  const known = { transport: V4, workedMs: 0, failures: 1 }
  const common = new CommonRelays(
    fakeParts<CommonRelaysParts>(
      { validators: () => [validator.publicKey] },
      {
        book: { has: () => true, known: () => [known] },
        contacts: { addThrough: (_, node) => added.push(node) > 0 },
        dialer: { hearOf: () => {} },
        relays: { reserveAlsoAt: () => {} }
      }
    )
  )
  const hearAll = (afterMs: number, failures: number): string[] => {
    clock.nowMs += afterMs
    known.failures = failures
    for (const { publicKey } of observers) common.hear(relay, publicKey)
    return added.splice(0)
  }
  expect([hearAll(0, 1), hearAll(3000, 0), hearAll(0, 1)]).toEqual([[], [], [validator.publicKey]])
})
