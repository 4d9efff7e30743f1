import type { Connection } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import type { Datastore } from 'interface-datastore'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import type { PublicKey } from '../../../src/base/model/index.ts'
import { AddressBook } from '../../../src/network/addresses/address-book.ts'
import type { DialAddress } from '../../../src/network/addresses/addresses.ts'
import { parseAddress } from '../../../src/network/addresses/addresses.ts'
import { toPeerId, toPublicKey } from '../../../src/network/addresses/peer-id.ts'
import { Dialer, type DialerParts } from '../../../src/network/dialing/dialer.ts'
import { DEFAULT_LIMITS } from '../../../src/network/index.ts'
import { Contacts } from '../../../src/network/peers/contacts.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { createKeyPairs, createLog, fakeParts, startNode, until } from '../../unit/network/helpers.ts'

/** The node under test has the highest key. */
const keys = createKeyPairs(103).map(({ publicKey }) => publicKey)
const [own, member, teller, ...others] = keys.sort().reverse() as [PublicKey, PublicKey, PublicKey, ...PublicKey[]]

/** A dialer whose dials last until they are ended. */
function startDialer(
  limits: Partial<typeof DEFAULT_LIMITS> = {},
  wantsOthers = true,
  isRelayAt = () => false,
  validators = [own, member],
  seq = 0
) {
  const all = { ...DEFAULT_LIMITS, redialMinMs: 1, redialMaxMs: 1, dialTurnDelayMs: 0, ...limits }
  const { log } = createLog()
  const book = new AddressBook({ put: () => {}, delete: () => {} } as unknown as Datastore, all, log)
  const dials = new Map<PublicKey | null, (words?: string) => void>()
  const dialled = new Set<PublicKey | null>()
  const addresses: string[] = []
  const sockets = { isHandshaking: false }
  const parts = fakeParts<DialerParts>(
    { limits: all, validators: () => validators, seq },
    {
      self: own,
      book,
      sockets,
      peers: { isRelayAt, wantsOthers: () => wantsOthers },
      endpoint: {
        dial: (address, signal) =>
          new Promise<Connection>((_resolve, reject) => {
            const { peerId } = parseAddress(address.toString())
            const peer = peerId === null ? null : toPublicKey(peerIdFromString(peerId))
            addresses.push(address.toString())
            const end = (words = 'nobody answers'): void => {
              dials.delete(peer)
              reject(new Error(words))
            }
            dials.set(peer, end)
            dialled.add(peer)
            signal.addEventListener('abort', () => end(), { once: true })
          })
      }
    }
  )
  return { dialer: new Dialer(parts), events: parts.peers.events, book, dials, dialled, addresses, sockets }
}

it.each([
  ['no-route', 'connect ENETUNREACH 172.17.0.1:1'],
  ['self', `Payload identity key ${toPeerId(own)} does not match expected remote identity key ${toPeerId(member)}`]
])("tells why a peer is down, and not that its Docker's bridge gives %s", async (outcome, words) => {
  const { dialer, book, dials, addresses } = startDialer({ redialMinMs: 600_000, redialMaxMs: 600_000 })
  const [real, bridge] = ['/ip4/192.168.1.2/tcp/1', '/ip4/172.17.0.1/tcp/1']
  book.add(member, [real])
  dialer.start([])
  await until('the first dial', () => dials.has(member))
  book.add(member, [bridge])
  dials.get(member)?.('connect ECONNREFUSED 192.168.1.2:1')
  await until('the second dial', () => addresses.length === 2)
  dials.get(member)?.(words)
  await until('its failure', () => dialer.failedDials(member).length === 2)
  expect(dialer.failedDials(member)[1]).toMatchObject({ address: bridge, outcome })
  expect(dialer.lastError(member)?.text).toContain('ECONNREFUSED')
})

