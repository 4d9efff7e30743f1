import { expect, it } from 'vitest'
import { chooseOwnAddresses } from '../../../src/cli/operator/invitation-addresses.ts'

const [V4, V6] = ['/ip4/203.0.113.1/tcp/1', '/ip6/2001:db8::1/tcp/1']
const [LAN, LOCAL] = ['/ip4/10.0.0.1/tcp/1', '/ip4/127.0.0.1/tcp/1']
const via = (address: string, relay = 'R'): string => `${address}/p2p/${relay}/p2p-circuit`

it.each([
  [
    'a public node names a relay after itself',
    'public',
    [V4, `${V4}/ws`, V6, `${V6}/ws`, LAN],
    [via(V4)],
    [V4, V6, via(V4), LAN]
  ],
  ['a missing family comes from a relay', 'public', [V6, LOCAL], [via(V4)], [V6, via(V4)]],
  [
    'a home names its relays first, in both families, and keeps its own network',
    'private',
    [V6, LAN, `${via(V4)}/webrtc`],
    [via(V4), via(V4, 'S'), via(V4, 'T'), via(V6, 'T')],
    [via(V4), via(V6, 'T'), via(V4, 'S'), LAN]
  ],
  ['the loopback needs no relay', 'public', [LOCAL], [via(LOCAL)], [LOCAL]]
] as const)('in an invitation, %s', (_, state, addresses, relayed, expected) => {
  expect(chooseOwnAddresses({ addresses: [...addresses], reach: { state, relayed: [...relayed] } })).toEqual(expected)
})
