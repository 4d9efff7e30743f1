/**
 * Spares a scan from rehashing a large file, such as a database, of which a ledger changed a few pages. A resident
 * program can ask the node to make its writes, so the node knows the changed ranges.
 *
 * The ranges are used only if nobody else can have written: the stat data before the writes equal those of the last
 * scan, and the stat data after them equal the current ones. protocols/storage.md has the full argument.
 */

import fs, { type BigIntStats } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { Part, WrittenFile } from '../../../base/system/file-writes.ts'
import type { TreeNode } from '../tree/tree.ts'
import type { PageHashes } from './page-hashes.ts'
import { hasSameStat, isTrusted, type TrackedFile } from './tracked.ts'

/** Timestamps come from a clock that ticks at least every 10 ms. */
const TICK_MS_MAX = 12

/** The file differs from `base` only in its size and these parts, which are written in turn. */
export interface KnownChange {
  base: TreeNode
  parts: readonly Part[]
}

/** See `noteRestored`. */
const restored = new WeakSet<TrackedFile>()

/**
 * Lets the node's next writes build on files that it has just patched itself, in a rollback. Their ctimes are too
 * recent to be relied on otherwise, so this waits until any further change would get a later one.
 */
export async function noteRestored(files: readonly TrackedFile[], scratchDir: string): Promise<void> {
  const nowNs = await awaitTimeAfter(files, scratchDir)
  for (const file of files) if (file.ctimeNs < nowNs) restored.add(file)
}

/** What one scan knows about the files that were written just before it. */
export class OwnWrites {
  /** The files that the scan has found mostly unchanged, in however many blocks their changes lie. */
  readonly mostlyUnchanged = new Map<string, KnownChange>()
  readonly pageHashes: PageHashes | undefined
  readonly #files: ReadonlyMap<string, WrittenFile>
  /** Any change from now on gets at least this ctime. */
  readonly #nowNs: bigint

  private constructor(files: readonly WrittenFile[], nowNs: bigint, pageHashes: PageHashes | undefined) {
    this.pageHashes = pageHashes
    this.#files = new Map(files.map((file) => [file.name, file]))
    this.#nowNs = nowNs
  }

  /** @param scratchDir a directory of the node on the files' file system */
  static async of(files: readonly WrittenFile[], scratchDir: string, pageHashes?: PageHashes): Promise<OwnWrites> {
    const written = files.map(({ after }) => after)
    return new OwnWrites(files, await awaitTimeAfter(written, scratchDir), pageHashes)
  }

  /** Returns what has been written to the file since `last`, in order, or undefined if somebody else may have changed it. */
  partsOf(path: string, stat: BigIntStats, last: TrackedFile | undefined): Part[] | undefined {
    // A file that has changed while it was read is asked for again, and the first answer no longer holds.
    this.mostlyUnchanged.delete(path)
    const file = this.#files.get(path)
    if (file === undefined || last === undefined || !(isTrusted(last) || restored.has(last))) return undefined
    if (!(hasSameStat(last, file.before) && isSameStat(file.after, stat))) return undefined
    const parts = mergeOverlaps(file.parts)
    const bytes = parts.reduce((sum, part) => sum + part.bytes.length, 0)
    if (file.changes !== undefined && 2 * bytes < stat.size && stat.size < 2n * file.before.size)
      this.mostlyUnchanged.set(path, { base: last.node, parts: file.changes })
    return parts
  }

  /** True if every later change of the file will show in its ctime, however soon it comes. */
  isSettled(path: string, stat: BigIntStats): boolean {
    return this.#files.has(path) && stat.ctimeNs < this.#nowNs
  }
}

/**
 * Sorts the parts, and replaces those that overlap by what writing them in turn leaves. The libraries stamp a database's
 * header after its pages, so that happens whenever the database grows.
 */
function mergeOverlaps(parts: readonly Part[]): Part[] {
  const turns = parts.map((_, turn) => turn).sort((a, b) => parts[a]!.offset - parts[b]!.offset)
  const endOf = ({ offset, bytes }: Part): number => offset + bytes.length
  const merged: Part[] = []
  for (let from = 0, to = 1; from < turns.length; from = to++) {
    const first = parts[turns[from]!]!
    let end = endOf(first)
    while (to < turns.length && parts[turns[to]!]!.offset < end) end = Math.max(end, endOf(parts[turns[to++]!]!))
    if (to === from + 1) {
      merged.push(first)
      continue
    }
    const bytes = Buffer.alloc(end - first.offset)
    for (const turn of turns.slice(from, to).sort((a, b) => a - b)) {
      bytes.set(parts[turn]!.bytes, parts[turn]!.offset - first.offset)
    }
    merged.push({ offset: first.offset, bytes })
  }
  return merged
}

function isSameStat(a: BigIntStats, b: BigIntStats): boolean {
  return a.ino === b.ino && a.size === b.size && a.mtimeNs === b.mtimeNs && a.ctimeNs === b.ctimeNs
}

/** Waits briefly for the file system's clock to pass the files' ctimes, and returns its time. */
async function awaitTimeAfter(files: readonly { ctimeNs: bigint }[], dir: string): Promise<bigint> {
  let timeNs = 0n
  for (const { ctimeNs } of files) if (ctimeNs > timeNs) timeNs = ctimeNs
  const readClock = (): bigint => {
    fs.utimesSync(dir, new Date(), new Date())
    return fs.lstatSync(dir, { bigint: true }).ctimeNs
  }
  // Since Linux 6.13, an entry whose times were read gets an exact time at its next change, so nobody waits.
  fs.lstatSync(dir)
  let nowNs = readClock()
  for (let waitedMs = 0; nowNs <= timeNs && waitedMs < TICK_MS_MAX; waitedMs++) {
    await delay(1)
    nowNs = readClock()
  }
  return nowNs
}
