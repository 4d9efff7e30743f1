/**
 * Serves a command's reads, which may write scratch files, but must never seem to have saved anything.
 *
 * A read runs on a private copy of the state, as a server's does. The copy has the agreed times, and in a sandbox it lies
 * where ledgers have the state. A file that has no room in the copy is a link to the agreed state. A guard then tells whether
 * the read has written there, or has asked for that file's time (src/contract/native/write-guard).
 *
 * Invariant: an answer leaves the adapter only if its run has changed, or tried to change, nothing but `local` and
 * `disposable` files.
 */
import * as fs from 'node:fs'
import { release } from 'node:os'
import { resolve } from 'node:path'
import { Refusal } from '../../sdk/node/api.ts'
import { running } from '../../sdk/node/ledger-secrets.ts'
import { isReaderTable, nextFileTime } from '../changes.ts'
import { isDatabaseLog } from '../database-logs.ts'
import { agreedStateDir } from '../http/copy-layout.ts'
import { type Change, findEntry, nameOf } from '../http/disposable.ts'
import type { Write } from '../http/folder-watch.ts'
import { describeWrites } from '../http/read-verdict.ts'
import { StateCopy } from '../http/state-copy.ts'
import { WritableFiles } from '../http/writable-files.ts'
import { LocalFiles } from '../local.ts'
import type { Mirror } from '../mirror.ts'
import { type AdapterOptions, READ_WRITES, STILL_COPYING } from '../options.ts'
import { asStart } from '../program.ts'
import type { Place, Run } from './run.ts'
import { HAS_HELPERS, type RunFolders } from './run-folders.ts'

/** The node kills a slow read, so a large state is copied over several. */
const COPY_WAIT_MS = 2500
const HAS_GUARD = HAS_HELPERS && !/^([0-4]\.|5\.[0-8]\.)/.test(release())
const LOGGED_NAMES_MAX = 32
const NEEDS_LEDGER = 'this command changes the state, which a read cannot, so nothing was saved: send a request'
const OUTSIDE_COPY =
  "this command changes or dates a file outside the read's copy of the state, so nothing was saved: send a request"

type Runner = (place: Place) => Promise<Run>

export class CommandReader {
  private readonly options: AdapterOptions
  private readonly stateDir: string
  private readonly mirror: Mirror
  private readonly folders: RunFolders
  #copy: StateCopy | undefined
  /** Exists while the copy is complete. */
  #writable: WritableFiles | undefined
  /** The version of the state that the copy knows of. */
  #version: string | undefined

  constructor(options: AdapterOptions, stateDir: string, mirror: Mirror, folders: RunFolders) {
    this.options = options
    this.stateDir = stateDir
    this.mirror = mirror
    this.folders = folders
  }

  /** @throws Refusal */
  async serve(runner: Runner): Promise<Run> {
    const { copy, writable } = await asStart(() => this.#updateCopy())
    const local = new LocalFiles(this.options, copy.dir)
    this.mirror.attach(copy.dir)
    local.prepare()
    // What those two have made is not the command's write.
    await copy.scan(await writable.findSuspects([]))
    // An earlier read's lock file is gone, but has given its folder a new time.
    copy.times.noteFolders(copy.agreed)
    copy.times.repair(copy.watch)
    await nextFileTime()
    const run = await this.folders.lend(() => this.#runGuarded(copy, runner))
    const stray = this.mirror.collect()
    const writes = await copy.scan(await writable.findSuspects([]))
    unlockFolders(copy)
    if (run === null) throw new Refusal(OUTSIDE_COPY)
    if (run.failure !== null) return run
    const kept = writes.filter((write) => !local.has(write.path) && !this.#isScratchParent(write))
    const changes = listChanges(copy, kept).filter((change) => !findEntry(this.options.disposable ?? [], change))
    const written = [...(stray === null ? [] : [stray]), ...changes.map(nameOf)]
    if (written.length === 0) return run
    console.error(READ_WRITES + JSON.stringify(written.slice(0, LOGGED_NAMES_MAX)))
    throw new Refusal(`${NEEDS_LEDGER}. ${describeWrites(written)}`)
  }

  /** Returns null if the run has needed more of the agreed state than its content. */
  async #runGuarded({ dir, stateDir, links }: StateCopy, runner: Runner): Promise<Run | null> {
    if (!HAS_GUARD || links.size === 0) return await runner({ stateDir: dir })
    const report = `${this.folders.root}/attempts`
    const guard = [this.folders.provide('write-guard'), 'note', fs.realpathSync.native(stateDir), report]
    const fd = fs.openSync(report, 'w')
    try {
      const run = await runner({ stateDir: dir, guard })
      return fs.fstatSync(fd).size === 0 ? run : null
    } finally {
      fs.closeSync(fd)
    }
  }

  /** True for a new folder on the way to a path that the project lists. */
  #isScratchParent({ path, before, after }: Write): boolean {
    const { local = [], disposable = [] } = this.options
    const isNewFolder = before === undefined && after?.isDirectory() === true
    return isNewFolder && [...local, ...disposable].some((entry) => entry.startsWith(`state/${path}/`))
  }

  async #updateCopy(): Promise<{ copy: StateCopy; writable: WritableFiles }> {
    const place = agreedStateDir === undefined ? resolve(this.stateDir, '../adapter-copy') : process.cwd()
    this.#copy ??= new StateCopy(agreedStateDir ?? this.stateDir, [place])
    const copy = this.#copy
    const { state, changed } = running.facts ?? {}
    if (state === undefined || state !== this.#version)
      copy.look(changed?.since === this.#version ? changed?.blocks : [])
    this.#version = state
    if (this.#writable !== undefined) await copy.scan()
    if (this.#writable === undefined || copy.writes.size + copy.changed.size > 0) {
      this.#writable?.close()
      this.#writable = undefined
      if (!(await copy.rebuild(COPY_WAIT_MS))) throw new Refusal(STILL_COPYING)
      const isIgnored = (path: string) => isReaderTable(`${copy.dir}/${path}`)
      this.#writable = new WritableFiles(copy.watch, isIgnored, () => false)
    }
    return { copy, writable: this.#writable }
  }
}

/** A folder's mode does not count as a write, so it would last, and make the writes of later reads fail unseen. */
function unlockFolders({ dir, watch }: StateCopy): void {
  const unlock = (stats: fs.BigIntStats, path: string) => {
    if (stats.isDirectory() && (stats.mode & 0o700n) !== 0o700n) fs.chmodSync(`${dir}/${path}`, 0o755)
  }
  unlock(fs.lstatSync(dir, { bigint: true }), '')
  watch.entries.forEach(unlock)
}

/** A socket or a pipe holds no data, and no state can have one. */
function listChanges(copy: StateCopy, writes: Write[]): Change[] {
  const files = writes.filter(({ before, after }) => before !== undefined || !(after?.isSocket() || after?.isFIFO()))
  return [...new Set(files.map(({ path }) => copy.databaseOf(path) ?? path))].flatMap((path) => {
    const isStore = path.endsWith('.log') && isDatabaseLog(copy.dir, path)
    // Programs such as make keep data in a file's time.
    return (copy.hasNewTime(path) ? [{ path }] : copy.compare(path)).map((change) => ({ ...change, isStore }))
  })
}
