/**
 * Serves reads, such as GET requests, outside of any ledger. The server runs on a private copy of the state
 * (state-copy.ts). After each read, `#observe` finds what it has changed there, `judgeRead` decides whether it needs a
 * ledger (read-verdict.ts), and `#answer` acts on that.
 *
 * Reads run one at a time, and each is judged once the server is quiet (../quiet.ts). So whatever has been written since the
 * last one was written by that read. If the server stays busy, the read is left to a ledger. So is a read that has set a long
 * timer, and a short one is awaited (read-timers.ts).
 *
 * Nothing tells what a server remembers, so it restarts when a ledger or a read has changed its data. With the option
 * `keepreader`, the project says that it caches no rows, so SQLite databases are put right while the server is paused.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { isReaderTable, nextFileTime } from '../changes.ts'
import { isDatabaseLog } from '../database-logs.ts'
import { LocalFiles } from '../local.ts'
import { listOpenFiles } from '../machine.ts'
import { Mirror } from '../mirror.ts'
import { type AdapterOptions, disposableOf, maySaveAnyTime } from '../options.ts'
import { asStart, markFailedStart, warnOperator } from '../program.ts'
import { whileStopped } from '../quiet.ts'
import { agreedStateDir, isNearlyFull } from './copy-layout.ts'
import { setsFirstCookie } from './credentials.ts'
import { type Change, findEntry, nameOf } from './disposable.ts'
import { exchange, type Miss } from './exchange.ts'
import { hasOnlyNewChangeTime } from './folder-watch.ts'
import { FIRST_PART, type Header, type HttpRequest, SAVES_LATE, STARTING, WRITES } from './message.ts'
import { fetchPart, type Part, type Send } from './parts.ts'
import { ReadTimers } from './read-timers.ts'
import {
  DROPPED,
  describeWrites,
  encodeAnsweredWrite,
  encodeNames,
  judgeRead,
  NEW_COOKIE,
  type ReadFacts,
  WITHOUT_PAGE,
  WROTE
} from './read-verdict.ts'
import { describeMiss, ownResponse, toMessage } from './responses.ts'
import { PortClash, StartFailure, WebServer } from './server.ts'
import { findFreePort } from './shared-loopback.ts'
import { StartChanges } from './start-changes.ts'
import { type ChangedBlocks, StateCopy } from './state-copy.ts'
import { UploadedBodies } from './uploaded-bodies.ts'
import { withReadValidators } from './validators.ts'
import { WritableFiles } from './writable-files.ts'
import { isExceptedPath } from './writing-paths.ts'

/**
 * How long one read waits for the server to start. The node kills a slow read with all its processes, so a slow start
 * must be spread over several reads.
 */
const START_WAIT_MS = 3000
/** The copy of a large state or program is made over several reads, for the same reason. */
const COPY_WAIT_MS = 1500
const SETTLE_MS = 500
/** The wait after a response may be this long, unless the last one was in vain, or the read's time runs out. */
const VERDICT_MS = 1500
/** A look at the copy that is younger than this serves the next read too. */
const LOOK_MS = 100
/** After a `PortClash`, reads are left to the ledgers for this long. */
const CLASH_MS = 60_000
/** A search for the server's ports takes milliseconds, so it is not repeated sooner. */
const PORTS_MS = 250
const SHOWN_NAME_MAX = 400
const NO_PORT = 'without a sandbox, reads need a server that starts on the port in the variable PORT: send a request'
const STILL_STARTING = "the server is starting: ask again. If that lasts, the node's log/reads has its last lines"
const STAYS_BUSY =
  'The server stays busy after a read, which therefore takes a ledger. One that can have none loses what it saves later. Turn its background work off, or list the paths that never write after a "!" in "writes".'
const NEEDS_LEDGER = 'this request changes the state, which a read cannot: send a request'
const TOO_LARGE = 'this request needs a ledger, and its response is too large for one'

/** The empty `WROTE` keeps these ledgers within the node's budget, from which only the paths of `writes` are exempt. */
const refuseForPort = (): Buffer => ownResponse(405, NO_PORT, WRITES, encodeNames(WROTE, []))

type Findings = Required<Pick<ReadFacts, 'changes' | 'touched' | 'stray' | 'isBusy'>>