describe('the turn to dial', () => {
  const lowest = '00'.repeat(31).concat('01')
  const transport = '/ip4/127.0.0.1/tcp/1'

  function startWithLowerPeer(further: PublicKey[] = []) {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    const started = startDialer({ dialTurnDelayMs: 300 }, true, () => false, [own, lowest, ...further])
    started.book.add(lowest, [transport])
    return started
  }

  it('is not awaited after a restart, and a known address that is also configured gets one dial', async () => {
    const { dialer, addresses } = startWithLowerPeer()
    dialer.start([parseAddress(transport)])
    await vi.advanceTimersByTimeAsync(10)
    expect(addresses).toEqual([`${transport}/p2p/${toPeerId(lowest)}`])
  })

  it.each([
    { seq: 0, dials: 0 },
    { seq: 1, dials: 1 }
  ])('is awaited for a validator that was never dialled only before the first ledger: %o', async ({ seq, dials }) => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    const { dialer, addresses } = startDialer({ dialTurnDelayMs: 300 }, true, () => false, [own, lowest], seq)
    dialer.start([parseAddress(`${transport}/p2p/${toPeerId(lowest)}`)])
    await vi.advanceTimersByTimeAsync(10)
    expect(addresses).toHaveLength(dials)
  })

  describe('of a starting validator among 16', () => {
    const seq = 5
    const lower = others.slice(0, 15)

    function start(lastSeq: number) {
      vi.useFakeTimers()
      onTestFinished(() => void vi.useRealTimers())
      const started = startDialer({ dialTurnDelayMs: 300 }, true, () => false, [own, ...lower], lastSeq)
      started.dialer.start(lower.map((key) => parseAddress(`${transport}/p2p/${toPeerId(key)}`)))
      return started
    }

    it.each([
      { lastSeq: 0, atOnce: 0 },
      { lastSeq: seq, atOnce: 3 }
    ])('comes late, because the others may be starting too: %o', async ({ lastSeq, atOnce }) => {
      const { dialled } = start(lastSeq)
      await vi.advanceTimersByTimeAsync(1100)
      expect(dialled.size).toBe(atOnce)
      await vi.advanceTimersByTimeAsync(200)
      expect(dialled.size).toBe(15)
    })

    it.each([
      { peerSeq: seq + 1, dials: 3 },
      { peerSeq: seq + 2, dials: 15 }
    ])('comes immediately if a peer shows that the network runs: %o', async ({ peerSeq, dials }) => {
      const { dialled, events } = start(seq)
      await vi.advanceTimersByTimeAsync(10)
      events.emit('connect', { publicKey: [...dialled][0], hello: { seq: peerSeq } } as Peer)
      await vi.advanceTimersByTimeAsync(10)
      expect(dialled.size).toBe(dials)
    })
  })

  it('goes to a configured address before a reported one', async () => {
    const { dialer, addresses } = startWithLowerPeer()
    const configured = `/ip4/127.0.0.1/tcp/2/p2p/${toPeerId(lowest)}`
    dialer.start([parseAddress(configured)])
    await vi.advanceTimersByTimeAsync(10)
    expect(addresses).toEqual([configured])
  })

  it('comes later during an inbound handshake, even if that never ends', async () => {
    const { dialer, addresses, sockets } = startWithLowerPeer()
    sockets.isHandshaking = true
    dialer.wake(lowest)
    await vi.advanceTimersByTimeAsync(1700)
    expect(addresses).toHaveLength(0)
    await vi.advanceTimersByTimeAsync(200)
    expect(addresses).toHaveLength(1)
  })

  it('waits for the inbound handshakes of a large network one turn for each validator', async () => {
    const { dialer, addresses, sockets } = startWithLowerPeer(others.slice(0, 6))
    sockets.isHandshaking = true
    dialer.wake(lowest)
    await vi.advanceTimersByTimeAsync(2600)
    expect(addresses).toHaveLength(0)
    await vi.advanceTimersByTimeAsync(200)
    expect(addresses).toHaveLength(1)
  })
})

