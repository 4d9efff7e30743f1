/**
 * Implements `hp-p2p ledger export`, `verify` and `import`, which move a range of ledgers between nodes as a file. The
 * file carries the certificates that prove its ledgers from the genesis, so its source need not be trusted.
 * ledger-frames.ts encodes and verifies them.
 */

import { genesisLedger, networkIdOf } from '../../base/codec/index.ts'
import type { Genesis, Hash, LedgerHeader } from '../../base/model/index.ts'
import { withOpen } from '../../base/util/files.ts'
import {
  type AcceptedRecoveries,
  describeRanges,
  inRuns,
  type KeptLedgers,
  type KeptRange,
  type LedgerStore,
  orNull,
  type SharedLedgers
} from '../../storage/ledger/index.ts'
import type { ExportRequest, ExportView } from '../admin-api/operations.ts'
import {
  ArchiveReader,
  type ArchiveSource,
  type ArchiveTarget,
  type ArchiveWriter,
  nameOf,
  VERSIONS,
  writeArchive
} from './archive.ts'
import { ArchiveError } from './errors.ts'
import { type Imported, type ImportOptions, importOlder } from './import-older.ts'
import { FrameQueue, LedgerFrames, type LedgerProgress, type ReadLedger, writeLedgerFrames } from './ledger-frames.ts'
import { exportFrameBytes, skipToLedgers, unpackFiles } from './unpack.ts'

/** Writes what a replay of these ledgers needs beside them. Returns notes on what is missing. */
export type Attach = (archive: ArchiveWriter, ledgers: KeptLedgers, range: KeptRange) => Promise<string[]>

export interface ExportOptions extends LedgerProgress, Pick<ExportRequest, 'from' | 'to'> {
  /** With it, the file also gets the ledger after `to`, which records that one's result. */
  attach?: Attach | undefined
  /** The file leaves this node's reserve free. */
  nodeDir?: string
}

/**
 * Writes ledgers and their proofs into a new file or a stream. The store may stay in use meanwhile.
 *
 * @throws ArchiveError 'exists', 'missing' or 'io'; LedgerStoreError 'damaged'
 */
export async function exportLedgers(
  store: SharedLedgers,
  target: ArchiveTarget,
  options: ExportOptions = {}
): Promise<ExportView> {
  using _pin = await store.pin()
  const range = await store.rangeOf(options.from ?? options.to ?? store.first())
  const { attach, nodeDir, to = range.tip().seq } = options
  const last = attach !== undefined && to < range.tip().seq ? to + 1 : to
  const first = options.from ?? Math.min(range.first(), to + 1)
  if (first < range.first() && store.older.awaited !== null)
    throw new ArchiveError('missing', `ledger ${first} is not here yet: the oldest one so far is ${range.first()}`)
  const ranges = [...store.earlier(), { first: store.first(), last: store.tip().seq }]
  const apart = ranges.filter((other) => other.first !== range.first() && other.first <= other.last)
  if (apart.length > 0 && last <= store.tip().seq && (first < range.first() || last > range.tip().seq))
    throw new ArchiveError('missing', `a file holds ledgers without a gap, and ${describeRanges(ranges)} are kept here`)
  const write = async (archive: ArchiveWriter) => {
    const notes = await attach?.(archive, range, { first, last })
    await writeLedgerFrames(archive, range, { first, last }, options)
    return notes
  }
  const version = attach === undefined ? VERSIONS.plain : VERSIONS.programs
  const { result: notes, ...written } = await writeArchive(target, 'ledgers', write, { nodeDir, version })
  const awaited = options.from === undefined && store.older.awaited !== null && { awaitedBefore: store.first() }
  return { ...written, first, last, ...awaited, ...(apart.length > 0 && { apart }), ...(notes && { notes }) }
}

export type ExportReport = ReturnType<LedgerFrames['report']>

