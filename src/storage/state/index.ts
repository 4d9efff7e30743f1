/**
 * Manages the contract's state, an ordinary directory that one Merkle root identifies (protocols/state.md).
 * `StateStore` is the entry point, and protocols/storage.md explains the design.
 *
 * - `tree` is the immutable Merkle tree in memory, and `scan` computes it from a directory after each execution.
 * - `snapshot` keeps the last agreed state as a second directory with a write-ahead journal, for rollback and crash
 *   recovery.
 * - `serve` reads that state for peers and backups, and `copy` fetches a state from peers.
 * - `replica.ts` makes disposable copies on which reads run, and `disk` has the file system helpers.
 */

export { type Checkpoint, checkpointAt, checkpointsDir, listCheckpoints } from './checkpoint-files.js'
export { type DiffOptions, diffState, type StateDiff } from './copy/diff.js'
export { type ChunkAnswer, type FetchChunks, REQUEST_BYTES_MAX, REQUEST_CHUNKS_MAX } from './copy/fetcher.js'
export { dropFetched, type SyncProgress, syncState } from './copy/sync.js'
export { INTERFERENCE, isInterference, isStateError, StateError } from './disk/errors.js'
export { describeLacks, FILE_SYSTEM_ADVICE, findLacks } from './disk/file-system.js'
export { EXECUTABLE_MODE, FILE_MODE, OPEN_READ, syncPaths } from './disk/files.js'
export { BLOCK_BYTES, DEFAULT_LIMITS, PATH_BYTES_MAX } from './disk/limits.js'
export { LINKED_STATE } from './disk/places.js'
export { diskFullError } from './disk-full.js'
export {
  costOfCopy,
  listChangedBlocks,
  measureReplicas,
  Replica,
  removeReplicas,
  replicasDir,
  roomForReplicas,
  roomOfReader
} from './replica.js'
export { hashState } from './scan/hash-state.js'
export type { PinnedState } from './serve/pinned-state.js'
export { explainNoRoom } from './snapshot/disk-space.js'
export { listFiles, type StateCopy, type Verifier } from './snapshot/verifier.js'
export { TreeWriter } from './snapshot/writer.js'
export type { SharedState, StateStore } from './store.js'
export { type ChunkWant, isChunk, rootWant } from './tree/chunks.js'
export { findLargestFile, measureTree } from './tree/measure.js'
export {
  blockCount,
  blockHash,
  blockLength,
  checkLinkTarget,
  checkName,
  type DirNode,
  EMPTY_ROOT,
  type FileNode,
  rootOf,
  rootOfChunk,
  type TreeNode
} from './tree/tree.js'
