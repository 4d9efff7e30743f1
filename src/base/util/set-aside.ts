import fs from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Logger } from 'pino'
import { syncDir } from './durable-file.ts'
import { listIfThere, makeDirs, removeAll, withOpen } from './files.ts'
import { Pacer } from './pacer.ts'

export const SET_ASIDE_FOLDER = 'set-aside'
export const ENTRIES_MAX = 32
export const BYTES_MAX = 256 * 1024 * 1024
/** A file or folder takes about this much, however little it holds. */
const BLOCK_BYTES = 4096

/** Each kind has its own bounds, so that many small repairs never displace dropped ledgers. */
export interface Bounds {
  entries: number
  /** For the entries between the first and the newest. */
  bytes: number
}

export type SetAsideKind =
  | 'dropped-ledgers'
  | 'abandoned-ledgers'
  | 'replaced-values'
  | 'ledger-files'
  | 'genesis'
  | 'journal'
  | 'state-journal'
  | 'state-file'
  | 'state-added'
  | 'state-edited'
  | 'program'
  | 'peers'
  | 'delivered'
  | 'last-run'

/** Only a command abandons ledgers, so they cannot pile up by themselves, and no peer may have them. */
const boundsOf = (kind: SetAsideKind): Bounds =>
  kind === 'abandoned-ledgers' ? { entries: Infinity, bytes: Infinity } : { entries: ENTRIES_MAX, bytes: BYTES_MAX }

type Pieces = Iterable<Uint8Array> | AsyncIterable<Uint8Array>

/**
 * A quarantine for damaged data, in the folder hist/set-aside. A repair moves or copies here whatever it is about to
 * delete or overwrite, because the data may be sound and merely unknown to this release, or the last copy. The repair
 * must not go on if that fails.
 */
export class SetAside {
  readonly #folder: string
  readonly #log: Pick<Logger, 'warn'>

  /** @param part the path of any part of hist/, such as the ledger store */
  constructor(part: string, log: Pick<Logger, 'warn'>) {
    this.#folder = join(dirname(part), SET_ASIDE_FOLDER)
    this.#log = log
  }

  /** Moves a file or a folder. This needs no room, and works for data that the disk cannot read. */
  async move(kind: SetAsideKind, path: string, why: string): Promise<void> {
    await this.#add(kind, why, (entry) => rename(path, entry))
  }

  /** Makes an entry that is a folder, into which `fill` moves files. Returns its path. */
  gather(kind: SetAsideKind, why: string, fill: (folder: string) => Promise<void>, bounds?: Bounds): Promise<string> {
    return this.#add(kind, why, (entry) => makeDirs(entry, 0o700).then(() => fill(entry)), bounds)
  }

  has(entry: string): boolean {
    return fs.existsSync(join(this.#folder, entry))
  }

  /** Writes a copy, which is durable when this returns. */
  async copy(kind: SetAsideKind, pieces: Pieces, why: string): Promise<void> {
    await this.#add(kind, why, async (entry) => {
      try {
        await withOpen(open(entry, 'w', 0o600), async (file) => {
          for await (const piece of pieces) await file.writeFile(piece)
          await file.sync()
        })
      } catch (error) {
        await removeAll(entry)
        throw error
      }
    })
  }

  /** Removes the entries that were set aside more than `maxAgeMs` ago. */
  async expire(maxAgeMs: number): Promise<void> {
    for (const name of await listIfThere(this.#folder)) {
      const entry = join(this.#folder, name)
      // A move keeps the other times of a file.
      const ctimeMs = fs.lstatSync(entry, { throwIfNoEntry: false })?.ctimeMs
      if (ctimeMs !== undefined && Date.now() - ctimeMs > maxAgeMs)
        await removeAll(entry).catch((error: unknown) => this.#warnOfLeftover(error))
    }
  }

  async #add(kind: SetAsideKind, why: string, fill: (entry: string) => Promise<void>, bounds = boundsOf(kind)) {
    await makeDirs(this.#folder, 0o700)
    const numbers = await this.#listNumbers(kind)
    const entry = this.#pathOf(kind, (numbers.at(-1) ?? 0) + 1)
    await fill(entry)
    await syncDir(this.#folder)
    await syncDir(dirname(this.#folder))
    this.#log.warn({ setAside: entry }, `${why}; the old data is kept in ${entry}`)
    // The first entry always stays. After a repair that fails again and again, it alone holds the original.
    const between = numbers.slice(1).map((number) => this.#pathOf(kind, number))
    await prune(between, bounds).catch((error: unknown) => this.#warnOfLeftover(error))
    return entry
  }

  /** An entry may hold a folder of root's. */
  #warnOfLeftover(error: unknown): void {
    this.#log.warn({ err: error }, `old data in ${this.#folder} cannot be deleted: delete it as root`)
  }

  /** Entries are numbered, because the clock of a damaged machine cannot be trusted to order them. */
  async #listNumbers(kind: SetAsideKind): Promise<number[]> {
    const pattern = new RegExp(`^${kind}-([1-9][0-9]{0,14})$`)
    const names = await listIfThere(this.#folder)
    return names.flatMap((name) => pattern.exec(name)?.slice(1).map(Number) ?? []).sort((a, b) => a - b)
  }

  #pathOf(kind: SetAsideKind, number: number): string {
    return join(this.#folder, `${kind}-${number}`)
  }
}

/** @param between the entries between the first and the newest of a kind, oldest first */
async function prune(between: string[], bounds: Bounds): Promise<void> {
  const pacer = new Pacer()
  let bytes = 0
  for (const [index, entry] of between.reverse().entries()) {
    for (const size of listSizes(entry)) {
      bytes += size
      if (pacer.due()) await pacer.pause()
    }
    if (index >= bounds.entries - 2 || bytes > bounds.bytes) await removeAll(entry)
  }
}

/** Yields the size of everything at or below a path that this user can read. */
export function* listSizes(path: string): Generator<number> {
  try {
    const stat = fs.lstatSync(path)
    yield Math.max(stat.size, BLOCK_BYTES)
    if (stat.isDirectory()) for (const name of fs.readdirSync(path)) yield* listSizes(join(path, name))
  } catch {
    // The node could not delete it either.
  }
}
