/**
 * Serves a command's reads, which may write scratch files, but must never seem to have saved anything.
 *
 * A copy of the state costs time, and most reads need none. So a read first runs on the read-only state, under a guard that
 * stops it at its first attempt to write there, or to learn a file's time (src/contract/native/write-guard). It then runs
 * again on a private copy, which has the agreed times, and is judged as a server's read is (../http/read-verdict.ts). Without a guard, every read runs on the copy.
 *
 * Invariant: an answer leaves the adapter only if its run has changed, or tried to change, nothing but `local` and
 * `disposable` files.
 */
import { isUtf8 } from 'node:buffer'
import { randomUUID } from 'node:crypto'
import * as fs from 'node:fs'
import { release } from 'node:os'
import { resolve } from 'node:path'
import { Refusal } from '../../sdk/contract.js'
import { running } from '../../sdk/node/ledger-secrets.js'
import { isReaderTable, nextFileTime } from '../changes.js'
import { findFirstContent, innerPathOf } from '../data.js'
import { isDatabaseLog } from '../database-logs.js'
import { isWritable } from '../files.js'
import { READ_ROOM } from '../http/copy-layout.js'
import type { Change } from '../http/disposable.js'
import type { Write } from '../http/folder-watch.js'
import { describeWrites, judgeRead } from '../http/read-verdict.js'
import { StateCopy } from '../http/state-copy.js'
import { WritableFiles } from '../http/writable-files.js'
import { LocalFiles } from '../local.js'
import { IS_SANDBOXED } from '../machine.js'
import type { Mirror } from '../mirror.js'
import { type AdapterOptions, READ_WRITES, STILL_COPYING } from '../options.js'
import { asStart } from '../program.js'
import type { CommandLine } from './command-line.js'
import type { Place, Run } from './run.js'
import { HAS_HELPERS, type RunFolders } from './run-folders.js'

/** The node kills a slow read, so a large state is copied over several. */
const COPY_WAIT_MS = 2500
/** Only a file up to this size is searched for the copy's path. */
const SEARCHED_BYTES_MAX = 2 ** 20
const HAS_GUARD = HAS_HELPERS && !/^([0-4]\.|5\.[0-8]\.)/.test(release())
/** A server's reads are GETs, but any command can be sent as a read, also one that saves hours.log or cache/redis.txt. */
const CACHES = ['.cache/', '__pycache__/']
const LOGGED_NAMES_MAX = 32
const NEEDS_LEDGER = 'this command changes the state, which a read cannot, so nothing was saved: send a request'

type Runner = (place: Place) => Promise<Run>

export class CommandReader {
  #copy: StateCopy | undefined
  /** Exists while the copy is complete. */
  #writable: WritableFiles | undefined
  /** The version of the state that the copy knows of. */
  #version: string | undefined

  constructor(
    private readonly options: AdapterOptions,
    private readonly stateDir: string,
    private readonly mirror: Mirror,
    private readonly folders: RunFolders
  ) {}

  /** The mirror must be attached to the state. @throws Refusal */
  async serve(line: CommandLine, runner: Runner): Promise<Run> {
    // Until the first request, a link of the mirror may lead to seed data in bin/, which has no guard.
    const isSeed = (path: string) =>
      findFirstContent(innerPathOf(path), resolve(this.stateDir, '../bin'), this.stateDir)
    const direct =
      HAS_GUARD && !this.options.data?.some(isSeed) ? await this.#guard('stop', this.stateDir, runner) : null
    return direct !== null && !this.mirror.isChanged() ? direct : await this.#runOnCopy(line, runner)
  }

