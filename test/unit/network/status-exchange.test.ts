import { expect, it, onTestFinished, vi } from 'vitest'
import { Status } from '../../../src/codec/pb/network.js'
import { createKeyPair } from '../../../src/crypto/index.js'
import { checkToldAddresses, withPeerId } from '../../../src/network/addresses/addresses.js'
import { RequestError } from '../../../src/network/errors.js'
import type { Peer } from '../../../src/network/peers/link.js'
import { decodeStatus, Exchanges, type ExchangesParts } from '../../../src/network/protocols/exchanges.js'
import { decodeRpc, encodeTipFrame } from '../../../src/network/repairs/gossip-frame.js'
import type { RequestHandler } from '../../../src/network/requests/server.js'
import type { PeerStatus } from '../../../src/network/types.js'
import { fakeParts } from './helpers.js'

const STATUS: PeerStatus = {
  seq: 3,
  lcl: 'ab'.repeat(32),
  role: 'validator',
  agent: 'test',
  addresses: [],
  relay: false,
  unreached: []
}

it('tells a peer its status again until the peer has taken it', async () => {
  const { publicKey } = createKeyPair()
  const peer = { publicKey, primary: { connection: { remoteAddr: '/ip4/10.0.0.1/tcp/1' } } } as unknown as Peer
  let asked = 0
  const taken = new Promise<PeerStatus>((resolve) => {
    const request = async (_peer: string, _name: string, body: Uint8Array): Promise<Uint8Array> => {
      asked += 1
      if (asked < 3) throw new RequestError('timeout', 'the way was cut')
      resolve(decodeStatus(body))
      return body
    }
    const exchanges = new Exchanges(
      fakeParts(
        { limits: { statusIntervalMs: 5 } },
        {
          client: { request },
          peers: { all: () => [peer], get: () => peer },
          contacts: { remember: () => false },
          selfInfo: { status: () => STATUS }
        }
      )
    )
    exchanges.announceStatus()
  })
  expect(await taken).toMatchObject({ seq: 3 })
  expect(asked).toBe(3)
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
  const exchanges = new Exchanges(
    fakeParts(
      {},
      {
        server: { handle },
        peers: { all: () => peers.map((publicKey) => ({ publicKey }) as Peer) },
        contacts: {
          of: (peer) =>
            checkToldAddresses(told.toReversed(), peer, '/ip4/192.0.2.1/tcp/1', 8, 256).map((transport) =>
              withPeerId(transport, peer).toString()
            )
        }
      }
    )
  )
  await exchanges.start()
  const answer = await handlers.get('peers')?.(new Uint8Array(), createKeyPair().publicKey, AbortSignal.timeout(1000))
  expect((answer as Uint8Array).byteLength).toBeGreaterThan(400 * 1024)
  expect((answer as Uint8Array).byteLength).toBeLessThanOrEqual(512 * 1024)
})

it('sends a tip while only the ledger changes, and confirms the last tip by a request', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const { publicKey } = createKeyPair()
  const peer = { publicKey, primary: { connection: { remoteAddr: '/ip4/10.0.0.1/tcp/1' } } } as unknown as Peer
  const sent: string[] = []
  let status = STATUS
  const request = async (_peer: string, _name: string, body: Uint8Array): Promise<Uint8Array> => {
    sent.push(`request ${decodeStatus(body).seq}`)
    return body
  }
  const parts = fakeParts<ExchangesParts>(
    {},
    {
      client: { request },
      gossip: { sendTip: (_, tip) => sent.push(`tip ${decodeStatus(tip).seq}`) > 0 },
      peers: { all: () => [peer], get: () => peer },
      contacts: { remember: () => false },
      selfInfo: { status: () => status }
    }
  )
  const exchanges = new Exchanges(parts)
  for (const change of [{ seq: 4 }, { seq: 5 }, { seq: 6, relay: true }, { seq: 7 }, { seq: 8 }]) {
    status = { ...status, ...change }
    exchanges.announceStatus()
    await vi.advanceTimersByTimeAsync(parts.limits.statusIntervalMs)
  }
  await vi.advanceTimersByTimeAsync(60_000)
  expect(sent).toEqual(['request 4', 'tip 5', 'request 6', 'tip 7', 'tip 8', 'request 8'])
})

it('takes a tip only for a later ledger, and penalises a malformed tip', () => {
  const { publicKey } = createKeyPair()
  const peer = { publicKey, status: STATUS } as Peer
  const report = vi.fn()
  const parts = fakeParts<ExchangesParts>({}, { peers: { get: () => peer, report } })
  new Exchanges(parts)
  for (const [seq, lclBytes] of [
    [9, 32],
    [8, 32],
    [10, 31]
  ] as const) {
    const frame = encodeTipFrame(Status.encode({ seq, lcl: Buffer.alloc(lclBytes, seq) }))
    parts.events.emit('peer:tip', { publicKey, tip: decodeRpc(frame.subarray(1)).tip as Uint8Array })
  }
  expect(peer.status).toEqual({ ...STATUS, seq: 9, lcl: '09'.repeat(32) })
  expect(report.mock.calls).toEqual([[publicKey, 'garbage', expect.any(String)]])
})
