/**
 * Imports the ledgers of an export or a backup that are older than the store's first one, and missing outputs.
 *
 * A file ascends and may be encrypted, but the store grows downwards. So an import has two phases:
 * 1. Stacking reads the whole file, and pushes the runs that the store lacks onto a stack on the store's own disk.
 *    It also adds the missing outputs of ledgers that the store has.
 * 2. Prepending pops them, newest first. It stops early at a gap, or where `history` ends.
 *
 * Invariant: the file is not trusted. The store verifies each run as it does a peer's, and outputs must match the root
 * that the next ledger has agreed.
 */

import { dirname, join } from 'node:path'
import { CodecError, decodeOutputList, outputsRootOf } from '../../base/codec/index.ts'
import type { History } from '../../base/model/history.ts'
import { requireSpare } from '../../base/system/disk-reserve.ts'
import {
  covers,
  describeRanges,
  type KeptRange,
  type LedgerStore,
  outputsAgreedBy,
  proveRun,
  subtractRanges
} from '../../storage/ledger/index.ts'
import type { Frame } from './archive.ts'
import { ArchiveError } from './errors.ts'
import type { LedgerProgress } from './ledger-frames.ts'
import { NO_BYTES, type NumberedRun, readRuns } from './ledger-runs.ts'
import { RunStack } from './run-stack.ts'

export interface ImportOptions extends LedgerProgress {
  /** Older ledgers than this covers are left out. Default 'full'. */
  history?: History | undefined
}

/** The range is that of the file. */
export interface Imported extends KeptRange {
  /** Ledgers that were not here before. */
  added: number
  /** Ledgers that were here, and whose missing or damaged outputs came from the file. */
  filled: number
  /** Says which older ledgers of the file were left out, and why. */
  note?: string
}

/** A file without ledgers has the range 0 to 0. @throws ArchiveError 'not-proven'; ReserveError; LedgerStoreError */
export async function importOlder(
  store: LedgerStore,
  frames: AsyncIterable<Frame>,
  path: string,
  options: ImportOptions
): Promise<Imported> {
  const result = { first: 0, last: 0, added: 0, filled: 0 }
  await RunStack.during(join(dirname(store.path), 'import.tmp'), async (stack) => {
    await stackRuns(store, frames, stack, result)
    await prependRuns(store, stack, result, options)
  }).catch((error: unknown) => {
    if (!(error instanceof CodecError)) throw error
    throw new ArchiveError('not-proven', `the ledgers of ${path} do not lead to those here: ${error.message}`)
  })
  const note = await explainLeftOut(store, result, options)
  return note === null ? result : { ...result, note }
}

async function stackRuns(
  store: LedgerStore,
  frames: AsyncIterable<Frame>,
  stack: RunStack,
  result: Imported
): Promise<void> {
  for await (const run of readRuns(frames, store.tipLink().header.networkId)) {
    result.first ||= run.first
    result.last = run.last
    result.filled += await fillHoles(store, run)
    if (run.first < store.first())
      await stack.push(run, (bytes) => requireRoom(store, bytes, 'import a shorter export'))
  }
}

async function prependRuns(
  store: LedgerStore,
  stack: RunStack,
  result: Imported,
  { history = 'full', onProgress, signal }: ImportOptions
): Promise<void> {
  const total = stack.length
  for await (const run of stack.drain()) {
    // A run can span an earlier range, and then goes in as two parts.
    while (run.first < store.first()) {
      signal?.throwIfAborted()
      requireRoom(store, run.bytes, 'lower `history` in hp.cfg')
      const leavesGap = run.last < store.first() - 1
      if (leavesGap) return
      const proven = await proveRun(store, run, history)
      if (proven === null) return
      // This fails after an abort, or if the store's first ledger has moved. The loop's next turn sees either.
      if (await store.prepend(proven, signal)) result.added += proven.ledgers.length
    }
    // Outputs that could not be proven before may be now, such as those of the last ledger before a closed gap.
    result.filled += await fillHoles(store, run)
    onProgress?.(run.first, null, (total - stack.length) / total)
  }
}

function requireRoom(store: LedgerStore, bytes: number, otherwise: string): void {
  const hist = dirname(store.path)
  requireSpare(hist, bytes, { what: 'the older history', otherwise, nodeDir: dirname(hist) })
}

/** Returns the number of kept ledgers whose missing outputs the run has supplied. */
async function fillHoles(store: LedgerStore, { first, ledgers }: NumberedRun): Promise<number> {
  let filled = 0
  for (const range of store.settledRanges(first, first + ledgers.length - 1)) {
    for (const hole of await store.activity.findHoles(range)) {
      for (let seq = hole.first; seq <= hole.last; seq++) {
        const outputs = decodeOutputList(ledgers[seq - first]?.outputs ?? NO_BYTES)
        const next = await (await store.rangeOf(seq)).header(seq + 1)
        if (next === null || outputsAgreedBy(next) !== outputsRootOf(outputs)) continue
        await store.putOutputs(seq, outputs)
        filled++
      }
    }
  }
  if (filled > 0) await store.sync()
  return filled
}

async function explainLeftOut(
  store: LedgerStore,
  file: KeptRange,
  { history = 'full' }: ImportOptions
): Promise<string | null> {
  const leftOut = subtractRanges([{ first: file.first, last: Math.min(file.last, store.first() - 1) }], store.earlier())
  if (file.last === 0 || leftOut.length === 0) return null
  const base = await store.header(store.first() - 1)
  const why =
    base !== null && !covers(history, store.tipLink().header, base)
      ? '`history` in hp.cfg does not cover them'
      : `the ledgers here begin with ${store.first()}, so first import a file that leads up to that one`
  return `ledgers ${describeRanges(leftOut)} are not imported: ${why}`
}