  /** Returns null if the run has tried to write to the agreed state. */
  #guard(mode: 'stop' | 'note', stateDir: string, runner: Runner): Promise<Run | null> {
    const { folders } = this
    return folders.lend(async () => {
      if (!HAS_GUARD) return await runner({ stateDir })
      const report = `${folders.root}/attempts`
      const guarded = fs.realpathSync.native(this.stateDir)
      const guard = [folders.provide('write-guard'), mode, guarded, report]
      const fd = fs.openSync(report, 'w')
      try {
        const run = await runner({ stateDir, guard })
        return fs.fstatSync(fd).size === 0 ? run : null
      } finally {
        fs.closeSync(fd)
      }
    })
  }

  async #runOnCopy({ args, input }: CommandLine, runner: Runner): Promise<Run> {
    const { copy, writable } = await asStart(() => this.#updateCopy())
    const local = new LocalFiles(this.options, copy.dir)
    this.mirror.attach(copy.dir)
    local.prepare()
    // What those two have made is not the command's write.
    await copy.scan(await writable.findSuspects([]))
    copy.times.repair(copy.watch)
    await nextFileTime()
    // A stored absolute path, or the link of a file that has no room in the copy, still leads to the agreed state.
    const run = await this.#guard('note', copy.dir, runner)
    const stray = this.mirror.collect()
    const writes = await copy.scan(await writable.findSuspects([]))
    unlockFolders(copy)
    if (run === null) throw new Refusal(NEEDS_LEDGER)
    const shown = withAgreedPaths(copy, run)
    if (run.failure !== null) return shown
    const kept = writes.filter((write) => !local.has(write.path) && !this.#isScratchParent(write))
    const changes = listChanges(copy, kept)
    const body = Buffer.concat([Buffer.from(args.join('\n')), input])
    const facts = {
      changes,
      stray,
      status: 0,
      hasReadOnlyFiles: false,
      isExcepted: false,
      isOwnList: this.options.disposable !== undefined,
      request: { target: '', body }
    }
    const verdict = judgeRead(facts, this.options.disposable ?? CACHES)
    if (!verdict.needsLedger) return shown
    console.error(READ_WRITES + JSON.stringify(verdict.written.slice(0, LOGGED_NAMES_MAX)))
    throw new Refusal(`${NEEDS_LEDGER}. ${describeWrites(verdict.written)}`)
  }

  /** True for a new folder on the way to a path that the project lists. */
  #isScratchParent({ path, before, after }: Write): boolean {
    const { local = [], disposable = [] } = this.options
    const isNewFolder = before === undefined && after?.isDirectory() === true
    return isNewFolder && [...local, ...disposable].some((entry) => entry.startsWith(`state/${path}/`))
  }

  async #updateCopy(): Promise<{ copy: StateCopy; writable: WritableFiles }> {
    this.#copy ??= new StateCopy(this.stateDir, this.#listPlaces())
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

  #listPlaces(): string[] {
    if (!IS_SANDBOXED) return [resolve(this.stateDir, '../adapter-copy')]
    return [this.folders.makeLasting(), READ_ROOM]
      .filter(isWritable)
      .map((place) => `${place}/${randomUUID().slice(-12)}`)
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

/** Programs print and store their working directory. The copy's name is random, so no other text contains it. */
function withAgreedPath({ dir, stateDir }: StateCopy, bytes: Buffer): Buffer {
  const isAffected = IS_SANDBOXED && bytes.includes(dir) && isUtf8(bytes)
  return isAffected ? Buffer.from(bytes.toString().split(dir).join(stateDir)) : bytes
}

function withAgreedPaths(copy: StateCopy, run: Run): Run {
  const shown = { ...run }
  for (const stream of ['stdout', 'stderr', 'errors'] as const) shown[stream] = withAgreedPath(copy, run[stream])
  return shown
}

/** True for a file that a ledger would have rewritten unchanged, such as generated settings. */
function differsOnlyByPath(copy: StateCopy, path: string): boolean {
  const [old, now] = [copy.agreed.get(path), copy.watch.entries.get(path)]
  if (!old?.isFile() || !now?.isFile() || ((old.mode ^ now.mode) & 0o500n) !== 0n) return false
  if (now.size <= old.size || now.size > SEARCHED_BYTES_MAX) return false
  return withAgreedPath(copy, fs.readFileSync(`${copy.dir}/${path}`)).equals(
    fs.readFileSync(`${copy.stateDir}/${path}`)
  )
}

/** A socket or a pipe holds no data, and no state can have one. */
function listChanges(copy: StateCopy, writes: Write[]): Change[] {
  const files = writes.filter(({ before, after }) => before !== undefined || !(after?.isSocket() || after?.isFIFO()))
  return [...new Set(files.map(({ path }) => copy.databaseOf(path) ?? path))].flatMap((path) => {
    if (differsOnlyByPath(copy, path)) return []
    const agreed = copy.agreed.get(path)
    const isRemoved = agreed !== undefined && agreed.isDirectory() !== copy.watch.entries.get(path)?.isDirectory()
    const isStore = path.endsWith('.log') && isDatabaseLog(copy.dir, path)
    return copy.compare(path).map((change) => ({ ...change, isRemoved, isStore }))
  })
}