describe('the dialer', () => {
  it('does not dial who was postponed while others came first', async () => {
    const { dialer, book, dials, dialled } = startDialer()
    const [postponed, last] = [others[6] as PublicKey, others[7] as PublicKey]
    for (const peer of others.slice(0, 8)) {
      book.add(peer, ['/ip4/10.0.0.1/tcp/1'])
      dialer.wake(peer)
    }
    await until('the first are dialled', () => dials.size === 6)
    dialer.postpone(postponed, 60_000, 'it was pushed out')
    for (const end of [...dials.values()]) end()
    await until('the last one is dialled', () => dialled.has(last))
    expect(dialled.has(postponed)).toBe(false)
  })

  it('does not dial who was postponed for longer than a timer can last', async () => {
    const { dialer, book, dialled } = startDialer()
    book.add(member, ['/ip4/127.0.0.1/tcp/1'])
    dialer.postpone(member, 30 * 24 * 3600 * 1000, 'banned')
    await new Promise((resolve) => setTimeout(resolve, 50))
    expect(dialled.has(member)).toBe(false)
  })

  it('immediately dials a peer that was refused, then came, and is lost', async () => {
    const { dialer, book, dialled } = startDialer()
    book.add(member, ['/ip4/127.0.0.1/tcp/1'])
    dialer.postpone(member, 60_000, 'it is of another network')
    dialer.connected(member)
    dialer.lost(member)
    await until('it is dialled', () => dialled.has(member))
  })

  it('dials a configured address again that led to this node itself, as the name of many nodes does', async () => {
    const { dialer, dials, addresses } = startDialer({ mismatchRedialMs: 50 })
    dialer.addConfigured({ transport: '/dns4/nodes.example/tcp/1', peerId: null } as DialAddress)
    for (const count of [1, 2, 3]) {
      await until('it is dialled', () => dials.has(null))
      expect(addresses).toHaveLength(count)
      dials.get(null)?.('Can not dial self')
      await new Promise((resolve) => setTimeout(resolve, 10))
      expect(dials.has(null)).toBe(false)
    }
  })

  it('dials a few nodes at a time, members before all others, and the others in turn', async () => {
    const { dialer, book, dials, dialled } = startDialer()
    for (const peer of [...others, member]) book.add(peer, ['/ip4/10.0.0.1/tcp/1'])
    for (const peer of others) dialer.wake(peer)
    await until('the first are dialled', () => dials.size > 0)
    // Behind them in time.
    dialer.wake(member)
    await until('the member is dialled', () => dials.has(member))
    expect(dials.size).toBeLessThanOrEqual(7)
    let most = 0
    await until('all had their turn', () => {
      most = Math.max(most, dials.size)
      for (const end of [...dials.values()]) end()
      return dialled.size === others.length + 1
    })
    expect(most).toBeLessThanOrEqual(7)
  })

  it('dials a member where it has met it, however many other addresses it is told meanwhile', async () => {
    const { dialer, book, dials, addresses } = startDialer()
    const home = '/ip4/10.0.0.1/tcp/1'
    book.worked(member, home)
    // While the network was cut.
    book.failed(member, home)
    let port = 0
    const tell = (): void => {
      book.add(member, [`/ip4/10.0.0.2/tcp/${++port}`])
      dialer.hearOf(member, true)
    }
    tell()
    const timesAtHome = (): number => addresses.filter((address) => address.startsWith(`${home}/`)).length
    await until('it is dialled there again and again', () => {
      tell()
      dials.get(member)?.()
      return timesAtHome() >= 3
    })
    expect(timesAtHome()).toBeGreaterThanOrEqual(Math.floor(addresses.length / 3))
  })

  it('comes to every address of a member, also when one takes long and relays at hand know no way', async () => {
    const { dialer, book, dials, addresses } = startDialer({}, true, () => true)
    const [home, told] = ['/ip4/10.0.0.1/tcp/1', '/ip4/10.0.0.2/tcp/2']
    const relays = others.slice(0, 2).map((relay) => `/ip4/10.0.0.3/tcp/3/p2p/${toPeerId(relay)}/p2p-circuit`)
    book.worked(member, home)
    book.add(member, [...relays, told])
    const now = performance.now.bind(performance)
    let laterMs = 0
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + laterMs)
    onTestFinished(() => clock.mockRestore())
    dialer.wake(member)
    await until('it is dialled where others say that it is', () => {
      if (addresses.at(-1)?.startsWith(home)) laterMs += 5000
      dials.get(member)?.()
      return addresses.some((address) => address.startsWith(told))
    })
  })

  it('forgets whom it does not want to reach, and the oldest when there are too many', async () => {
    const { dialer } = startDialer({ maxKnownPeers: 10 }, false)
    const known = (): number => others.filter((peer) => dialer.lastError(peer) !== null).length
    for (const peer of others) dialer.postpone(peer, 60_000, 'refused')
    expect(known()).toBe(10)
    dialer.postpone(member, 60_000, 'refused')
    expect(known()).toBe(9)
    for (const peer of others) dialer.postpone(peer, 0, 'refused')
    await until('they are forgotten', () => known() === 0)
    expect(dialer.lastError(member)?.text).toBe('refused')
  })
})

function startContacts(book: AddressBook): Contacts {
  return new Contacts(fakeParts({ validators: () => [member] }, { self: own, book }))
}

