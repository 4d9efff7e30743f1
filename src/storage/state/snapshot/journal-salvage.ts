/**
 * Recovers the intact groups that follow damage in the state's write-ahead journal. A group is the list of operations
 * that turns one state root into the next, and ends with a mark that names that root.
 *
 * An ordinary read ends at the first bad frame, because that is what a torn write looks like. But the snapshot has
 * usually applied the damaged group long ago, and the later groups hold results that this node has signed. Frames can
 * be found again after the damage, since each checksum covers the salt and the frame's position.
 *
 * - A group is kept only if none of its operations can be missing, and only with all groups between it and the snapshot.
 * - Nothing here writes to the snapshot. The kept groups become a new journal, whose replay is checked by its root.
 * - A crash leaves the old journal or the new one.
 */
import fs from 'node:fs'
import path from 'node:path'
import type { Hash } from '../../../base/model/index.ts'
import { syncDir } from '../../../base/util/durable-file.ts'
import { readAtSync } from '../../../base/util/file-io.ts'
import type { SetAside } from '../../../base/util/set-aside.ts'
import { isUnreadable } from '../disk/errors.ts'
import { rootOf } from '../tree/tree.ts'
import { SnapshotJournal } from './journal.ts'
import {
  encodeHead,
  FRAME_BYTES_MAX,
  FRAME_HEAD_BYTES,
  HEADER_BYTES,
  type Mark,
  readFrames,
  SUM_BYTES,
  splitHeader,
  sumOfFrame
} from './journal-frames.ts'
import type { SnapshotFiles } from './snapshot-files.ts'

const PAGE_BYTES = 4096
const WINDOW_BYTES = 1024 * 1024
/** Every frame's head begins like this, after the two bytes of its length. */
const HEAD_START = Buffer.from('{"kind":"')
const HEAD_AT = FRAME_HEAD_BYTES + 2

interface Group {
  /** The place of its operations in the file. */
  start: number
  end: number
  base: Hash
  root: Hash
  isCommitted: boolean
  /** False if damage may have taken some of its operations. */
  isWhole: boolean
}

/** Opens the journal like `SnapshotJournal.open`, but first rewrites it if damage hides groups that `files` can use. */
export async function openSalvaged(file: string, files: SnapshotFiles, aside: SetAside) {
  const found = await SnapshotJournal.open(file)
  if (found === undefined ? !fs.existsSync(file) : !found.hasUnreadableRest) return found
  try {
    if (!(await salvage(file, found, files, aside))) return found
  } catch (error) {
    found?.close()
    throw error
  }
  found?.close()
  return await SnapshotJournal.open(file)
}

async function salvage(file: string, found: SnapshotJournal | undefined, files: SnapshotFiles, aside: SetAside) {
  const fd = fs.openSync(file, 'r')
  try {
    const damaged = new DamagedJournal(fd)
    const root = rootOf(files.tracked.node)
    const kept = chooseGroups(await damaged.readGroups(root), root, () => found?.hasLost(root) ?? false)
    const first = kept[0]
    const last = kept.at(-1)
    if (first === undefined || last === undefined || (found !== undefined && last.end < damaged.firstDamage))
      return false
    const draft = path.join(files.scratchDir, 'salvaged-journal')
    await damaged.copyGroups(kept, await SnapshotJournal.create(draft, first.base))
    // The groups that are left out could otherwise be needed again after a power cut.
    await files.sync(true)
    await aside.copy('state-journal', damaged.readAll(), 'the state journal is damaged, and its intact part is kept')
    fs.renameSync(draft, file)
    await syncDir(path.dirname(file))
    return true
  } finally {
    fs.closeSync(fd)
  }
}

/**
 * Returns the unbroken run of groups that continues from a snapshot with this root.
 *
 * @param isInLostMark whether an unreadable commit mark names the root
 */
function chooseGroups(groups: Group[], root: Hash, isInLostMark: () => boolean): Group[] {
  const next = Math.max(
    groups.findLastIndex((group) => group.base === root),
    groups.findLastIndex((group) => group.root === root && group.isCommitted) + 1 || -1
  )
  if (next >= 0) {
    const broken = groups.findIndex((group, index) => index >= next && !group.isWhole)
    return groups.slice(next, broken < 0 ? undefined : broken)
  }
  // A crash has left the files between two roots. The groups before the damage would undo what the damaged one wrote.
  const untorn = groups.slice(0, groups.findLastIndex((group) => group.isWhole) + 1)
  const rest = untorn.slice(untorn.findLastIndex((group) => !group.isWhole) + 1)
  return rest[0]?.isCommitted && !isInLostMark() ? rest : []
}

class DamagedJournal {
  /** The position of the first bad frame, once `readGroups` has run. */
  firstDamage = Infinity
  readonly #fd: number
  readonly #size: number
  /** The header is not verified. With a wrong salt no frame is found, and a wrong root matches no snapshot. */
  readonly #header: { salt: Buffer; root: Hash }

  constructor(fd: number) {
    this.#fd = fd
    this.#size = fs.fstatSync(fd).size
    this.#header = splitHeader(this.#read(0, HEADER_BYTES))
  }

