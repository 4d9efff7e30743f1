import type { Libp2p, Peer, PeerId } from '@libp2p/interface'
import { BoundedMap } from '../../base/collections/index.js'

/** Well below the time after which the store forgets a peer. */
const REMEMBERED_MS = 10 * 60 * 1000
/** libp2p never evicts a peer, and each entry may hold 8 KiB. */
const PEERS_MAX = 1000

interface Entry {
  peerId: PeerId
  merged?: { peer: Peer; atMs: number }
}

/**
 * Fault: libp2p rewrites a peer's record for every stream, and its own record for every handler, to note the protocol.
 * Repair: those writes only keep the record alive. Only identify needs protocols, and it gets ours from the registrar.
 *
 * Fault: the store is unbounded.
 * Repair: the least recently used peers are evicted.
 *
 * Test: peer-store.test.ts.
 */
export function repairPeerStore(node: Pick<Libp2p, 'peerStore' | 'peerId' | 'getProtocols'>): void {
  const store = node.peerStore
  const entries = new BoundedMap<string, Entry>(PEERS_MAX)
  const touch = async (peerId: PeerId): Promise<Entry> => {
    const [oldest] = entries
    const entry = entries.touch(peerId.toString(), () => ({ peerId }))
    if (oldest !== undefined && !entries.has(oldest[0])) await store.delete(oldest[1].peerId)
    return entry
  }
  for (const name of ['save', 'patch'] as const) {
    const write = store[name].bind(store)
    store[name] = async (peerId, data, options) => {
      await touch(peerId)
      return await write(peerId, data, options)
    }
  }
  const merge = store.merge.bind(store)
  store.merge = async (peerId, data, options) => {
    const entry = await touch(peerId)
    const { merged } = entry
    const isFresh = merged !== undefined && performance.now() - merged.atMs < REMEMBERED_MS
    if (isFresh && Object.keys(data).join() === 'protocols') return merged.peer
    entry.merged = { peer: await merge(peerId, data, options), atMs: performance.now() }
    return entry.merged.peer
  }
  const get = store.get.bind(store)
  store.get = async (peerId, options) => {
    const peer = await get(peerId, options)
    return node.peerId.equals(peerId) ? { ...peer, protocols: node.getProtocols() } : peer
  }
}