function connectedAs(publicKey: PublicKey): Peer {
  const remoteAddr = { toString: () => '/ip4/10.0.0.9/tcp/9' }
  return { publicKey, primary: { connection: { remoteAddr } } } as unknown as Peer
}

it('names that have to be looked up are taken from members alone: strangers could tell of many that take long', () => {
  const { book } = startDialer()
  const contacts = startContacts(book)
  const [first, second] = others as [PublicKey, PublicKey]
  const addresses = ['/dns4/silent.example.org/tcp/1', '/ip4/10.0.0.1/tcp/1']
  contacts.hear(connectedAs(teller), first, addresses)
  contacts.hear(connectedAs(teller), member, addresses)
  contacts.remember(teller, '', addresses)
  for (const peer of [first, member, teller]) expect(book.addresses(peer)).toEqual(['/ip4/10.0.0.1/tcp/1'])
  contacts.hear(connectedAs(member), second, addresses)
  contacts.remember(member, '', addresses)
  for (const peer of [second, member]) expect(new Set(book.addresses(peer))).toEqual(new Set(addresses))
})

it('a peer may tell of all members, and of some others that nobody has met', () => {
  const { book } = startDialer()
  const contacts = startContacts(book)
  const from = connectedAs(teller)
  const tell = (peer: PublicKey): boolean | null => contacts.hear(from, peer, ['/ip4/10.0.0.1/tcp/1'])
  expect(others.filter(tell)).toEqual(others.slice(0, 64))
  expect(tell(member)).toBe(true)
  expect(tell(others[80] as PublicKey)).toBeNull()
  // One of them was met: there is room for another one.
  book.worked(others[5] as PublicKey, '/ip4/10.0.0.1/tcp/1')
  expect(tell(others[80] as PublicKey)).toBe(true)
  expect(tell(others[81] as PublicKey)).toBeNull()
})

it('a stranger that claims the address of a configured peer is not taken for it', { timeout: 60_000 }, async () => {
  const [own, stranger, configured] = createKeyPairs(3) as [KeyPair, KeyPair, KeyPair]
  const port = await findFreePort()
  const address = `/ip4/127.0.0.1/tcp/${port}/ws`
  const node = await startNode(own, { peers: [address] })
  await startNode(stranger, { peers: [node.address], announce: [address] })
  await until('the stranger is connected', () => node.network.connected().includes(stranger.publicKey))
  await startNode(configured, { listen: { wsPort: port } })
  await until('the configured peer is', () => node.network.connected().includes(configured.publicKey))
})

it('a member that is at a configured address, as far as we know, is missing for what keeps that from being reached', async () => {
  const [own, missing] = createKeyPairs(2) as [KeyPair, KeyPair]
  const port = await findFreePort()
  const validators = (): PublicKey[] => [own.publicKey, missing.publicKey]
  const { network } = await startNode(own, { validators, peers: [`/ip4/127.0.0.1/tcp/${port}/ws`] })
  const reason = (): string => network.peer(missing.publicKey).lastError ?? ''
  await until('the cause is told', () => reason().includes(`ECONNREFUSED 127.0.0.1:${port}`))
})

it('says that a refused address is that of a relay, and not of the missing validator', async () => {
  const [own, relay, missing] = createKeyPairs(3) as [KeyPair, KeyPair, KeyPair]
  const port = await findFreePort()
  const address = `/ip4/127.0.0.1/tcp/${port}/ws/p2p/${toPeerId(relay.publicKey)}/p2p-circuit/p2p/${toPeerId(missing.publicKey)}`
  const { network } = await startNode(own, { validators: () => [own.publicKey, missing.publicKey], peers: [address] })
  const reason = (): string => network.peer(missing.publicKey).lastError ?? ''
  await until('the cause is told', () => reason().includes(`ECONNREFUSED 127.0.0.1:${port}`))
  expect(reason()).toContain('through a relay: ')
})

it('a configured address leads to whoever answers there, also when that is a node with another key', async () => {
  const [own, old, present] = createKeyPairs(3) as [KeyPair, KeyPair, KeyPair]
  const port = await findFreePort()
  const node = await startNode(own, { peers: [`/ip4/127.0.0.1/tcp/${port}/ws`] })
  const before = await startNode(old, { listen: { wsPort: port } })
  await until('the first is connected', () => node.network.connected().includes(old.publicKey))
  await before.network.stop()
  await startNode(present, { listen: { wsPort: port } })
  await until('the second is', () => node.network.connected().includes(present.publicKey))
})
