/**
 * Manages the contract's state, an ordinary directory that one Merkle root identifies (protocols/state.md).
 * `StateStore` is the entry point, and protocols/storage.md explains the design.
 *
 * - `tree` is the immutable Merkle tree in memory, and `scan` computes it from a directory after each execution.
 * - `snapshot` keeps the last agreed state as a second directory with a write-ahead journal, for rollback and crash
 *   recovery.
 * - `serve` reads that state for peers and backups, and `copy` fetches a state from peers.
 * - `stored-upload.ts` reads an uploaded file for a download.
 * - `replica.ts` makes disposable copies on which reads run, and `disk` has the file system helpers.
 */

export { type Checkpoint, checkpointAt, checkpointsDir, listCheckpoints } from './checkpoint-files.ts'
export { type DiffOptions, diffState, type StateDiff } from './copy/diff.ts'
export { type ChunkAnswer, type FetchChunks, REQUEST_BYTES_MAX, REQUEST_CHUNKS_MAX } from './copy/fetcher.ts'
export { dropFetched, type SyncProgress, syncState } from './copy/sync.ts'
export { copyTree } from './disk/copy-tree.ts'
export { INTERFERENCE, isInterference, isStateError, StateError } from './disk/errors.ts'
export { describeLacks, FILE_SYSTEM_ADVICE, findLacks } from './disk/file-system.ts'
export { EXECUTABLE_MODE, FILE_MODE, OPEN_READ, syncPaths } from './disk/files.ts'
export { BLOCK_BYTES, DEFAULT_LIMITS, PATH_BYTES_MAX } from './disk/limits.ts'
export { LINKED_STATE } from './disk/places.ts'
export { diskFullError } from './disk-full.ts'
export {
  costOfCopy,
  listChangedBlocks,
  measureReplicas,
  Replica,
  removeReplicas,
  replicasDir,
  roomForReplicas,
  roomOfReader
} from './replica.ts'
export { hashState } from './scan/hash-state.ts'
export type { PinnedState } from './serve/pinned-state.ts'
export { explainNoRoom } from './snapshot/disk-space.ts'
export type { SnapshotWrite } from './snapshot/snapshot.ts'
export { listFiles, type StateCopy, type Verifier } from './snapshot/verifier.ts'
export { TreeWriter } from './snapshot/writer.ts'
export type { SharedState, StateStore } from './store.ts'
export { StoredUpload } from './stored-upload.ts'
export { type ChunkWant, isChunk, rootWant } from './tree/chunks.ts'
export { findLargestFile, measureTree } from './tree/measure.ts'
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
} from './tree/tree.ts'
export { listUndoRecords, stepBack, UndoLog } from './undo-log.ts'
