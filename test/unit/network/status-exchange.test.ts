import { expect, it, onTestFinished, vi } from 'vitest'
import { Status } from '../../../src/base/codec/pb/network.ts'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { RequestError } from '../../../src/network/errors.ts'
import { encodeTip, splitFrame } from '../../../src/network/gossip/gossip-frame.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import {
  decodeStatus,
  StatusExchange,
  type StatusExchangeParts
} from '../../../src/network/protocols/status-exchange.ts'
import type { PeerStatus } from '../../../src/network/types.ts'
import { fakeParts } from './helpers.ts'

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
  const peer = {
    publicKey,
    primary: { greeting: null, connection: { remoteAddr: '/ip4/10.0.0.1/tcp/1' } }
  } as unknown as Peer
  let asked = 0
  const taken = new Promise<PeerStatus>((resolve) => {
    const request = async (_peer: string, _name: string, body: Uint8Array): Promise<Uint8Array> => {
      asked += 1
      if (asked < 3) throw new RequestError('timeout', 'the way was cut')
      resolve(decodeStatus(body))
      return body
    }
    const exchange = new StatusExchange(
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
    exchange.announceStatus()
  })
  expect(await taken).toMatchObject({ seq: 3 })
  expect(asked).toBe(3)
})

it('sends a tip while only the ledger changes, and confirms the last tip by a request', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const { publicKey } = createKeyPair()
  const peer = {
    publicKey,
    primary: { greeting: null, connection: { remoteAddr: '/ip4/10.0.0.1/tcp/1' } }
  } as unknown as Peer
  const sent: string[] = []
  let status = STATUS
  const request = async (_peer: string, _name: string, body: Uint8Array): Promise<Uint8Array> => {
    sent.push(`request ${decodeStatus(body).seq}`)
    return body
  }
  const parts = fakeParts<StatusExchangeParts>(
    {},
    {
      client: { request },
      gossip: { sendTip: (_, tip) => sent.push(`tip ${decodeStatus(tip).seq}`) > 0 },
      peers: { all: () => [peer], get: () => peer },
      contacts: { remember: () => false },
      selfInfo: { status: () => status }
    }
  )
  const exchange = new StatusExchange(parts)
  for (const change of [{ seq: 4 }, { seq: 5 }, { seq: 6, relay: true }, { seq: 7 }, { seq: 8 }]) {
    status = { ...status, ...change }
    exchange.announceStatus()
    await vi.advanceTimersByTimeAsync(parts.limits.statusIntervalMs)
  }
  await vi.advanceTimersByTimeAsync(60_000)
  expect(sent).toEqual(['request 4', 'tip 5', 'request 6', 'tip 7', 'tip 8', 'request 8'])
})

it('sends tips after hello, and a request on one such link at a time', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const greetings = { a: STATUS, b: STATUS, c: STATUS, outdated: { ...STATUS, relay: true } }
  const peers = Object.entries(greetings).map(
    ([publicKey, greeting]) => ({ publicKey, primary: { greeting, connection: { remoteAddr: '' } } }) as unknown as Peer
  )
  const asked: string[] = []
  let status = STATUS
  const request = async (peer: string, _name: string, body: Uint8Array): Promise<Uint8Array> => {
    asked.push(`${decodeStatus(body).seq} ${peer}`)
    return body
  }
  const parts = fakeParts<StatusExchangeParts>(
    {},
    {
      client: { request },
      gossip: { sendTip: () => true },
      peers: { all: () => peers, get: (key) => peers.find(({ publicKey }) => publicKey === key) },
      contacts: { remember: () => false },
      selfInfo: { status: () => status }
    }
  )
  const exchange = new StatusExchange(parts)
  for (const seq of [4, 5, 6, 7]) {
    status = { ...status, seq }
    exchange.announceStatus()
    await vi.advanceTimersByTimeAsync(parts.limits.statusIntervalMs)
  }
  expect(asked).toEqual(['4 a', '4 outdated', '5 b', '6 c'])
})

it('takes a tip only for a later ledger, and penalises a malformed tip', () => {
  const { publicKey } = createKeyPair()
  const peer = { publicKey, status: STATUS } as Peer
  const report = vi.fn()
  const parts = fakeParts<StatusExchangeParts>({}, { peers: { get: () => peer, report } })
  new StatusExchange(parts)
  for (const [seq, lclBytes] of [
    [9, 32],
    [8, 32],
    [10, 31]
  ] as const) {
    const [part] = splitFrame(encodeTip(Status.encode({ seq, lcl: Buffer.alloc(lclBytes, seq) })))
    if (part?.kind === 'tip') parts.events.emit('peer:tip', { publicKey, tip: part.tip })
  }
  expect(peer.status).toEqual({ ...STATUS, seq: 9, lcl: '09'.repeat(32) })
  expect(report.mock.calls).toEqual([[publicKey, 'garbage', expect.any(String)]])
})

it("measures a peer's clock again and again, and takes no slow answer for a wrong clock", async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const primary = { greeting: null, connection: { remoteAddr: '/ip4/10.0.0.1/tcp/1' } }
  const peer = { publicKey: createKeyPair().publicKey, primary, clockOffsetMs: 0, latencyMs: 0 } as unknown as Peer
  let theirs: { aheadMs: number | null; slowMs: number } = { aheadMs: 0, slowMs: 0 }
  const request = vi.fn(async (_peer: string, _name: string, body: Uint8Array): Promise<Uint8Array> => {
    const timeMs = theirs.aheadMs === null ? undefined : Date.now() + theirs.aheadMs
    await new Promise((resolve) => setTimeout(resolve, theirs.slowMs))
    return Status.encode({ ...Status.decode(body), timeMs })
  })
  const exchange = new StatusExchange(
    fakeParts(
      {},
      {
        client: { request },
        peers: { all: () => [peer], get: () => peer, setStatus: () => {} },
        contacts: { remember: () => false },
        selfInfo: { status: () => STATUS }
      }
    )
  )
  const offsetAfterAMinute = async (aheadMs: number | null, slowMs = 0): Promise<number> => {
    theirs = { aheadMs, slowMs }
    for (let second = 0; second < 60; second++) {
      exchange.checkClocks()
      await vi.advanceTimersByTimeAsync(1000)
    }
    return peer.clockOffsetMs
  }
  expect(await offsetAfterAMinute(0, 8000)).toBe(0)
  expect(await offsetAfterAMinute(600_000)).toBe(600_000)
  expect(await offsetAfterAMinute(-5000)).toBe(-5000)
  // A peer of release 0.5.
  expect(await offsetAfterAMinute(null)).toBe(-5000)
  expect(request.mock.calls.length).toBeLessThanOrEqual(8)
})
