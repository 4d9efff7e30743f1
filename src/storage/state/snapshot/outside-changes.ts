/**
 * Keeps and reports what somebody other than the contract has done to the state directory. A person may have put a file
 * there on purpose, so it is moved to hist/set-aside. A script may do so without end, so the oldest entries there go once
 * they exceed their bounds. state-directory.ts finds the changes and undoes them.
 */

import fs from 'node:fs'
import path from 'node:path'
import type { Logger } from 'pino'
import * as v from 'valibot'
import { measureSizedDisk } from '../../../base/system/disk-room.ts'
import { replaceFile } from '../../../base/util/durable-file.ts'
import { formatCount } from '../../../base/util/format.ts'
import { type Bounds, BYTES_MAX, SetAside } from '../../../base/util/set-aside.ts'
import { errorCodeOf, messageOf, orElse } from '../../../base/util/thrown.ts'
import { isDenied, isNotAFile, StateError } from '../disk/errors.ts'
import type { ForeignEntry } from '../scan/scanner.ts'
import type { Change } from '../tree/changes.ts'

/** A nightly cleanup keeps the report up, and a single accident does not. */
const REPORTED_MS = 25 * 3600 * 1000
const NAME_LENGTH_MAX = 200
/** A long cleanup takes several checks. Those that follow each other within this time make one report. */
const ONE_REPORT_MS = 2000
const FOLDERS_NAMED = 4
/**
 * An added file may be the only copy, and an import that takes minutes makes an entry at each check. So these bounds are as
 * wide as the disk can bear.
 */
const ADDED = { entries: 1000, shareOfDisk: 0.1 }

const OutsideChange = v.object({
  atMs: v.number(),
  /** Such as `"state/a" and 2 others were deleted`. */
  what: v.string(),
  /** The last entries of hist/set-aside that hold what was added or edited. */
  keptIn: v.array(v.string())
})
export type OutsideChange = v.InferOutput<typeof OutsideChange>

/** For each kind of change, how many entries it has hit, and the first of them. */
type Tally = Partial<Record<'added' | 'edited' | 'deleted', { count: number; first: string }>>

export class OutsideChanges {
  readonly #stateDir: string
  /** The last report outlasts the process, because a command or a node that is soon restarted may have made it. */
  readonly #file: string
  readonly #aside: SetAside
  readonly #log: Logger
  #last: OutsideChange | null
  #tally: Tally | null = null
  #hasRemadeFolder = false

  constructor(stateDir: string, metaDir: string, log: Logger) {
    this.#stateDir = stateDir
    this.#file = path.join(metaDir, 'outside-change')
    this.#aside = new SetAside(metaDir, log)
    this.#log = log
    this.#last = readReport(this.#file)
  }

  /** The last change, if it is recent. */
  get recent(): OutsideChange | null {
    return this.#last !== null && Date.now() - this.#last.atMs < REPORTED_MS ? this.#last : null
  }

