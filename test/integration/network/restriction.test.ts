import { identify } from '@libp2p/identify'
import { noise } from '@libp2p/noise'
import { webSockets } from '@libp2p/websockets'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { expect, it, onTestFinished } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { toPrivateKey } from '../../../src/network/addresses/peer-id.ts'
import { NetworkError } from '../../../src/network/index.ts'
import type { NetworkLimits } from '../../../src/network/limits.ts'
import { exchangeHello, HELLO_PROTOCOL } from '../../../src/network/peers/hello.ts'
import { askForInvitation, JOIN_PROTOCOL, KNOCK_PROTOCOL } from '../../../src/network/protocols/invitation.ts'
import type { HelloInfo } from '../../../src/network/types.ts'
import { Deadline } from '../../../src/network/wire/deadline.ts'
import { FRAME_MESSAGE, FrameReader, writeFrame } from '../../../src/network/wire/frames.ts'
import { startAttacker } from '../../unit/network/attacker.ts'
import { startNode, until } from '../../unit/network/helpers.ts'

const SECRET = 'members-only'
const TIMEOUT_MS = 60_000

async function startRestricted(observers: string[] = [], limits: Partial<NetworkLimits> = {}) {
  const own = createKeyPair()
  const { options } = await startNode(createKeyPair(), { description: { contractId: SECRET, seq: 4711 } })
  const node = { ...options.node, validators: () => [own.publicKey], invitation: () => Buffer.from(SECRET) }
  return await startNode(own, { restrict: true, observers, node, limits })
}

it('a restricted node gives its genesis only to those on its list', { timeout: TIMEOUT_MS }, async () => {
  const listed = createKeyPair()
  const { address } = await startRestricted([listed.publicKey])
  const ask = (keyPair = createKeyPair()) => askForInvitation(address, { keyPair, timeoutMs: TIMEOUT_MS })
  await expect(ask()).rejects.toThrow(/"restrict".*hp-p2p invite/)
  expect(Buffer.from((await ask(listed)).invitation).toString()).toBe(SECRET)
})

it('a node that knocks is listed until it is admitted', { timeout: TIMEOUT_MS }, async () => {
  const [observers, keyPair] = [[] as string[], createKeyPair()]
  const { address, network } = await startRestricted(observers)
  const asking = askForInvitation(address, { keyPair, knockAs: 'ada', timeoutMs: TIMEOUT_MS })
  await expect(asking).rejects.toMatchObject({ code: 'refused', isListed: true })
  expect(network.waiting()).toMatchObject([{ publicKey: keyPair.publicKey, claimedName: 'ada' }])
  observers.push(keyPair.publicKey)
  expect(network.waiting()).toEqual([])
})

it('a knock gets an empty answer, once for each connection', { timeout: TIMEOUT_MS }, async () => {
  const { connection } = await startAttacker(await startRestricted(), false)
  const knock = async () => {
    const [stream, deadline] = [await connection.newStream(KNOCK_PROTOCOL), new Deadline(TIMEOUT_MS)]
    onTestFinished(() => deadline.clear())
    const reader = new FrameReader(stream)
    await writeFrame(stream, FRAME_MESSAGE, Buffer.from('ada'), deadline)
    return (await reader.read(1024, deadline))?.body.length
  }
  expect(await knock()).toBe(0)
  expect(await knock().catch(() => undefined)).toBeUndefined()
})

it('strangers at its address keep a node neither from knocking nor from entering', {
  timeout: TIMEOUT_MS
}, async () => {
  const [observers, keyPair] = [[] as string[], createKeyPair()]
  const node = await startRestricted(observers, { maxConnections: 3, maxConnectionsPerAddress: 3 })
  const { connection } = await startAttacker(node, false)
  const useUpRate = async () => {
    for (let count = 0; count < 15; count++)
      await connection.newStream(JOIN_PROTOCOL).then(
        (stream) => stream.close(),
        () => {}
      )
  }
  const ask = () => askForInvitation(node.address, { keyPair, knockAs: 'ada', timeoutMs: TIMEOUT_MS })
  await useUpRate()
  await expect(ask()).rejects.toMatchObject({ isListed: true })

  for (let count = 0; count < 3; count++) await startAttacker(node, false).catch(() => {})
  observers.push(keyPair.publicKey)
  await useUpRate()
  expect(Buffer.from((await ask()).invitation).toString()).toBe(SECRET)
})

