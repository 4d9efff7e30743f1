/**
 * Export, import and backup for a node that is stopped. The commands call these wrappers, which lock the contract
 * directory and open its stores.
 */

import { type FileHandle, open, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { addAbortSignal, Readable } from 'node:stream'
import { commandLog } from '../../base/logs/command-log.ts'
import { hasLedgers } from '../../base/system/directory-owner.ts'
import { removeAll, withOpen } from '../../base/util/files.ts'
import { contractPaths, loadConfig } from '../../config/index.ts'
import { withStateStore, withStoppedLedgers } from '../../engine/replication/stopped.ts'
import { saveStoppedPeers } from '../../network/peers/saved-peers.ts'
import type { LedgerStore } from '../../storage/ledger/index.ts'
import type { BackupResult } from '../admin-api/index.ts'
import type { ExportView } from '../admin-api/operations.ts'
import { ArchiveReader, type ArchiveSource, type ArchiveTarget, isBackupFile, nameOf } from './archive.ts'
import { type BackupOrder, backUp } from './back-up.ts'
import { ArchiveError, toArchiveError } from './errors.ts'
import { importOlder } from './import-older.ts'
import { type ExportOptions, exportLedgers, type ImportReport, importLedgers } from './ledger-file.ts'
import { FrameQueue, type LedgerProgress } from './ledger-frames.ts'
import { backupFrameBytes, takeManifest } from './restore.ts'

/**
 * `exportLedgers` for a node directory whose node does not run.
 *
 * @throws DirectoryError when it runs; ArchiveError; LedgerStoreError
 */
export async function exportDirectory(
  dir: string,
  target: ArchiveTarget,
  options: ExportOptions = {}
): Promise<ExportView> {
  return await withChain(dir, (store) => exportLedgers(store, target, { ...options, nodeDir: dir }))
}

interface DirectoryImport extends LedgerProgress {
  identities?: string[]
  /** Takes the programs of an export from the folder `unpacked`, once its ledgers are in the store. */
  importPrograms?: (dir: string, unpacked: string, ledgers: LedgerStore) => Promise<void>
}

/**
 * `importLedgers` for a node directory whose node does not run. A backup gives only older ledgers and missing outputs.
 *
 * @throws DirectoryError when it runs; ArchiveError; LedgerStoreError
 */
export async function importDirectory(
  dir: string,
  given: ArchiveSource,
  { identities, importPrograms, ...options }: DirectoryImport = {}
): Promise<ImportReport> {
  // An invalid hp.cfg must not prevent an import. The node prunes any surplus once it runs.
  const history = (await loadConfig(dir, { checkFiles: false, needsKey: false }).catch(() => null))?.history
  const path = nameOf(given)
  const hadLedgers = await hasLedgers(dir)
  const take = async (store: LedgerStore, source: SavedSource) => {
    const takesBackup = hadLedgers && (await isBackupFile(typeof source === 'string' ? source : source.content))
    if (!takesBackup || store.getGenesis() === null || store.tip().seq === 0) {
      const unpackInto = join(contractPaths(dir).hist, 'import-programs.tmp')
      // A killed import may have left it.
      await removeAll(unpackInto)
      try {
        const report = await importLedgers(store, source, { ...options, history, unpackInto })
        await importPrograms?.(dir, unpackInto, store)
        return report
      } finally {
        await removeAll(unpackInto)
      }
    }
    const { backupId } = store.older.pending
    const older = await withOpen(ArchiveReader.open(source, 'backup', options.signal, identities), async (archive) => {
      const frames = archive.frames(backupFrameBytes)
      const { id } = await takeManifest(archive, new FrameQueue(frames))
      const isRestored = backupId !== undefined && id === backupId
      const imported = await importOlder(store, frames, path, { ...options, history })
      // The outputs that the restored backup lacks were missing before. Any other backup may lack more.
      if (isRestored && imported.first <= store.first()) await store.older.noteOutputs(false)
      return imported
    })
    const { networkId, seq } = store.tipLink().header
    return { networkId, ...older, tip: seq }
  }
  return await withStoppedLedgers(dir, (store) => withSaved(dir, given, options.signal, (saved) => take(store, saved)))
}

type SavedSource = string | { name: string; content: FileHandle }

/**
 * An import changes the store as it goes, so it must first verify all of a stream. The copy lies on the store's disk,
 * and has no name, so that a kill leaves no key behind.
 */
async function withSaved<T>(
  dir: string,
  source: ArchiveSource,
  signal: AbortSignal | undefined,
  use: (saved: SavedSource) => Promise<T>
): Promise<T> {
  if (typeof source === 'string') return await use(source)
  const { name, content } = source
  if (!(content instanceof Readable)) return await use({ name, content })
  const path = join(contractPaths(dir).hist, 'import.tmp')
  return await withOpen(open(path, 'w+', 0o600), async (file) => {
    await rm(path)
    await writeFile(file, signal ? addAbortSignal(signal, content) : content).catch((error: unknown) => {
      throw signal?.reason ?? toArchiveError(error, `${name} cannot be saved in ${dir}`)
    })
    return await use({ name, content: file })
  })
}

/**
 * `backUp` for a node directory whose node does not run.
 *
 * @throws DirectoryError when it runs; ArchiveError; LedgerStoreError; StateError
 */
export async function backupDirectory(
  dir: string,
  target: ArchiveTarget,
  options: BackupOrder = {}
): Promise<BackupResult> {
  return await withChain(dir, (ledgers) =>
    withStateStore(dir, async (state) => {
      // A crash can lose the last commit of the state, so recover it first. A restored node would otherwise execute
      // that ledger again, perhaps with another result.
      const agreed = (await ledgers.header(ledgers.tip().seq))?.result.stateRoot
      if (agreed !== undefined && agreed === state.preservedRoot) await state.recover(agreed)
      const validators = (await ledgers.configAt(ledgers.tip().seq + 1))?.unl ?? []
      const savePeers = () => saveStoppedPeers(contractPaths(dir).hist, validators, commandLog())
      return await backUp({ dir, ledgers, state, savePeers }, target, options)
    })
  )
}

/** Like `withStoppedLedgers`, but refuses a node that has no ledgers yet. */
async function withChain<T>(dir: string, use: (store: LedgerStore) => Promise<T>): Promise<T> {
  if (!(await hasLedgers(dir)))
    throw new ArchiveError('missing', `${dir} has no ledgers yet: \`hp-p2p run\` creates them`)
  return await withStoppedLedgers(dir, async (store) => {
    if (store.getGenesis() === null) throw new ArchiveError('missing', `${dir} has no ledgers yet`)
    return await use(store)
  })
}