export interface ReadOptions extends LedgerProgress {
  /** The recoveries that the operator has named. Default: none. */
  recoveries?: AcceptedRecoveries
  /** A new folder for the file's programs. */
  unpackInto?: string | undefined
}

/**
 * Verifies an export: the file's digest, and each ledger from the genesis on.
 *
 * @throws ArchiveError 'io', 'no-archive', 'newer-version', 'damaged' or 'not-proven'
 */
export async function verifyExport(source: ArchiveSource, options: ReadOptions = {}): Promise<ExportReport> {
  return await readExportedLedgers(source, options, () => {})
}

/** Like `verifyExport`, and hands each ledger to `take`. What it got counts only once the whole file has verified. */
export async function readExportedLedgers(
  source: ArchiveSource,
  options: ReadOptions,
  take: (read: ReadLedger, genesis: Genesis) => void
): Promise<ExportReport> {
  return await readExport(source, options, async (frames) => {
    for await (const _ of frames.start());
    for await (const read of frames.ledgers()) {
      options.signal?.throwIfAborted()
      take(read, frames.genesis)
      options.onProgress?.(read.ledger.header.seq, null, frames.share)
    }
    return frames.report()
  })
}

async function readExport<T>(
  source: ArchiveSource,
  { signal, recoveries, unpackInto }: ReadOptions,
  read: (frames: LedgerFrames) => Promise<T>
): Promise<T> {
  await using archive = await ArchiveReader.open(source, 'ledgers', signal)
  await using queue = new FrameQueue(archive.frames(exportFrameBytes))
  await (unpackInto === undefined ? skipToLedgers(queue) : unpackFiles(archive, queue, unpackInto))
  const result = await read(await LedgerFrames.open(archive, queue, recoveries))
  const left = await queue.peek()
  if (left !== null) throw archive.damaged(`a part of type ${left.type} is out of order`)
  await archive.checkRest()
  return result
}

export interface ImportReport extends Imported {
  networkId: Hash
  /** The last ledger of the store now. */
  tip: number
}

/**
 * Imports a file into an empty store, or into a store whose chain the file extends at either end. The whole file is
 * verified first, and each ledger again as it is written. A crash leaves a valid, shorter chain, which the next import
 * continues.
 *
 * @param source is read several times, so it must not be a stream
 * @throws ArchiveError as `verifyExport`, also 'other-network' and 'no-fit'
 */
export async function importLedgers(
  store: LedgerStore,
  source: ArchiveSource,
  options: ImportOptions & Pick<ReadOptions, 'unpackInto'> = {}
): Promise<ImportReport> {
  const path = nameOf(source)
  const reading = { signal: options.signal, recoveries: store.recoveries }
  await verifyExport(source, { ...reading, unpackInto: options.unpackInto })
  const report = await readExport(source, reading, (frames) => importFrames(store, frames, path, options))
  if (report.first >= store.first()) return report
  const older = await withOpen(ArchiveReader.open(source, 'ledgers', options.signal), (archive) =>
    importOlder(store, archive.frames(exportFrameBytes), path, options)
  )
  return { ...older, ...report, added: report.added + older.added, filled: report.filled + older.filled }
}

/**
 * Like `importLedgers`, but for the frames within a backup.
 *
 * @param isWanted the first ledger that it refuses ends the import. The rest is still verified.
 */
