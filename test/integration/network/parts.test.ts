import { mkdtemp, rm } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import os, { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { LevelDatastore } from 'datastore-level'
import { type Datastore, Key } from 'interface-datastore'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { activeNow, startActiveClock, tickActiveClock } from '../../../src/base/util/active-clock.ts'
import { TokenBucket } from '../../../src/base/util/rates/token-bucket.ts'
import { AddressBook } from '../../../src/network/addresses/address-book.ts'
import { checkToldAddresses } from '../../../src/network/addresses/address-rules.ts'
import { parseAddress } from '../../../src/network/addresses/addresses.ts'
import { LocalAddresses } from '../../../src/network/addresses/local-address.ts'
import { DEFAULT_LIMITS, NetworkError, toPeerId, toPublicKey } from '../../../src/network/index.ts'
import { BanStore } from '../../../src/network/peers/ban-store.ts'
import { findDifferences } from '../../../src/network/peers/hello.ts'
import { PeerScores } from '../../../src/network/scores.ts'
import { FrameReader } from '../../../src/network/wire/frames.ts'
import { MemoryStream } from '../../helpers/memory-stream.ts'
import { createLog } from '../../unit/network/helpers.ts'

describe('addresses', () => {
  const peerId = toPeerId(createKeyPair().publicKey).toString()
  const relayId = toPeerId(createKeyPair().publicKey).toString()

  it.each([
    ['/ip4/10.1.2.3/tcp/22860/ws', '/ip4/10.1.2.3/tcp/22860/ws', null],
    [`/dns4/node.example.com/tcp/443/tls/ws/p2p/${peerId}`, '/dns4/node.example.com/tcp/443/tls/ws', peerId],
    [`/ip6/::1/tcp/1/p2p/${peerId}`, '/ip6/::1/tcp/1', peerId],
    ['/dns6/node.example.com/tcp/22860', '/dns6/node.example.com/tcp/22860', null],
    ['/dns4/node.example.com/tcp/443/wss', '/dns4/node.example.com/tcp/443/wss', null],
    [`/dnsaddr/example.com/p2p/${peerId}`, '/dnsaddr/example.com', peerId],
    [
      `/dns4/relay.example.com/tcp/443/wss/p2p/${relayId}/p2p-circuit/p2p/${peerId}`,
      `/dns4/relay.example.com/tcp/443/wss/p2p/${relayId}/p2p-circuit`,
      peerId
    ]
  ])('reads %s', (text, transport, id) => {
    expect(parseAddress(text)).toEqual({ transport, peerId: id })
  })

  it.each([
    'nonsense',
    '',
    '/ip4/1.2.3.4',
    '/ip4/1.2.3.4/udp/4/quic-v1',
    '/ip4/0.0.0.0/tcp/4/ws',
    '/ip4/1.2.3.4/tcp/0/ws',
    '/ip4/1.2.3.4/tcp/70000',
    `/ip4/1.2.3.4/tcp/4/p2p/${peerId}/p2p-circuit`,
    `/ip4/1.2.3.4/tcp/4/p2p-circuit/p2p/${peerId}`,
    `/ip4/1.2.3.4/p2p/${peerId}/p2p-circuit/p2p/${peerId}`,
    `/ip4/1.2.3.4/tcp/4/p2p/${peerId}/p2p-circuit/tcp/4/p2p/${peerId}`,
    `/p2p/${peerId}/p2p-circuit/p2p/${peerId}`,
    '/dnsaddr/example.com/tcp/4',
    '/dns4/m\u00fcller.example/tcp/4',
    '/dns4/two\nlines/tcp/4',
    `/dns4/${'a'.repeat(300)}/tcp/4`
  ])('refuses %s', (text) => {
    expect(() => parseAddress(text)).toThrow(NetworkError)
  })

  it('keeps of what a peer tells only what can be right', () => {
    const about = createKeyPair().publicKey
    const own = toPeerId(about).toString()
    const told = [
      `/ip4/10.0.0.1/tcp/1/ws/p2p/${own}`,
      '/ip4/10.0.0.1/tcp/1/ws',
      `/ip4/10.0.0.2/tcp/1/ws/p2p/${peerId}`,
      '/ip4/127.0.0.1/tcp/1/ws',
      'x'.repeat(100_000),
      '/ip4/10.0.0.3/tcp/1',
      '/ip4/10.0.0.4/tcp/1'
    ]
    expect(checkToldAddresses(told, about, { isTrusted: true, isLocal: false }, 2)).toEqual([
      '/ip4/10.0.0.1/tcp/1/ws',
      '/ip4/10.0.0.3/tcp/1'
    ])
    expect(checkToldAddresses(['/ip4/127.0.0.1/tcp/1'], about, { isTrusted: false, isLocal: true }, 2)).toHaveLength(1)
  })

  it('turn keys into peer ids and back', () => {
    const { publicKey } = createKeyPair()
    expect(toPublicKey(toPeerId(publicKey))).toBe(publicKey)
    expect(() => toPeerId('ab')).toThrow(NetworkError)
  })
})

describe('the address book', () => {
  async function open(limits = DEFAULT_LIMITS) {
    const dir = await mkdtemp(join(tmpdir(), 'hp-book-'))
    onTestFinished(() => rm(dir, { recursive: true, force: true }))
    const store = new LevelDatastore(dir)
    await store.open()
    onTestFinished(() => store.close())
    return { store, book: new AddressBook(store, limits, createLog().log) }
  }

  it('keeps over a restart the addresses that worked, the best first, and drops what it cannot read', async () => {
    const { store, book } = await open()
    const peer = createKeyPair().publicKey
    book.add(peer, ['/ip4/10.0.0.1/tcp/1', '/ip4/10.0.0.2/tcp/1', '/ip4/10.0.0.3/tcp/1'])
    book.worked(peer, '/ip4/10.0.0.3/tcp/1')
    book.worked(peer, '/ip4/10.0.0.2/tcp/1')
    book.failed(peer, '/ip4/10.0.0.2/tcp/1')
    expect(book.addresses(peer)).toEqual(['/ip4/10.0.0.3/tcp/1', '/ip4/10.0.0.1/tcp/1', '/ip4/10.0.0.2/tcp/1'])
    await book.close()
    await store.put(new Key(`/hp/addresses/${'ee'.repeat(32)}`), Buffer.from('not json'))
    const again = new AddressBook(store, DEFAULT_LIMITS, createLog().log)
    await again.load()
    expect(again.peers()).toEqual([peer])
    expect(new Set(again.addresses(peer))).toEqual(new Set(['/ip4/10.0.0.3/tcp/1', '/ip4/10.0.0.2/tcp/1']))
    await again.close()
  })

  it('is bounded in peers and addresses, and never forgets whom it must keep', async () => {
    const { book } = await open({ ...DEFAULT_LIMITS, maxKnownPeers: 3, maxAddressesPerPeer: 2 })
    const kept = 'aa'.repeat(32)
    book.add(kept, ['/ip4/10.0.0.1/tcp/1'])
    for (let index = 0; index < 20; index++) {
      const peer = index.toString(16).padStart(64, '0')
      book.add(
        peer,
        [1, 2, 3, 4].map((port) => `/ip4/10.0.0.1/tcp/${port}`),
        (victim) => victim !== kept
      )
    }
    expect(book.peers()).toHaveLength(3)
    expect(book.has(kept)).toBe(true)
    for (const peer of book.peers()) expect(book.addresses(peer).length).toBeLessThanOrEqual(2)
    await book.close()
  })
})

describe('scores', () => {
  it('fall with each offence, come back with time, and ban at the threshold for a while', () => {
    let nowMs = 0
    const scores = new PeerScores(DEFAULT_LIMITS, () => nowMs)
    expect(scores.report('a', 'garbage')).toBe(false)
    nowMs += DEFAULT_LIMITS.scoreHalfLifeMs
    expect(Math.round(scores.get('a'))).toBe(-17)
    expect(scores.report('a', 'garbage')).toBe(false)
    expect(scores.report('a', 'garbage')).toBe(false)
    expect(scores.report('a', 'garbage')).toBe(true)
    expect(scores.isBanned('a')).toBe(true)
    expect(scores.report('a', 'garbage')).toBe(false)
    expect(scores.isBanned('b')).toBe(false)
    nowMs += DEFAULT_LIMITS.banMs
    expect(scores.isBanned('a')).toBe(false)
    expect(scores.get('a')).toBe(-50)
    nowMs += DEFAULT_LIMITS.scoreHalfLifeMs * 10
    expect(scores.get('a')).toBe(0)
  })

  it('keep a long ban however many strangers are banned for a while', () => {
    const scores = new PeerScores({ ...DEFAULT_LIMITS, maxKnownPeers: 3 })
    scores.ban('a', 24 * 3600 * 1000, 'banned by the operator')
    for (const stranger of ['b', 'c', 'd', 'e']) scores.ban(stranger, DEFAULT_LIMITS.banMs, 'garbage')
    expect(scores.bans().map(({ publicKey }) => publicKey)).toEqual(['a', 'd', 'e'])
  })

  it('keep a ban no longer than the operator said where the machine starts with a clock that is behind', async () => {
    const peer = createKeyPair().publicKey
    const stored = new Map<string, Uint8Array>()
    const store = {
      put: (key: Key, value: Uint8Array) => void stored.set(key.toString(), value),
      query: () => [...stored].map(([key, value]) => ({ key: new Key(key), value }))
    } as unknown as Datastore
    const before = new BanStore(store, new PeerScores(DEFAULT_LIMITS), createLog().log)
    before.add(peer, 1000, 'a test')
    await before.close()
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() - 30 * 24 * 3600 * 1000)
    onTestFinished(() => clock.mockRestore())
    const scores = new PeerScores(DEFAULT_LIMITS)
    await new BanStore(store, scores, createLog().log).load()
    expect(scores.banLeftMs(peer)).toBeGreaterThan(0)
    expect(scores.banLeftMs(peer)).toBeLessThanOrEqual(1000)
  })
})