it('the hello of a restricted node tells a stranger nothing new', { timeout: TIMEOUT_MS }, async () => {
  const node = await startRestricted()
  const { connection, publicKey } = await startAttacker(node, false)
  const guess: HelloInfo = {
    ...node.options.node.describe(),
    ...{ contractId: 'guess', seq: 0, networkId: '77'.repeat(32), protocolVersion: WIRE.newest, publicKey },
    ...{ agent: '', addresses: [], timeMs: 1, instance: '00'.repeat(16), alone: false, relay: false, observed: '' }
  }
  const stream = await connection.newStream(HELLO_PROTOCOL)
  const accept = () => ({ accepted: true, code: 'ok', reason: '' })
  const deadline = new Deadline(TIMEOUT_MS)
  const key = node.keyPair.publicKey
  const { theirs, received } = await exchangeHello(stream, true, () => guess, key, accept, deadline)
  deadline.clear()
  expect(theirs).toEqual({ ...guess, publicKey: key, timeMs: expect.any(Number), instance: expect.any(String) })
  expect(received.code).toBe('restricted')
})

it('a refused node soon tries again, as it may have been admitted', { timeout: TIMEOUT_MS }, async () => {
  const observers: string[] = []
  const node = await startRestricted(observers)
  const limits = { suspectPeerAfterMs: 1000, mismatchRedialMs: 10 * TIMEOUT_MS }
  const guest = await startNode(createKeyPair(), { peers: [node.address], limits })
  await until('the refusal', () => guest.lines().some(({ msg }) => msg.includes('refuses us')))
  observers.push(guest.keyPair.publicKey)
  await until('its entry', () => node.network.connected().includes(guest.keyPair.publicKey))
  expect(node.network.connected()).toHaveLength(1)
})

it('a restricted node says no hello to a stranger that it has dialled', { timeout: TIMEOUT_MS }, async () => {
  const [node, stranger] = [await startRestricted(), await startNode(createKeyPair())]
  const heard: string[] = []
  stranger.options.node.judgeBranch = ({ contractId }) => String(heard.push(contractId))
  await expect(node.network.connect(stranger.address)).rejects.toThrow(NetworkError)
  await until('the refusal', () => node.lines().some(({ msg }) => msg.includes('takes only validators')))
  expect(heard).toEqual([])
})

it('a restricted node identifies itself only to those on its list', { timeout: TIMEOUT_MS }, async () => {
  const listed = createKeyPair()
  const node = await startRestricted([listed.publicKey])
  const ask = async (pair = createKeyPair()) => {
    const asker = await createLibp2p({
      privateKey: toPrivateKey(pair),
      transports: [webSockets()],
      connectionEncrypters: [noise()],
      streamMuxers: [yamux()],
      services: { identify: identify({ runOnConnectionOpen: false }) }
    })
    onTestFinished(async () => await asker.stop())
    return await asker.services.identify.identify(await asker.dial(multiaddr(node.address)))
  }
  expect((await ask(listed)).agentVersion).toBe('hp-p2p/test')
  await expect(ask()).rejects.toThrow()
})

it('a held peer gives, and gets only the status until its hold ends', { timeout: TIMEOUT_MS }, async () => {
  const guest = await startNode(createKeyPair())
  const key = guest.network.publicKey
  let isHeld = true
  const node = { ...guest.options.node, isGuest: () => true, isHeld: () => isHeld }
  const { network: host } = await startNode(createKeyPair(), { restrict: true, node, peers: [guest.address] })
  const heard: string[] = []
  guest.network.onGossip('consensus', (content) => {
    heard.push(Buffer.from(content).toString())
    return 'accept'
  })
  for (const each of [host, guest.network]) await each.handle('data', 1, {}, async () => Buffer.from(SECRET))
  await until('the subscription', () => host.subscribers('consensus').includes(key))
  const askHost = () => guest.network.request(host.publicKey, 'data', new Uint8Array())

  host.repeatTo(key, 'consensus', Buffer.from('early'))
  expect(Buffer.from(await host.request(key, 'data', new Uint8Array())).toString()).toBe(SECRET)
  await expect(askHost()).rejects.toMatchObject({ code: 'refused' })
  await guest.network.status(host.publicKey)

  isHeld = false
  expect(Buffer.from(await askHost()).toString()).toBe(SECRET)
  await host.publish('consensus', Buffer.from('late'))
  await until('the gossip', () => heard.includes('late'))
  expect(heard).toEqual(['late'])
})