export async function importFrames(
  store: LedgerStore,
  frames: LedgerFrames,
  path: string,
  { onProgress, signal, isBehindGap }: LedgerProgress & { isBehindGap?: boolean },
  isWanted: (header: LedgerHeader) => boolean = () => true
): Promise<ImportReport> {
  await (isBehindGap ? skipGap : openChain)(store, frames, path)
  const before = store.tip().seq
  let added = 0
  let filled = 0
  let hasEnded = false
  for await (const run of inRuns(frames.ledgers())) {
    const fresh: ReadLedger[] = []
    for (const read of run) {
      if (signal?.aborted) break
      const { header, hash } = read.ledger
      hasEnded ||= !isWanted(header)
      if (header.seq <= before) {
        await checkSame(store, header.seq, hash, path)
        if (await fillOutputs(store, read)) filled += 1
      } else if (!hasEnded) {
        if (added === 0) await checkJoint(store, header.seq, header.prevHash, path)
        added += 1
        fresh.push(read)
      }
      onProgress?.(header.seq, null, frames.share)
    }
    await store.appendAll(fresh, { sync: true })
    signal?.throwIfAborted()
  }
  const last = frames.link.header.seq
  await store.sync()
  const networkId = networkIdOf(frames.genesis)
  return { networkId, first: frames.first, last, added, filled, tip: store.tip().seq }
}

/** The store may have a ledger without its outputs, also before a gap, where `checkSame` compares nothing. */
async function fillOutputs(store: LedgerStore, { ledger, outputsBefore }: ReadLedger): Promise<boolean> {
  if (outputsBefore === null) return false
  const { seq } = ledger.header
  const range = await store.rangeOf(seq)
  if (seq <= range.first() || (await orNull(range.getOutputs(seq - 1)))) return false
  if ((await orNull(range.link(seq)))?.hash !== ledger.hash) return false
  await store.putOutputs(seq - 1, outputsBefore)
  return true
}

/** Ensures that the store belongs to the file's network. An empty store starts where the file starts. */
async function openChain(store: LedgerStore, frames: LedgerFrames, path: string): Promise<void> {
  const { genesis, base } = frames
  const stored: Genesis | null = store.getGenesis()
  if (stored !== null && networkIdOf(stored) !== networkIdOf(genesis)) {
    const message = `${path} belongs to network ${networkIdOf(genesis)}, but the ledgers here belong to ${networkIdOf(stored)}: import it into another directory`
    throw new ArchiveError('other-network', message)
  }
  if (stored !== null && store.tip().seq > 0 && base !== null && frames.first - 1 > store.tip().seq) {
    const message = `${path} begins with ledger ${frames.first}, the ledgers here end with ${store.tip().seq}: those between are missing; import them first, or import into a directory without ledgers`
    throw new ArchiveError('no-fit', message)
  }
  if (base === null || (stored !== null && store.tip().seq > 0)) {
    for await (const _ of frames.start());
    if (stored === null) await store.putGenesis(genesis)
    if (base !== null) await checkSame(store, frames.link.header.seq, frames.link.hash, path)
    return
  }
  if (stored === null) await store.putGenesis(genesis)
  await store.startFrom({ milestones: frames.start(), base })
}

/** Makes the store's ledgers an earlier range, and goes on where the frames start. */
async function skipGap(store: LedgerStore, frames: LedgerFrames, path: string): Promise<void> {
  const { base } = frames
  if (base === null || frames.first <= store.tip().seq + 1)
    throw new ArchiveError('damaged', `${path} is damaged: its ranges of ledgers are out of order`)
  await store.skipTo({ milestones: await Array.fromAsync(frames.start()), base })
}

/** The store and the file must agree on the ledgers that both contain. */
async function checkSame(store: LedgerStore, seq: number, hash: Hash, path: string): Promise<void> {
  const link = seq === 0 ? genesisLedger(store.getGenesis() as Genesis) : await store.link(seq)
  if (link === null || link.hash === hash) return
  const message = `ledger ${seq} of ${path} has hash ${hash}, here it has ${link.hash}: the network has forked, which its validators must never allow; ask their operators before you use either chain`
  throw new ArchiveError('no-fit', message)
}

/** The first new ledger must follow the store's tip. */
async function checkJoint(store: LedgerStore, seq: number, prevHash: Hash, path: string): Promise<void> {
  const tip = store.tip()
  if (tip.seq + 1 === seq && tip.hash === prevHash) return
  throw new ArchiveError('no-fit', `ledger ${seq} of ${path} does not follow ledger ${tip.seq} here`)
}
