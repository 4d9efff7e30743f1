/**
 * Gives a command the agreed state of a backup or of a stopped node, to read. Neither way starts a node or copies its
 * key, so both are safe beside the running original.
 */

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { hasLedgers } from '../../base/system/directory-owner.ts'
import { requireSpare, temporaryUse } from '../../base/system/disk-reserve.ts'
import { withStateStore, withStoppedLedgers } from '../../engine/replication/stopped.ts'
import { hashState } from '../../storage/state/index.ts'
import { ArchiveReader, type ArchiveSource } from './archive.ts'
import { BACKUP_FRAMES, EntryWriter, readEntry } from './entries.ts'
import { ArchiveError } from './errors.ts'
import { FrameQueue } from './ledger-frames.ts'
import { backupFrameBytes, takeManifest } from './restore.ts'

export interface StoredState {
  /** The folder that holds the state's files. It must not be written to. */
  stateDir: string
  /** The state is the result of this ledger. */
  seq: number
  /** The node has executed a later ledger that changed the state, and has not seen that result agreed. */
  hasLaterResult: boolean
}

/**
 * Writes only the state of a backup into `folder`, and compares it with the root that the backup names. The ledgers may
 * be those of years, and are not verified.
 *
 * @throws ArchiveError; ReserveError
 */
export async function extractState(
  source: ArchiveSource,
  folder: string,
  signal?: AbortSignal,
  identities?: string[]
): Promise<StoredState> {
  await using archive = await ArchiveReader.open(source, 'backup', signal, identities)
  await using frames = new FrameQueue(archive.frames(backupFrameBytes))
  const { seq, stateRoot } = await takeManifest(archive, frames)
  if (!Number.isSafeInteger(seq)) throw archive.damaged('its description is invalid')
  const stateDir = join(folder, 'state')
  await mkdir(stateDir, { recursive: true })
  const writer = new EntryWriter(folder, archive, frames)
  for await (const payload of frames.takeAll(BACKUP_FRAMES.entry)) {
    signal?.throwIfAborted()
    const entry = readEntry(archive, payload)
    if (entry.path.startsWith('state/')) {
      requireSpare(folder, entry.kind === 'file' ? entry.bytes : 0, temporaryUse("the backup's state"))
      await writer.write(entry)
    } else while ((await frames.take(BACKUP_FRAMES.piece)) !== null) signal?.throwIfAborted()
  }
  await archive.checkRest()
  const { root } = await hashState(stateDir)
  if (root !== stateRoot) throw archive.damaged(`its state has root ${root}, and not the one that it names`)
  return { stateDir, seq: Math.max(0, (seq as number) - 1), hasLaterResult: false }
}

/**
 * Lends the snapshot of a stopped node, and keeps the node from starting meanwhile. Its `state/` would not do, because
 * it may hold an execution that was never agreed, or half of one.
 *
 * @throws DirectoryError if the node runs; ArchiveError if it has no agreed state
 */
export async function withStoppedState<T>(dir: string, read: (state: StoredState) => Promise<T>): Promise<T> {
  const missing = (why: string) => new ArchiveError('missing', `${dir} has no agreed state: ${why}`)
  if (!(await hasLedgers(dir))) throw missing('its node has never run')
  return await withStoppedLedgers(dir, (ledgers) =>
    withStateStore(dir, async (state) => {
      let seq = ledgers.tip().seq
      let agreed = (await ledgers.header(seq))?.result.stateRoot
      // A crash can lose the last commit.
      if (agreed !== undefined && agreed === state.preservedRoot) await state.recover(agreed)
      while (agreed !== undefined && agreed !== state.committedRoot)
        agreed = seq === 0 ? undefined : (await ledgers.header(--seq))?.result.stateRoot
      if (agreed === undefined) throw missing('no ledger that it keeps names its state, so query a backup')
      await state.writeBack()
      if (!state.isIntact) throw missing('its copy is damaged, so query a backup')
      const hasLaterResult = (state.preservedRoot ?? agreed) !== agreed
      return await read({ stateDir: state.snapshotDir, seq: Math.max(0, seq - 1), hasLaterResult })
    })
  )
}