  /** The report names a file, which a limited history must forget too. */
  eraseExpired(): void {
    if (this.#last !== null && this.recent === null) fs.rmSync(this.#file, { force: true })
  }

  /**
   * Moves the foreign entries out of the state directory.
   *
   * @param lacking the changes that bring the directory back, once those are gone
   * @returns true if a folder of the state was made anew for that, so that the last scan is outdated
   */
  async evict(foreign: readonly ForeignEntry[], lacking: readonly Change[]): Promise<boolean> {
    this.#hasRemadeFolder = false
    const added = foreign.filter(({ isAdded }) => isAdded)
    const edited = foreign.filter(({ isAdded }) => !isAdded)
    const goesOn = this.#tally !== null && Date.now() - (this.#last?.atMs ?? 0) < ONE_REPORT_MS
    const tally: Tally = goesOn ? { ...this.#tally } : {}
    const keptIn = goesOn ? [...(this.#last?.keptIn ?? [])] : []
    if (added.length > 0) keptIn.push(await this.#moveAside('state-added', added))
    if (edited.length > 0) keptIn.push(await this.#moveAside('state-edited', edited))
    const count = (verb: keyof Tally, file: string): void => {
      // A script may write one file again and again.
      if (tally[verb]?.first === file) return
      tally[verb] = { count: (tally[verb]?.count ?? 0) + 1, first: tally[verb]?.first ?? file }
    }
    for (const { rel } of added) count('added', rel)
    for (const { rel } of edited) count('edited', rel)
    const replaced = new Set(edited.map(({ rel }) => rel))
    for (const change of lacking) {
      if (isAtOrBelow(change.path, replaced)) continue
      // A file that is still there has only got or lost its executable bit.
      const isThere = change.kind === 'file' && change.base !== undefined
      count(isThere ? 'edited' : 'deleted', change.path)
    }
    this.#tally = tally
    const stillKept = keptIn.filter((entry) => this.#aside.has(entry))
    this.#last = { atMs: Date.now(), what: describe(tally), keptIn: stillKept.slice(-FOLDERS_NAMED) }
    this.#log.warn(`state/ was changed by something other than the contract, which the node undoes: ${this.#last.what}`)
    await replaceFile(this.#file, JSON.stringify(this.#last), { durable: false }).catch((error: unknown) =>
      this.#log.warn(`a restart will forget that change: ${messageOf(error)}`)
    )
    return this.#hasRemadeFolder
  }

  async #moveAside(kind: 'state-added' | 'state-edited', foreign: readonly ForeignEntry[]): Promise<string> {
    const why = `files were ${kind === 'state-added' ? 'added to' : 'edited in'} state/ from outside`
    const fill = async (folder: string) => {
      for (const entry of foreign) await this.#move(entry, folder)
    }
    const bounds = kind === 'state-added' ? this.#boundsOfAdded() : undefined
    return path.basename(await this.#aside.gather(kind, why, fill, bounds))
  }

  #boundsOfAdded(): Bounds {
    const disk = measureSizedDisk(path.dirname(this.#file))
    // A disk may have less room than that share.
    const bytes = disk === null ? BYTES_MAX : Math.min(disk.totalBytes * ADDED.shareOfDisk, disk.freeBytes)
    return { entries: ADDED.entries, bytes }
  }

  async #move({ file, rel }: ForeignEntry, folder: string): Promise<void> {
    // A name need not be UTF-8.
    const inside = rel === '' ? Buffer.from('/state') : Buffer.from(file).subarray(Buffer.byteLength(this.#stateDir))
    const kept = Buffer.concat([Buffer.from(folder), inside])
    await fs.promises.mkdir(path.join(folder, path.dirname(rel)), { recursive: true })
    try {
      await move(file, typeof file === 'string' ? kept.toString() : kept).catch((error: unknown) => {
        if (!isDenied(error) || rel === '') throw error
        this.#hasRemadeFolder = true
        return moveWithParent(path.dirname(file.toString()), kept)
      })
    } catch (error) {
      this.#refuse(rel, error)
    }
  }

  /** Throws, unless whoever has made the entry has removed it again. */
  #refuse(rel: string, error: unknown): void {
    if (isNotAFile(error)) return
    if (!['EACCES', 'EPERM', 'EBUSY', 'EXDEV'].includes(errorCodeOf(error) ?? '')) throw error
    const message = `${JSON.stringify(path.join(this.#stateDir, rel))} was not made by the contract, and the node cannot move it away (${errorCodeOf(error)}): move it out of the state as root, and start the node again`
    throw new StateError('io', message, { path: rel, cause: error })
  }
}

/** A folder gets another parent only if it is writable itself. */
async function move(from: string | Buffer, to: string | Buffer): Promise<void> {
  const stat = fs.lstatSync(from)
  if (stat.isDirectory() && (stat.mode & 0o700) !== 0o700) fs.chmodSync(from, stat.mode | 0o700)
  await fs.promises.rename(from, to)
}

/**
 * Gets other users' folders out of the state by moving their parent, and giving all its other entries to a new one. After a crash
 * midway, those count as deleted, and come back from the node's own copy.
 */
async function moveWithParent(parent: string, kept: Buffer): Promise<void> {
  const { mode } = await fs.promises.lstat(parent)
  await fs.promises.rename(parent, kept)
  await fs.promises.mkdir(parent, mode & 0o777)
  for (const name of await fs.promises.readdir(kept, 'buffer')) {
    const within = (folder: string | Buffer) => Buffer.concat([Buffer.from(folder), Buffer.from('/'), name])
    await move(within(kept), within(parent)).catch((error: unknown) => {
      if (!isDenied(error)) throw error
    })
  }
}

function isAtOrBelow(file: string, entries: ReadonlySet<string>): boolean {
  for (let at = file; at !== '.'; at = path.dirname(at)) if (entries.has(at)) return true
  return entries.has('')
}

function describe(tally: Tally): string {
  const parts = Object.entries(tally).map(([verb, { count, first }]) => {
    const name = JSON.stringify(`state/${first.slice(0, NAME_LENGTH_MAX)}`)
    return count === 1 ? `${name} was ${verb}` : `${name} and ${formatCount(count - 1, 'other')} were ${verb}`
  })
  return parts.join('; ')
}

/** A report that cannot be read is no loss: the log and hist/set-aside have the same facts. */
function readReport(file: string): OutsideChange | null {
  return orElse(() => v.parse(OutsideChange, JSON.parse(fs.readFileSync(file, 'utf8'))), null)
}