describe('a token bucket', () => {
  it('gives the burst and then the rate', () => {
    let nowMs = 0
    const bucket = new TokenBucket(10, 5, () => nowMs)
    expect([1, 2, 3, 4, 5, 6].map(() => bucket.take())).toEqual([true, true, true, true, true, false])
    nowMs += 200
    expect([bucket.take(2), bucket.take()]).toEqual([true, false])
    nowMs += 60_000
    expect([bucket.take(5), bucket.take()]).toEqual([true, false])
  })
})

it('a frame that comes byte by byte takes little more memory than its length', () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const heldBytes = (): number => {
    collect()
    return process.memoryUsage().heapUsed
  }
  const stream = new MemoryStream()
  const frames = new FrameReader(stream)
  const beforeBytes = heldBytes()
  for (let count = 0; count < 200_000; count++) stream.feed(Buffer.from([0xff]))
  expect(heldBytes() - beforeBytes).toBeLessThan(8_000_000)
  expect(frames.bufferedBytes).toBe(200_000)
})

describe('the clock of the time awake', () => {
  it('stands still while the process could not run, and never goes back', () => {
    const stop = startActiveClock()
    const startMs = performance.now() + 1000
    tickActiveClock(startMs)
    const atMs = activeNow(startMs)
    tickActiveClock(startMs + 100)
    expect(activeNow(startMs + 100) - atMs).toBeCloseTo(100, 5)
    expect(activeNow(startMs + 30_000) - atMs).toBeLessThanOrEqual(260)
    tickActiveClock(startMs + 30_000)
    tickActiveClock(startMs + 30_100)
    expect(activeNow(startMs + 30_100) - atMs).toBeLessThanOrEqual(360)
    expect(activeNow(startMs)).toBeGreaterThanOrEqual(atMs)
    stop()
    stop()
  })
})

