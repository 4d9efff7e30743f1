import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Libp2p, PeerId } from '@libp2p/interface'
import { LevelDatastore } from 'datastore-level'
import { Key } from 'interface-datastore'
import { createLibp2p } from 'libp2p'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { toPeerId, toPrivateKey } from '../../../src/network/addresses/peer-id.ts'
import { openPeerStore } from '../../../src/network/peers/database.ts'
import { RecentPeers } from '../../../src/network/peers/recent-peers.ts'
import { startAttacker } from '../../unit/network/attacker.ts'
import { createLog, startNode, until } from '../../unit/network/helpers.ts'

it('what strangers say of themselves is not written to the disk', { timeout: 60_000 }, async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'hp-network-'))
  const store = new LevelDatastore(join(dataDir, 'peers'))
  await store.open()
  await store.put(new Key('/peers/somebody'), Buffer.from('of an earlier version'))
  await store.close()
  const node = await startNode(createKeyPair(), { dataDir })
  const observer = await startAttacker(node, true)
  await until('it is connected', () => node.network.connected().includes(observer.publicKey))
  await node.network.stop()
  await store.open()
  const keys: string[] = []
  for await (const key of store.queryKeys({})) keys.push(key.toString())
  await store.close()
  expect(keys.filter((key) => !key.startsWith('/hp/'))).toEqual([])
})

it('a running node keeps what it knows of a stranger in the bounded store', { timeout: 60_000 }, async () => {
  const puts = vi.spyOn(RecentPeers.prototype, 'put')
  onTestFinished(() => puts.mockRestore())
  const stranger = await startAttacker(await startNode(createKeyPair()), true)
  const name = toPeerId(stranger.publicKey).toCID().toString()
  await until('its record is there', () => puts.mock.calls.some(([key]) => key.baseNamespace() === name))
})

describe('of many peers', () => {
  const peers = Array.from({ length: 1100 }, () => toPeerId(randomBytes(32).toString('hex')))
  const [first] = peers as [PeerId]

  /** Returns the peers that libp2p remembers after it has met them all, and the first one again and again. */
  async function meetAll(node: Libp2p): Promise<PeerId[]> {
    for (const [index, peer] of peers.entries()) {
      await node.peerStore.patch(peer, { protocols: ['/a'] })
      // Each stream that it opens does so.
      if (index % 500 === 0) await node.peerStore.merge(first, { protocols: ['/a'] })
    }
    const held = new Set((await node.peerStore.all()).map(({ id }) => id.toString()))
    return peers.filter((peer) => held.has(peer.toString()))
  }

  it('libp2p with its default datastore forgets none', async () => {
    expect(await meetAll(await createLibp2p({ start: false }))).toHaveLength(peers.length)
  })

  it('a node remembers the thousand that it has heard last, and itself', async () => {
    const pair = createKeyPair()
    const datastore = new RecentPeers(toPeerId(pair.publicKey))
    const node = await createLibp2p({ start: false, privateKey: toPrivateKey(pair), datastore })
    await node.handle('/own', () => {})
    expect((await meetAll(node)).map(String)).toEqual([first, ...peers.slice(101)].map(String))
    expect((await node.peerStore.get(node.peerId)).protocols).toEqual(['/own'])
  })
})

describe('a damaged peer store', () => {
  const ENTRY = new Key('/hp/bans/somebody')

  async function makeStore() {
    const dataDir = await mkdtemp(join(tmpdir(), 'hp-network-'))
    onTestFinished(() => rm(dataDir, { recursive: true, force: true }))
    const path = join(dataDir, 'peers')
    const store = new LevelDatastore(path)
    await fill(store)
    return { dataDir, path, store }
  }

  /** One entry is in a table then, and one in the log. */
  async function fill(store: LevelDatastore): Promise<void> {
    for (const key of [ENTRY, new Key('/hp/bans/another')]) {
      await store.open()
      await store.put(key, Buffer.from('{}'))
      await store.close()
    }
  }

  async function flipBit(path: string, name: RegExp, at: number): Promise<void> {
    const file = join(path, (await readdir(path)).find((each) => name.test(each)) ?? '')
    const bytes = await readFile(file)
    const index = at < 0 ? bytes.length + at : at
    bytes.writeUInt8(bytes.readUInt8(index) ^ 1, index)
    await writeFile(file, bytes)
  }

  const warnings = (lines: Array<{ msg: string; level: number }>) =>
    lines.filter(({ level }) => level >= 40).map(({ msg }) => msg)

  it.each([
    ['its manifest', /^MANIFEST/, 20],
    ['the name of its manifest', /^CURRENT/, 12],
    ['the end of a table', /\.ldb$/, -1],
    ['the place of a block', /\.ldb$/, -46]
  ])('%s: the node starts with an empty one and says so once', { timeout: 60_000 }, async (_, name, at) => {
    const { dataDir, path, store } = await makeStore()
    const sizes: number[] = []
    for (let time = 0; time < 3; time++) {
      await flipBit(path, name, at)
      const node = await startNode(createKeyPair(), { dataDir })
      await node.network.stop()
      expect(warnings(node.lines())).toEqual([expect.stringMatching(/peer store was damaged and has been reset/)])
      const again = await startNode(createKeyPair(), { dataDir })
      await again.network.stop()
      expect(warnings(again.lines())).toEqual([])
      sizes.push((await readdir(path)).length)
      await fill(store)
    }
    expect(new Set(sizes).size).toBe(1)
  })

  it('is reset when two processes in a row died while they opened it', async () => {
    const { path, store } = await makeStore()
    for (const [ends, isTrusted] of [
      [1, true],
      [2, false],
      [0, false]
    ] as const) {
      if (ends > 0) await writeFile(join(path, 'opening'), '.'.repeat(ends))
      const { log, lines } = createLog()
      await openPeerStore(store, log)
      expect(await store.has(ENTRY)).toBe(isTrusted)
      expect(warnings(lines())).toHaveLength(ends === 2 ? 1 : 0)
      await store.close()
      expect(await readdir(path)).not.toContain('opening')
    }
  })

  it('stays while another has it open, and the error says so', async () => {
    const { path, store } = await makeStore()
    await store.open()
    const { log, lines } = createLog()
    for (let time = 0; time < 4; time++) {
      await expect(openPeerStore(new LevelDatastore(path), log)).rejects.toThrow(/lock/)
    }
    await writeFile(join(path, 'opening'), '..')
    await expect(openPeerStore(new LevelDatastore(path), log)).rejects.toThrow(/lock/)
    expect(await store.has(ENTRY)).toBe(true)
    expect(lines()).toEqual([])
    await store.close()
  })
})