export class ReadServer {
  private readonly words: readonly string[]
  private readonly options: AdapterOptions
  private readonly folder: string
  readonly #copy: StateCopy
  readonly #byStart: StartChanges
  readonly #mirror: Mirror
  readonly #local: LocalFiles
  readonly #disposable: readonly string[]
  readonly #timers: ReadTimers
  #server: WebServer | null = null
  #writable: WritableFiles | null = null
  #hasStarted = false
  /** The version of the state that the copy knows of. */
  #version: string | null = null
  readonly #reported = new Set<string>()
  /** When the copy was last found untouched, unless a request has come since. */
  #cleanAtMs: number | null = null
  #isMirrorChanged = false
  /** True if this run of the server has changed something that is not disposable. */
  #hasChangedData = false
  /** True if a file of this run's copy differs from the state, other than a database or a read's disposable log. */
  #hasOtherFiles = false
  /** True once a read has needed a ledger. From then on, the writes of timers must not be blamed on the next read. */
  #writesData = false
  /** False if nobody misses what the last request saves late: a ledger has got it too, or it is excepted. */
  #mayLoseSave = false
  #clashEndsMs = 0
  #wasBusy = false
  /** Why reads may have gone to the wrong port. It outlasts the server, because the next one would open its ports as late. */
  #portDoubt: string | null = null
  #portsDueMs = 0

  /** @param copyDirs the places for the copy, the fastest first. They are replaced. */
  constructor(
    words: readonly string[],
    options: AdapterOptions,
    stateDir: string,
    folder: string,
    ...copyDirs: string[]
  ) {
    this.words = words
    this.options = options
    this.folder = folder
    const uploads = new UploadedBodies(options, stateDir)
    this.#copy = new StateCopy(agreedStateDir ?? stateDir, copyDirs, (path) => uploads.has(path))
    this.#byStart = new StartChanges(this.#copy)
    this.#local = new LocalFiles(options, stateDir)
    this.#mirror = new Mirror(options, stateDir, 'adapter-read-program')
    this.#disposable = disposableOf(options)
    this.#timers = new ReadTimers(!maySaveAnyTime(options))
  }

  /** True if a read would need no start. */
  get isCurrent(): boolean {
    return this.#hasStarted && this.#copy.changed.size === 0 && !this.#hasChangedData
  }

