/**
 * Finds what has been written below a folder, by comparing listings. That happens after each read, so a large tree is
 * not listed whole: inotify names the entries to look at. It queues an event before the writer's system call returns.
 *
 * A server may set a file's modification time as it likes, so a new change time counts as a write too. After the adapter
 * has touched a file itself, it must call `update`, and let the file clock tick before the server gets a request.
 */
import { isUtf8 } from 'node:buffer'
import * as fs from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { type Entries, findWritten, hasSameContentStats, hasSameStats, listEntries } from '../files.ts'

const LISTED_MAX = 1024
const TOP_ENTRIES = 256
/** The node needs the user's watches more. */
const WATCH_SHARE = 1 / 16

export interface Write {
  path: string
  /** Undefined where the entry is missing. */
  before: fs.BigIntStats | undefined
  after: fs.BigIntStats | undefined
}

/** True if at most the change time has moved. That is mostly a `chmod` or `chown`, but the content may be new too. */
export const hasOnlyNewChangeTime = ({ before, after }: Partial<Write> = {}): boolean =>
  before !== undefined && after !== undefined && hasSameContentStats(before, after)

const limitOf = (name: string): number => Number(fs.readFileSync(`/proc/sys/fs/inotify/${name}`, 'latin1'))

const isUndecoded = (name: string): boolean => name.includes('\ufffd')

/** No string names a file whose name is not UTF-8, so its write would go unseen. It gets the name that is listed. */
function listNames(folder: string): string[] {
  const names = fs.readdirSync(folder)
  for (const name of names.some(isUndecoded) ? fs.readdirSync(folder, 'buffer') : [])
    if (!isUtf8(name)) fs.renameSync(Buffer.concat([Buffer.from(folder), name]), folder + name)
  return names
}

export class FolderWatch {
  readonly root: string
  entries: Entries = new Map()
  readonly #watchers: fs.FSWatcher[] = []
  #named: string[] = []
  /** The files of a large tree that are nearest to its top. */
  top: string[] = []
  /** Node.js does not report that the kernel's queue has overflowed, so this many events count as that. */
  #eventsMax = 0

  constructor(root: string) {
    this.root = root
  }

  get usesEvents(): boolean {
    return this.#watchers.length > 0
  }

  /** Lets the next scan look at these files, although they have raised no event. */
  name(...paths: string[]): void {
    this.#named.push(...paths)
  }

  /** Returns the writes since the last call. @param suspects files that count as written, whatever their times say */
  async scan(suspects: string[] = []): Promise<Write[]> {
    const unseen = new Map(suspects.map((path) => [path, this.entries.get(path)]))
    const writes = await this.#findWrites(suspects)
    for (const { path } of writes) unseen.delete(path)
    for (const [path, before] of unseen) if (before) writes.push({ path, before, after: this.entries.get(path) })
    return writes
  }

  async #findWrites(suspects: string[]): Promise<Write[]> {
    // Two turns enclose one poll for events.
    if (this.usesEvents) await nextTurn().then(() => nextTurn())
    const named = [...new Set(this.#named)]
    const isComplete = this.usesEvents && this.#named.splice(0).length < this.#eventsMax
    const hasFolder = () =>
      named.some((path) => this.entries.get(path)?.isDirectory()) ||
      named.some((path) => this.#stat(path)?.isDirectory())
    if (isComplete && !hasFolder() && !named.some(isUndecoded)) return this.update([...named, ...suspects])
    const before = this.entries
    this.restart()
    return this.#compare(before, this.entries)
  }

  /** Looks at these entries alone, which must be no new folders. */
  update(paths: string[]): Write[] {
    const [before, after]: [Entries, Entries] = [new Map(), new Map()]
    for (const path of new Set(paths)) {
      const [old, now] = [this.entries.get(path), this.#stat(path)]
      if (old !== undefined) before.set(path, old)
      if (now === undefined) this.entries.delete(path)
      else for (const entries of [after, this.entries]) entries.set(path, now)
    }
    return this.#compare(before, after)
  }

  /** False if the next scan will report this file. */
  isAsSeen(path: string): boolean {
    const [old, now] = [this.entries.get(path), this.#stat(path)]
    return old !== undefined && now !== undefined && hasSameStats(old, now)
  }

  restart(): void {
    this.close()
    this.entries = listEntries(this.root, listNames)
    if (this.entries.size <= LISTED_MAX) return
    const folders = [...this.entries].flatMap(([path, stats]) => (stats.isDirectory() ? `${path}/` : []))
    this.top = [...this.entries].slice(0, TOP_ENTRIES).flatMap(([path, stats]) => (stats.isFile() ? path : []))
    try {
      this.#eventsMax = limitOf('max_queued_events') / 2
      for (const folder of folders.length < WATCH_SHARE * limitOf('max_user_watches') ? ['', ...folders] : []) {
        const watcher = fs.watch(`${this.root}/${folder}`, (_, name) => this.#named.push(folder + name))
        this.#watchers.push(watcher.on('error', () => this.close()).unref())
      }
    } catch {
      // This system has no inotify, or no watches left.
      this.close()
    }
  }

  close(): void {
    for (const watcher of this.#watchers.splice(0)) watcher.close()
    this.#named = []
  }

  #compare(before: Entries, after: Entries): Write[] {
    const written = findWritten(before, after, hasSameStats)
    return written.map((path) => ({ path, before: before.get(path), after: after.get(path) }))
  }

  #stat(path: string): fs.BigIntStats | undefined {
    return fs.lstatSync(`${this.root}/${path}`, { bigint: true, throwIfNoEntry: false })
  }
}
