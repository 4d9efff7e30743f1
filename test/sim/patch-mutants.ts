import type { UnitMutant } from './unit-mutants.js'

const mutant = (name: string, test: string, file: string, from: string, to: string): UnitMutant => ({
  name,
  replacements: [{ file, from, to }],
  test: `test/unit/${test}.test.ts`
})

const WEBSOCKETS = ['network/websockets', 'network/patches/websockets.ts'] as const
const PEER_STORE = ['network/peer-store', 'network/peers/recent-peers.ts'] as const

/** Faults in the repairs of libraries, and in what an embedded node does to its host. */
export const PATCH_MUTANTS: UnitMutant[] = [
  mutant('patches: an aborted dial keeps its socket', ...WEBSOCKETS, '    socket.terminate()\n', ''),
  mutant('patches: accepted sockets are of the plain class', ...WEBSOCKETS, ', WebSocket: PeerSocket }', ' }'),
  mutant(
    'patches: a listener forgets its addresses',
    'network/interfaces',
    'network/create-node.ts',
    'keepingAddresses(repairedWebSockets())',
    'repairedWebSockets()'
  ),
  mutant(
    'patches: a failed update of mDNS throws',
    'network/interfaces',
    'network/optional-services.ts',
    'skipFailedUpdates(discovery)',
    ''
  ),
  mutant(
    'patches: the host loses its own withResolvers',
    'network/with-resolvers',
    'network/patches/with-resolvers.ts',
    "if ('withResolvers' in Promise) return",
    ''
  ),
  mutant('patches: strangers evict the own record', ...PEER_STORE, 'key.baseNamespace() !== this.#ownName', 'true'),
  mutant(
    'patches: the peer store has no bound',
    'network/peer-store',
    'network/create-node.ts',
    'datastore: new RecentPeers(peerIdFromPrivateKey(privateKey)),',
    ''
  ),
  mutant(
    'patches: an embedded node logs C1 controls',
    'node/default-log',
    'node/default-log.ts',
    'printableJson(line.trimEnd())',
    'line.trimEnd()'
  )
]
