import { expect, it } from 'vitest'
import { formatPeers } from '../../../src/cli/operator/peer-table.ts'
import { classifyDialError } from '../../../src/network/dial-outcome.ts'
import type { PeerInfo } from '../../../src/network/index.ts'
import { diagnose } from '../../../src/operator/diagnosis/missing-peers.ts'
import { ABSENT_PEER } from './admin-api/fake-source.ts'

const KEY = 'ab'.repeat(32)

function failedAt(address: string, error: string): PeerInfo {
  const failedDials = [{ address: `${address}/tcp/22860/ws`, outcome: classifyDialError(error), atMs: 1 }]
  return { publicKey: KEY, inUnl: true, bannedUntil: null, address, failedDials } as PeerInfo
}

it.each([
  ['/ip6/2001:db8::1', 'connect ENETUNREACH', /no route to it over IPv6/, /both can dial/],
  ['/ip4/10.0.0.2', 'connect ENETUNREACH', /address is private/, /both can dial/],
  ['/ip4/203.0.113.1', 'no answer in 5000 ms', /firewall or NAT/, /check that it runs/],
  ['/dns/a.example', 'connect ENETUNREACH, connect ECONNREFUSED', /nothing listens/, /hp-p2p run/],
  ['/dns/a.example', 'getaddrinfo ENOTFOUND a.example', /cannot be resolved/, /DNS/],
  ['/dns/a.example', 'certificate has expired', /TLS certificate/, /renew/],
  ['/ip4/203.0.113.1', 'Payload identity key', /another key/, /has moved/],
  ['/ip4/192.168.1.2', 'Payload identity key', /another key/, /both can dial/]
])('peers explains %s with "%s"', (address, error, found, remedy) => {
  const diagnosis = diagnose(failedAt(address, error), [])
  const printed = formatPeers([{ ...ABSENT_PEER, diagnosis }], {}, null).replace(/\s+/g, ' ')
  const [, tried, advice] = printed.split(/ tried | -> /)
  expect(tried).toContain(address.split('/')[2])
  expect(tried).toMatch(found)
  expect(advice).toMatch(remedy)
})

it('does not advise starting a validator that others reach', () => {
  const peer = failedAt('/ip4/203.0.113.1', 'connect ECONNREFUSED')
  const remedyWith = (unreached: string[]) => diagnose(peer, [{ connected: true, unreached } as PeerInfo]).remedy
  expect(remedyWith([])).toMatch(/^other nodes reach it/)
  expect(remedyWith([KEY])).toMatch(/^start it/)
})