  /** @param changed what the node knows of the changes since an earlier version */
  noteState(version: string, changed?: { since: string; blocks: ChangedBlocks }): void {
    if (this.#version !== version) this.#copy.look(changed?.since === this.#version ? changed.blocks : [])
    this.#version = version
  }

  /**
   * @param version changes whenever the state does
   * @param cursor names a part of the response, if the node takes parts
   */
  async serve(
    request: HttpRequest,
    version: string,
    cursor?: string,
    endMs = performance.now() + START_WAIT_MS
  ): Promise<Buffer> {
    const { timeout } = this.options
    this.noteState(version)
    if (performance.now() < this.#clashEndsMs) return refuseForPort()
    this.#checkPort()
    if (this.#portDoubt !== null) {
      await this.stop()
      return ownResponse(503, this.#portDoubt)
    }
    await this.#follow()
    const wasListening = this.#hasStarted
    const server = this.#server ?? (await asStart(() => this.#start()))
    try {
      if (server === null || !(await server.waitUntilListening(endMs - performance.now())))
        return ownResponse(503, STILL_STARTING, STARTING, ['retry-after', '1'])
      // What the start has written stays in the copy, as it does in the state of the ledgers' server.
      if (!wasListening) await asStart(() => this.#acceptStart(server))
    } catch (error) {
      if (!(error instanceof StartFailure)) throw error
      await this.stop()
      markFailedStart(error.message)
      if (!(error instanceof PortClash)) return ownResponse(503, error.message)
      this.#clashEndsMs = performance.now() + CLASH_MS
      return refuseForPort()
    }
    if (this.#copy.changed.size > 0) return await this.serve(request, version, cursor, endMs)
    const settle = (ms: number) => server.settle(ms)
    const send: Send = async (asked, filter) =>
      server.address ? await exchange(server.address, asked, timeout * 1000, { filter, settle }) : 'broken'
    if (this.#copy.times.repair(this.#copy.watch)) await nextFileTime()
    this.#cleanAtMs = null
    await this.#timers.beginRead(server)
    const part = await fetchPart(send, request, cursor)
    if (part === 'changed') return ownResponse(409, 'the response has changed since its first part: ask again')
    // The wait for a busy server was in vain at the first part already.
    const leftMs = this.#wasBusy && (cursor ?? FIRST_PART) !== FIRST_PART ? null : endMs - performance.now()
    const result = typeof part === 'string' ? part : await this.#answer(server, request, part, leftMs)
    if (typeof result === 'string') await this.stop()
    if (result === 'again') return await this.serve(request, version, cursor, endMs)
    if (result === 'broken' && wasListening) return await this.serve(request, version, cursor)
    return typeof result === 'string' ? ownResponse(...describeMiss(result, timeout)) : result
  }

  /** Kills the server without a grace period, since nothing that it would save is kept. */
  async stop(): Promise<void> {
    await this.#server?.kill()
    this.#server = null
    this.#timers.forgetThreads()
    this.#hasStarted = this.#isMirrorChanged = this.#hasOtherFiles = this.#wasBusy = this.#mayLoseSave = false
  }

  #checkPort(): void {
    if (performance.now() < this.#portsDueMs) return
    this.#portDoubt ??= this.#server?.findPortDoubt() ?? null
    this.#portsDueMs = performance.now() + PORTS_MS
  }

  #isDisposable(path: string): boolean {
    return findEntry(this.#disposable, this.#markStore({ path })) !== undefined
  }

  #markStore(change: Change): Change {
    return change.path.endsWith('.log') ? { ...change, isStore: isDatabaseLog(this.#copy.dir, change.path) } : change
  }

  /** Finds what the server has changed since the last call. */
  async #observe(server: WebServer, waitMs = SETTLE_MS): Promise<Findings> {
    return await this.#scan(server, !(await server.settle(waitMs)))
  }

  /** @param countsTimes a new time is a change like any other. For a GET, the file is only listed as touched. */
  async #scan(server: WebServer, isBusy: boolean, countsTimes = false): Promise<Findings> {
    const copy = this.#copy
    const suspects = (await this.#writable?.findSuspects(server.pids()))?.filter((path) => !copy.writes.has(path)) ?? []
    this.#isMirrorChanged ||= this.#mirror.isChanged()
    const stray = this.#isMirrorChanged ? this.#mirror.collect(() => server.pids()) : null
    const found = (await copy.scan(suspects)).filter(({ path }) => !this.#local.has(path))
    const dated = found.flatMap(({ path, before, after }) => (before?.ctimeNs === after?.ctimeNs ? [] : path))
    this.#writable?.follow(dated)
    const touched = found.flatMap(({ path }) => (copy.hasNewTime(path) ? this.#markStore({ path }) : []))
    for (const { path } of found) if (this.#byStart.isHarmless(path, countsTimes)) copy.writes.delete(path)
    const writes = found.filter(({ path }) => copy.writes.has(path))
    const compare = (path: string): Change[] => {
      // A start script may set the owner of all files, which must not make each session count as written.
      const isDropped = this.#isDisposable(path) && !hasOnlyNewChangeTime(copy.writes.get(path))
      const isChanged = isDropped || this.#byStart.paths.has(path) || (countsTimes && copy.hasNewTime(path))
      const changes = isChanged ? [{ path }] : copy.compare(path)
      if (changes.length === 0 && (copy.databaseOf(path) === null || copy.isIntact(path))) copy.forgetWrite(path)
      return changes.map((change) => this.#markStore(change))
    }
    const changes = [...new Set(writes.map(({ path }) => copy.databaseOf(path) ?? path))].flatMap(compare)
    this.#hasChangedData ||= changes.some((change) => findEntry(this.#disposable, change) === undefined)
    // Wait for a tick of the file clock, so that the next write gets a time that the copy has not seen.
    if (dated.length > 0) await nextFileTime()
    this.#cleanAtMs = changes.length === 0 && !isBusy ? performance.now() : null
    return { changes, touched, stray, isBusy }
  }

  /** @param leftMs of the read's time, or null if the server is not worth a wait */
  async #judge(server: WebServer, request: HttpRequest, { response, header }: Part, leftMs: number | null) {
    const isExcepted = isExceptedPath(this.options.writes, request.target)
    // A large response has no ledger to fall back on, and an excepted path needs no verdict.
    const usualMs = Math.max(SETTLE_MS, Math.min(header === null ? VERDICT_MS : Infinity, leftMs ?? 0))
    const waitMs = !this.#wasBusy ? usualMs : isExcepted || leftMs === null ? 0 : SETTLE_MS
    const endMs = performance.now() + usualMs
    const isBusy = !(await server.settle(waitMs))
    // A timer that ran out between the scan and this look would be in neither.
    const dueMs = this.#timers.endRead(server, endMs)
    const facts: ReadFacts & Findings = {
      ...(await this.#scan(server, isBusy, request.method === 'POST')),
      status: response.status,
      lacksPage: WITHOUT_PAGE.includes(request.method),
      isExcepted,
      isLarge: header !== null,
      hasReadOnlyFiles: this.#copy.links.size > 0
    }
    let verdict = judgeRead(facts, this.#disposable)
    const hasWritten = verdict.needsLedger && !verdict.isInDoubt
    const hasTimer = dueMs !== null && !hasWritten && !facts.isBusy && !isExcepted
    if (hasTimer && dueMs > endMs) verdict = judgeRead({ ...facts, isBusy: true }, this.#disposable)
    else if (hasTimer) {
      await delay(Math.max(0, dueMs - performance.now()))
      const later = await this.#scan(server, !(await server.settle(SETTLE_MS)), request.method === 'POST')
      Object.assign(facts, later, {
        changes: [...facts.changes, ...later.changes],
        touched: [...facts.touched, ...later.touched],
        stray: later.stray ?? facts.stray
      })
      verdict = judgeRead(facts, this.#disposable)
      this.#timers.noteOutcome(server, verdict.needsLedger)
    }
    this.#wasBusy = facts.isBusy === true
    if (facts.isBusy && !isExcepted && this.#isNews(STAYS_BUSY)) console.error(`[adapter] ${STAYS_BUSY}`)
    return { facts, verdict }
  }

  async #answer(
    server: WebServer,
    request: HttpRequest,
    part: Part,
    leftMs: number | null
  ): Promise<Buffer | Miss | 'again'> {
    const [response, header] = [withReadValidators(part.response, this.#copy), part.header]
    const { facts, verdict } = await this.#judge(server, request, part, leftMs)
    if (verdict.needsLedger && this.#byStart.lacksHashes) return 'again'
    this.#writesData ||= verdict.needsLedger
    this.#mayLoseSave = !verdict.needsLedger && !facts.isExcepted
    // A ledger would undo the request for its size, which restarts the servers of all nodes.
    if (verdict.needsLedger && header !== null) {
      const text = `${TOO_LARGE}. ${describeWrites(verdict.written)}`
      console.error(`[adapter] A download is refused: ${text}`)
      return ownResponse(502, text, encodeNames(WROTE, verdict.written))
    }
    // Given an answer, the node takes no ledger for a method without a page.
    const mayAnswer = verdict.needsLedger && verdict.isInDoubt && !WITHOUT_PAGE.includes(request.method)
    if (mayAnswer) return toMessage(response, request, [...encodeAnsweredWrite(verdict.written), SAVES_LATE])
    if (verdict.needsLedger)
      return ownResponse(405, NEEDS_LEDGER, WRITES, encodeNames(WROTE, verdict.written), SAVES_LATE)
    const news = verdict.droppedBy.filter((entry) => this.#isNews(entry))
    const marks: Header[] = news.length > 0 ? [encodeNames(DROPPED, news)] : []
    for (const entry of news) console.error(`[adapter] A read's write is thrown away, because of ${entry}`)
    if (header !== null) marks.push(header)
    // A ledger for a new cookie would fail at what the page writes beside the code.
    const mayTakeLedger = header === null && !facts.isExcepted && facts.stray === null && !response.isCut
    if (mayTakeLedger && response.status < 500 && setsFirstCookie(request, response)) marks.push(NEW_COOKIE)
    return toMessage(response, request, marks)
  }

  #isNews(topic: string): boolean {
    return this.#reported.size < this.#reported.add(topic).size
  }

  /** Discards what the last read has written and catches up with the state, by a refresh or by stopping the server. */
  async #follow(): Promise<void> {
    const [server, copy, { keepreader }] = [this.#server, this.#copy, this.options]
    if (server === null) return
    if (!keepreader && copy.changed.size > 0) return await this.stop()
    // A server that is still starting is not restarted for a changed database, or a slow one might never finish.
    if (!this.#hasStarted) return [...copy.changed].every((path) => copy.databaseOf(path)) ? undefined : this.stop()
    // A second look would double the cost of a read. What it would have found is found after this read.
    const mayHaveWritten = this.#writesData || this.#timers.hasRunOut
    const isSeen = this.#cleanAtMs !== null && (!mayHaveWritten || performance.now() - this.#cleanAtMs < LOOK_MS)
    const late =
      isSeen && copy.changed.size === 0 ? [] : (await this.#observe(server, this.#wasBusy ? 0 : SETTLE_MS)).changes
    if (this.#mayLoseSave) this.#reportLoss(late)
    // Logs and local files grow until the server restarts.
    if (copy.writes.size > 0 && isNearlyFull(copy.dir)) return await this.stop()
    for (const path of copy.writes.keys()) if (this.#local.has(path)) copy.writes.delete(path)
    if (copy.writes.size + copy.changed.size === 0 && !this.#isMirrorChanged) return
    if (this.#isMirrorChanged || (!keepreader && this.#hasChangedData)) return await this.stop()
    // What is disposable may stay, since the next change of the state ends this server.
    if (!keepreader) return copy.writes.clear()
    const pids = server.pids()
    if (!(await whileStopped(pids, () => this.#refresh(pids)))) await this.stop()
    await nextFileTime()
  }

  /** The node knows these words (src/contract/run/late-write-warning.ts). */
  #reportLoss(late: Change[]): void {
    // A file that a ledger has changed differs from the state without any write of this server.
    const isOwn = ({ path }: Change) =>
      !this.#copy.changed.has(path) || !hasOnlyNewChangeTime(this.#copy.writes.get(path))
    const lost = late.filter(isOwn).find((change) => findEntry(this.#disposable, change) === undefined)
    if (lost === undefined || !this.#isNews('')) return
    const name = nameOf(lost).slice(0, SHOWN_NAME_MAX).replace(/\s/g, ' ')
    warnOperator(
      `The server has written to ${name} between reads, which is thrown away. If a GET saves by a timer, add its path to "writes" in "adapteroptions" of contract.json.`
    )
  }

  /** Puts the databases right under a paused server. Returns false if that must restart instead. */
  #refresh(pids: number[]): boolean {
    const copy = this.#copy
    const paths = [...copy.writes.keys(), ...copy.changed].filter((path) => !this.#local.has(path))
    const isOwnLog = (path: string) => path.endsWith('.log') && this.#isDisposable(path) && !copy.changed.has(path)
    this.#hasOtherFiles ||= paths.some((path) => copy.databaseOf(path) === null && !isOwnLog(path))
    // A page that a read has cached may stay, but only while the data stays too.
    if (this.#hasOtherFiles && (copy.changed.size > 0 || this.#hasChangedData)) return false
    const databases = [...new Set(paths.flatMap((path) => copy.databaseOf(path) ?? []))]
    const open = databases.length > 0 ? listOpenFiles(pids) : []
    if (open === null || !copy.hasRoomFor(databases)) return false
    if (!databases.every((path) => copy.canRefresh(path) && copy.refresh(path, open))) return false
    for (const path of databases) this.#byStart.paths.delete(path)
    copy.times.repair(copy.watch)
    copy.writes.clear()
    copy.changed.clear()
    this.#hasChangedData = false
    return true
  }

  /** Returns null if the copies are not complete yet. */
  async #start(): Promise<WebServer | null> {
    // The last server may have written since its last scan.
    const suspects = await this.#writable?.findSuspects([])
    this.#writable?.close()
    this.#writable = null
    if (!(await this.#copy.rebuild(COPY_WAIT_MS, suspects)) || !this.#mirror.build(COPY_WAIT_MS)) return null
    const { dir, watch } = this.#copy
    this.#mirror.attach(dir)
    new LocalFiles(this.options, dir).prepare()
    this.#copy.times.repair(watch)
    await nextFileTime()
    const isIgnored = (path: string) => this.#local.has(path) || isReaderTable(`${dir}/${path}`)
    this.#writable = new WritableFiles(watch, isIgnored, (path) => this.#isDisposable(path))
    const freePort = await findFreePort(this.words)
    this.#server = new WebServer(this.words, dir, this.folder, {
      ...this.options,
      bin: this.#mirror.bin,
      freePort,
      isReader: true
    })
    return this.#server
  }

  async #acceptStart(server: WebServer): Promise<void> {
    await server.finishStart(SETTLE_MS)
    this.#mirror.collect(() => server.pids())
    const copy = this.#copy
    this.#byStart.paths.clear()
    const changed = (await this.#observe(server)).changes.map(({ path }) => path)
    const isPlainData = (path: string) => !path.endsWith('/') && !copy.databaseOf(path) && !this.#isDisposable(path)
    this.#byStart.record(changed, changed.some(isPlainData))
    this.#hasStarted = true
    copy.times.noteFolders(copy.agreed)
    this.#isMirrorChanged = this.#hasChangedData = false
    copy.writes.clear()
  }
}