describe('the addresses of this machine', () => {
  it('are gone when they were there and are not at two looks', () => {
    let own = ['192.0.2.1', '::ffff:192.0.2.9', 'fe80::1%eth0']
    const addresses = new LocalAddresses(() => own)
    expect(addresses.poll()).toBe(true)
    expect(addresses.poll()).toBe(false)
    own = ['192.0.2.2', 'fe80::1%eth0']
    expect(addresses.poll()).toBe(true)
    expect(addresses.isGone('192.0.2.1')).toBe(false)
    expect(addresses.poll()).toBe(false)
    expect(['192.0.2.1', '192.0.2.9', '192.0.2.2', 'fe80::1', '198.51.100.1'].map(addresses.isGone)).toEqual([
      true,
      true,
      false,
      false,
      false
    ])
    own = ['192.0.2.1']
    addresses.poll()
    expect(addresses.isGone('192.0.2.1')).toBe(false)
  })

  it('are those of the last look while the system does not tell, as without a free descriptor', () => {
    const addresses = new LocalAddresses()
    addresses.poll()
    const read = vi.spyOn(os, 'networkInterfaces').mockImplementation(() => {
      throw new Error('uv_interface_addresses returned EMFILE')
    })
    syncBuiltinESMExports()
    onTestFinished(() => {
      read.mockRestore()
      syncBuiltinESMExports()
    })
    expect(addresses.poll()).toBe(false)
    expect(read).toHaveBeenCalledOnce()
  })
})

describe('two descriptions', () => {
  const base = {
    networkId: 'aa',
    contractId: 'c',
    unlHash: 'u',
    configHash: 'h',
    genesisStateRoot: 's',
    threshold: 67,
    roundtimeMs: 1,
    minRoundtimeMs: 0,
    limitsHash: 'l',
    role: 'validator' as const,
    seq: 0,
    lcl: ''
  }

  it('differ only when the network id does', () => {
    expect(findDifferences(base, { ...base, unlHash: 'x', seq: 9 })).toEqual([])
    const other = { ...base, networkId: 'bb' }
    expect(findDifferences(base, other)).toEqual(['network id'])
    expect(findDifferences(base, { ...other, unlHash: 'x', roundtimeMs: 2, configHash: 'y' })).toEqual([
      'UNL',
      'roundtime'
    ])
    expect(findDifferences(base, { ...other, configHash: 'y' })).toEqual(['consensus configuration'])
  })
})
