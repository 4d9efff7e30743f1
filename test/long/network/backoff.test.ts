import type { Connection } from '@libp2p/interface'
import type { Datastore } from 'interface-datastore'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import type { PublicKey } from '../../../src/base/model/index.ts'
import { AddressBook } from '../../../src/network/addresses/address-book.ts'
import { toPeerId } from '../../../src/network/addresses/peer-id.ts'
import { Dialer } from '../../../src/network/dialing/dialer.ts'
import { DEFAULT_LIMITS } from '../../../src/network/index.ts'
import { createKeyPairs, createLog, fakeParts } from '../../unit/network/helpers.ts'

const [own, ...keys] = createKeyPairs(201).map(({ publicKey }) => publicKey) as [PublicKey, ...PublicKey[]]
const addressOf = (key: PublicKey): string => `/ip4/10.0.0.1/tcp/${keys.indexOf(key) + 1}/ws`

/** Nodes of which those in `alive` answer while the network works; others refuse immediately, or never say anything. */
class World {
  readonly alive = new Set<PublicKey>()
  readonly connected = new Set<PublicKey>()
  isSilent = false
  isCut = false
  dials = 0
  readonly dialer: Dialer
  readonly book: AddressBook

  constructor(members: PublicKey[] = []) {
    const { log } = createLog()
    this.book = new AddressBook({ put: () => {}, delete: () => {} } as unknown as Datastore, DEFAULT_LIMITS, log)
    this.dialer = new Dialer(
      fakeParts(
        { validators: () => [own, ...members] },
        {
          self: own,
          book: this.book,
          endpoint: { dial: (address, signal) => this.#dial(address.toString(), signal) },
          peers: {
            admit: async (connection) => {
              const key = (connection as unknown as { key: PublicKey }).key
              this.connected.add(key)
              this.dialer.connected(key)
              return key
            },
            isResponsive: (key) => this.connected.has(key)
          }
        }
      )
    )
  }

  async #dial(address: string, signal: AbortSignal): Promise<Connection> {
    this.dials++
    const key = keys[Number(address.split('/')[4]) - 1] as PublicKey
    if (!this.isCut && this.alive.has(key)) return { key, remotePeer: toPeerId(key) } as unknown as Connection
    if (this.isSilent) {
      await new Promise((resolve) => {
        setTimeout(resolve, DEFAULT_LIMITS.dialTimeoutMs)
        signal.addEventListener('abort', resolve, { once: true })
      })
    }
    throw new Error('nobody answers')
  }

  cut(): void {
    this.isCut = true
    for (const key of this.connected) {
      this.connected.delete(key)
      this.dialer.lost(key)
    }
  }

  /** Dials a second, in this time. */
  async rate(seconds: number): Promise<number> {
    this.dials = 0
    await vi.advanceTimersByTimeAsync(seconds * 1000)
    return this.dials / seconds
  }
}

describe('nodes that do not answer are dialled', () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'] })
    return () => void vi.useRealTimers()
  })

  it.each([false, true])('seldom when there are many, whether they are silent: %s', async (isSilent) => {
    const world = new World()
    world.isSilent = isSilent
    for (const key of keys) world.dialer.addConfigured({ transport: addressOf(key), peerId: null })
    expect(await world.rate(60)).toBeLessThan(40)
    await world.rate(300)
    expect(await world.rate(300)).toBeLessThan(2.5)
  })

  it('all immediately when one of those that were lost with them is back', async () => {
    const world = new World()
    for (const key of keys) {
      world.alive.add(key)
      world.dialer.addConfigured({ transport: addressOf(key), peerId: null })
    }
    await world.rate(10)
    expect(world.connected.size).toBe(keys.length)
    world.cut()
    await world.rate(600)
    world.isCut = false
    await world.rate(5)
    expect(world.connected.size).toBe(keys.length)
  })

  it('no more often because another one comes and goes', async () => {
    const world = new World()
    const restless = keys[0] as PublicKey
    for (const key of keys) world.dialer.addConfigured({ transport: addressOf(key), peerId: null })
    await world.rate(600)
    world.alive.add(restless)
    await world.rate(600)
    expect(world.connected.has(restless)).toBe(true)
    let dials = 0
    for (let turn = 0; turn < 10; turn++) {
      world.cut()
      dials += await world.rate(10)
      world.isCut = false
      dials += await world.rate(20)
      expect(world.connected.has(restless)).toBe(true)
    }
    expect(dials / 20).toBeLessThan(5)
  })

  it('every few seconds when they are members, whoever else is configured', async () => {
    const members = keys.slice(0, 3)
    const world = new World(members)
    for (const key of keys) world.dialer.addConfigured({ transport: addressOf(key), peerId: null })
    for (const key of members) {
      world.book.worked(key, addressOf(key))
      world.dialer.wake(key)
    }
    await world.rate(600)
    for (const key of members) world.alive.add(key)
    await world.rate(6)
    for (const key of members) expect(world.connected.has(key)).toBe(true)
  })

  it('immediately when this machine has a way to others again', async () => {
    const world = new World()
    for (const key of keys) world.dialer.addConfigured({ transport: addressOf(key), peerId: null })
    await world.rate(600)
    for (const key of keys) world.alive.add(key)
    world.dialer.networkBack()
    await world.rate(1)
    expect(world.connected.size).toBe(keys.length)
  })
})