  /** Lists the groups whose marks can be read or inferred. */
  async readGroups(snapshotRoot: Hash): Promise<Group[]> {
    const groups: Group[] = []
    let open = { start: HEADER_BYTES, base: this.#header.root, isWhole: true }
    const addMark = (mark: Mark, start: number, end: number): void => {
      const last = groups.at(-1)
      const isCommitted = mark.kind === 'commit'
      if (isCommitted && last?.isCommitted === false && open.start === start) last.isCommitted = true
      else groups.push({ ...open, ...(!isCommitted && { base: mark.base }), end: start, root: mark.root, isCommitted })
      open = { start: end, base: mark.root, isWhole: true }
    }
    for (let at = HEADER_BYTES; at < this.#size;) {
      for await (const { entries, end } of this.#frames(at)) {
        const [entry] = entries
        if (entry?.kind === 'commit' || entry?.kind === 'result') addMark(entry, at, end)
        at = end
      }
      if (at >= this.#size) break
      this.firstDamage = Math.min(this.firstDamage, at)
      const next = await this.#findFrame(at + 1)
      if (next === undefined) break
      // The damaged frame may have been a mark, whose content can be inferred from its neighbours.
      const marks: Mark[] = [open.base, snapshotRoot].map((root) => ({ kind: 'commit', root }))
      if (next.commits !== undefined) marks.push({ kind: 'result', base: open.base, root: next.commits })
      const isAfterResult = groups.at(-1)?.isCommitted === false && open.start === at
      const mark = marks.find((each, index) => this.#wasMark(each, at, next.at, isAfterResult && index === 0))
      if (mark === undefined) open.isWhole = false
      else addMark(mark, at, next.at)
      at = next.at
    }
    return groups
  }

  /** Writes the groups into an empty journal, and closes it. Committed groups become one, which takes a single sync. */
  async copyGroups(groups: Group[], into: SnapshotJournal): Promise<void> {
    try {
      for (const [index, group] of groups.entries()) {
        for await (const { entries, end } of this.#frames(group.start)) {
          if (end > group.end) break
          await into.append(...entries)
        }
        if (!group.isCommitted) await into.preserve(group.base, group.root)
        else if (groups[index + 1]?.isCommitted !== true) await into.commit(group.root)
      }
    } finally {
      into.close()
    }
  }

  *readAll(): Generator<Buffer> {
    for (let at = 0; at < this.#size; at += WINDOW_BYTES) yield this.#read(at, Math.min(WINDOW_BYTES, this.#size - at))
  }

  /**
   * True if the bad bytes from `start` to `end` were this mark. Its payload or its checksum must be left.
   *
   * @param isDue no other frame can stand here, so the length is proof enough
   */
  #wasMark(mark: Mark, start: number, end: number, isDue: boolean): boolean {
    const buffer = Buffer.alloc(FRAME_BYTES_MAX)
    const payload = buffer.subarray(0, encodeHead(mark, buffer, 0))
    if (end - start !== FRAME_HEAD_BYTES + payload.length) return false
    const frame = this.#read(start, end - start)
    const sum = frame.subarray(FRAME_HEAD_BYTES - SUM_BYTES, FRAME_HEAD_BYTES)
    return (
      isDue ||
      payload.equals(frame.subarray(FRAME_HEAD_BYTES)) ||
      sum.equals(sumOfFrame(this.#header.salt, start, payload))
    )
  }

  /** Finds the next intact frame, and the root that it commits, if any. */
  async #findFrame(from: number): Promise<{ at: number; commits: Hash | undefined } | undefined> {
    for (let start = from + HEAD_AT; start < this.#size; start += WINDOW_BYTES) {
      const window = this.#read(start, Math.min(WINDOW_BYTES + HEAD_START.length, this.#size - start))
      for (let i = window.indexOf(HEAD_START); i >= 0; i = window.indexOf(HEAD_START, i + 1)) {
        const at = start + i - HEAD_AT
        for await (const { entries } of this.#frames(at)) {
          return { at, commits: entries[0]?.kind === 'commit' ? entries[0].root : undefined }
        }
      }
    }
    return undefined
  }

  #frames(start: number) {
    return readFrames(this.#fd, this.#header.salt, start, { readAt: readAroundErrors })
  }

  #read(at: number, length: number): Buffer {
    const bytes = Buffer.alloc(length)
    readAroundErrors(this.#fd, bytes, at)
    return bytes
  }
}

/** Like `readAtSync`, but gives zeros for each page that the disk cannot read. */
function readAroundErrors(fd: number, buffer: Uint8Array, at: number): number {
  try {
    return readAtSync(fd, buffer, at)
  } catch (error) {
    if (!isUnreadable(error)) throw error
  }
  const firstBytes = PAGE_BYTES - (at % PAGE_BYTES)
  if (buffer.length <= firstBytes) return buffer.fill(0).length
  let done = readAroundErrors(fd, buffer.subarray(0, firstBytes), at)
  for (let next = firstBytes; next === done && next < buffer.length; next += PAGE_BYTES) {
    done += readAroundErrors(fd, buffer.subarray(next, next + PAGE_BYTES), at + next)
  }
  return done
}
