import { expect, it } from 'vitest'
import { PeerList } from '../../../src/base/codec/pb/network.ts'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { checkToldAddresses } from '../../../src/network/addresses/address-rules.ts'
import { withPeerId } from '../../../src/network/addresses/addresses.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import { PeerExchange, type PeerExchangeParts } from '../../../src/network/protocols/peer-exchange.ts'
import type { RequestHandler } from '../../../src/network/requests/server.ts'
import { createKeyPairs, fakeParts } from './helpers.ts'

const keys = createKeyPairs(40).map(({ publicKey }) => publicKey)

/** An exchange whose peers all tell of `told`. */
function startExchange(validators: string[], told: string[] = []) {
  const connected = new Map<string, Peer>()
  const asked: string[] = []
  const heard: string[] = []
  const stale = new Set<string>()
  const request = async (peer: string): Promise<Uint8Array> => {
    asked.push(peer)
    return PeerList.encode({ peers: told.map((key) => ({ publicKey: Buffer.from(key, 'hex'), addresses: [] })) })
  }
  const parts = fakeParts<PeerExchangeParts>(
    { validators: () => validators },
    {
      client: { request },
      liveness: { isConnecting: true },
      commonRelays: { hear: () => {} },
      scores: { isBanned: () => false },
      contacts: { hear: (_teller, about) => heard.push(about) > 0 && null },
      peers: {
        all: () => [...connected.values()],
        get: (key) => connected.get(key),
        isResponsive: (key) => connected.has(key) && !stale.has(key)
      }
    }
  )
  const connect = (publicKey: string, relayed = false): void => {
    const peer = { publicKey, primary: { relayed } } as Peer
    connected.set(publicKey, peer)
    parts.peers.events.emit('connect', peer)
  }
  return { exchange: new PeerExchange(parts), members: parts.members, connect, connected, stale, asked, heard }
}

it('asks every peer in turn, a few in each round, even while strangers keep reconnecting', () => {
  const { exchange, connect, asked } = startExchange([])
  const [steady, strangers] = [keys.slice(0, 18), keys.slice(18)]
  for (const key of steady) connect(key)
  asked.length = 0
  for (let round = 0; round < 3; round++) {
    exchange.askNextForPeers()
    for (const key of strangers) connect(key)
  }
  expect(asked).toEqual(steady)
})

it.each([
  { configured: 5, asks: 1 },
  { configured: 4, asks: 3 }
])('asks $asks of its first peers if $configured of 5 validators have a configured address', ({ configured, asks }) => {
  const validators = keys.slice(0, 5)
  const { members, connect, asked } = startExchange(validators)
  for (const key of validators.slice(0, configured)) members.bindConfigured(key, '/ip4/10.0.0.1/tcp/1')
  for (const key of validators.slice(0, 3)) connect(key)
  expect(asked).toEqual(validators.slice(0, asks))
})

it('takes reported addresses of all nodes but those with a working direct connection', async () => {
  const [direct, relayed, silent, absent] = keys as [string, string, string, string]
  const { exchange, connect, stale, heard } = startExchange([], [direct, relayed, silent, absent])
  connect(direct)
  connect(relayed, true)
  connect(silent)
  stale.add(silent)
  await exchange.askForPeers(direct)
  expect(new Set(heard)).toEqual(new Set([relayed, silent, absent]))
})

it('never tells more of peers than those who ask take, whatever the peers say of themselves', async () => {
  const handlers = new Map<string, RequestHandler>()
  const handle = async (name: string, _version: number, _options: object, handler: RequestHandler) => {
    handlers.set(name, handler)
    return async () => {}
  }
  const peers = Array.from({ length: 200 }, () => createKeyPair().publicKey)
  const told = Array.from(
    { length: 16 },
    (_, index) => `/dns4/${(index % 2 ? '\u20ac' : 'a').repeat(240)}/tcp/${index + 1}`
  )
  const exchange = new PeerExchange(
    fakeParts(
      {},
      {
        server: { handle },
        peers: { all: () => peers.map((publicKey) => ({ publicKey }) as Peer) },
        contacts: {
          of: (peer) =>
            checkToldAddresses(told.toReversed(), peer, { isTrusted: true, isLocal: false }, 8).map((transport) =>
              withPeerId(transport, peer).toString()
            )
        }
      }
    )
  )
  await exchange.start()
  const answer = await handlers.get('peers')?.(new Uint8Array(), createKeyPair().publicKey, AbortSignal.timeout(1000))
  expect((answer as Uint8Array).byteLength).toBeGreaterThan(400 * 1024)
  expect((answer as Uint8Array).byteLength).toBeLessThanOrEqual(512 * 1024)
})
