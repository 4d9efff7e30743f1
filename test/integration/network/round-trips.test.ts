/** Round trips are counted without a clock: what arrives while all replies are held back has waited for none. */
import { once } from 'node:events'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { streamPair } from '@libp2p/utils'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { RequestClient } from '../../../src/network/requests/client.ts'
import type { RequestParts } from '../../../src/network/requests/shared.ts'
import { FRAME_END, FRAME_MESSAGE } from '../../../src/network/wire/frames.ts'
import { openSlowLink } from '../../helpers/slow-link.ts'
import { createKeyPairs, fakeParts, NETWORK_ID, startNode, until, waitReady } from '../../unit/network/helpers.ts'

const HIDDEN = { listen: { wsPort: null } }
const KIB = 1024

/** The asker does not listen, so all its bytes pass the link. */
async function connect(path: 'directly' | 'through a relay') {
  const pairs = createKeyPairs(path === 'directly' ? 2 : 3)
  const keys = pairs.map(({ publicKey }) => publicKey)
  const validators = () => keys
  const hub = await startNode(pairs[0]!, { validators, reachability: 'public', relay: 'auto' })
  const { network: asked } = pairs[2] ? await startNode(pairs[2], { validators, ...HIDDEN, peers: [hub.address] }) : hub
  const link = await openSlowLink(hub.wsPort, 100_000)
  const peers = [`/ip4/127.0.0.1/tcp/${link.port}/ws`]
  const { network: asker } = await startNode(pairs[1]!, { validators, ...HIDDEN, peers })
  await Promise.all([waitReady(asker, keys), waitReady(asked, keys)])
  expect(asker.peer(asked.publicKey).relayed).toBe(path !== 'directly')
  const handled: number[] = []
  await asked.handle('echo', 1, { maxRequestBytes: 1024 * KIB }, async (body) => {
    handled.push(body.length)
    return body
  })
  const ask = (body: Uint8Array, name = 'echo') => asker.request(asked.publicKey, name, body)
  return { link, asker, asked, handled, ask }
}

describe.each(['directly', 'through a relay'] as const)('a request that is sent %s', { timeout: 60_000 }, (path) => {
  it('is handled before any reply has come, and only once if its connection is then lost', async () => {
    const { link, asker, asked, handled, ask } = await connect(path)
    link.holdsReplies = true
    const answers = Promise.all([0, 64 * KIB].map((size) => ask(new Uint8Array(size))))
    await until('both are handled', () => handled.length === 2)
    link.holdsReplies = false
    expect((await answers).map(({ length }) => length)).toEqual([0, 64 * KIB])

    link.holdsReplies = true
    const lost = ask(new Uint8Array(7))
    await until('it is handled', () => handled.includes(7))
    link.cut()
    link.holdsReplies = false
    await expect(lost).rejects.toMatchObject({ code: 'closed' })
    await expect.poll(() => ask(new Uint8Array(8)), { timeout: 40_000 }).toHaveLength(8)
    expect(handled.filter((size) => size === 7)).toEqual([7])
    expect(asked.peer(asker.publicKey).score).toBe(0)
  })
})

it('a burst of requests stays within what a peer buffers before their protocol is agreed', async () => {
  const { ask } = await connect('directly')
  const sizes = [...Array(48).fill(64 * KIB), ...Array(10).fill(300 * KIB)]
  const answers = await Promise.all(sizes.map((size) => ask(new Uint8Array(size))))
  expect(answers.map(({ length }) => length)).toEqual(sizes)
})

it('the body of a request for an unknown protocol selects no other, and costs nobody any score', async () => {
  const { asker, asked, handled, ask } = await connect('directly')
  const name = `/hp/${NETWORK_ID}/echo/1\n`
  for (const body of ['', name, `\n${String.fromCharCode(name.length)}${name}\x01\x00`, 'x'.repeat(64 * KIB)])
    await expect(ask(Buffer.from(body), 'unknown')).rejects.toMatchObject({ code: 'unsupported' })
  await ask(new Uint8Array(1))
  expect(handled).toEqual([1])
  expect([asked.peer(asker.publicKey).score, asker.peer(asked.publicKey).score]).toEqual([0, 0])
})

it.each([
  ['nothing', '', 'timeout'],
  ['half a confirmation', '\x13/multistream/1.0.0\n', 'timeout'],
  ['an answer without a confirmation', '\x01\x00\x01\x01', 'unsupported'],
  ['an endless line', '\xff\xff\x7f', 'too-large']
])('a request fails, and ends its stream, if the peer sends %s', async (_, reply, code) => {
  const [near, far] = await streamPair()
  near.protocol = ''
  const connection = { status: 'open', streams: [], muxer: { createStream: async () => near } }
  const peers = { connectionOf: () => connection as never, report: () => {} }
  const client = new RequestClient(fakeParts<RequestParts>({}, { time: { answerTime: () => null }, peers }))
  const counts: number[] = []
  const timeouts = code === 'timeout' ? { dialMs: 50 } : {}
  const answer = client.request(NETWORK_ID, 'echo', new Uint8Array(), {
    timeouts,
    onBytes: (count) => counts.push(count)
  })
  far.send(Buffer.from(reply, 'latin1'))
  await expect(answer).rejects.toMatchObject({ code })
  expect([near.status, counts]).toEqual(['aborted', []])
})

it('on WebRTC, a request leaves early only for a protocol that the peer has accepted before', async () => {
  const connection = { status: 'open', multiplexer: '/webrtc', streams: [], muxer: {} }
  const peers = { connectionOf: () => connection as never, count: () => {} }
  const client = new RequestClient(fakeParts<RequestParts>({}, { time: { answerTime: () => null }, peers }))
  const leavesEarly = async (name: string) => {
    const [near, far] = await streamPair()
    near.protocol = ''
    connection.muxer = { createStream: async () => near }
    const { calls } = vi.spyOn(near, 'send').mock
    const answer = client.request(NETWORK_ID, name, new Uint8Array(1)).catch(({ code }) => code)
    await once(far, 'message')
    const isEarly = calls.length > 1
    const accepted = Buffer.concat([calls[0]![0].subarray(), Buffer.of(1, FRAME_MESSAGE, 1, FRAME_END)])
    far.send(name === 'echo' ? accepted : Buffer.from('\x13/multistream/1.0.0\n\x03na\n'))
    expect(await answer).toEqual(name === 'echo' ? new Uint8Array() : 'unsupported')
    return isEarly
  }
  expect([await leavesEarly('echo'), await leavesEarly('echo')]).toEqual([false, true])
  expect([await leavesEarly('unknown'), await leavesEarly('unknown')]).toEqual([false, false])
})

it('unpatched, libp2p returns a stream only after the peer has replied', async () => {
  const start = async () => {
    const parts = { transports: [tcp()], connectionEncrypters: [noise()], streamMuxers: [yamux()] }
    const node = await createLibp2p({ ...parts, addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] } })
    onTestFinished(() => node.stop())
    return node
  }
  const [near, far] = [await start(), await start()]
  const link = await openSlowLink(Number(String(far.getMultiaddrs()[0]).split('/')[4]), 1000)
  const steps: string[] = []
  await far.handle('/echo', () => void steps.push('accepted'))
  const connection = await near.dial(multiaddr(`/ip4/127.0.0.1/tcp/${link.port}`))
  await connection.newStream('/echo', { negotiateFully: false })
  steps.push('returned')
  expect(steps).toEqual(['accepted', 'returned'])
})
