/**
 * Serves reads, such as GET requests, outside of any ledger. The server runs on a private copy of the state
 * (state-copy.ts). After each read, `#observe` finds what it has changed there, `judgeRead` decides whether it needs a
 * ledger (read-verdict.ts), and `#answer` acts on that.
 *
 * Reads run one at a time, and each is judged once the server is quiet (../quiet.ts). So whatever has been written since the
 * last one was written by that read. If the server stays busy, the read is left to a ledger. A short timer that the read has
 * set is awaited (read-timers.ts).
 *
 * Before each read, the copy is brought up to date. SQLite databases are refreshed while the server is paused, because
 * SQLite notices such a change. After any other change the server restarts, because it may have cached the file, unless
 * passing-writes.ts finds that it has not, or the option `keepreader` says so.
 */
import { dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { FileChanges, isReaderTable, nextFileTime } from '../changes.js'
import { isDatabaseLog } from '../database-logs.js'
import type { Entries } from '../files.js'
import { LocalFiles } from '../local.js'
import { listHolds, listOpenFiles } from '../machine.js'
import { Mirror } from '../mirror.js'
import { type AdapterOptions, disposableOf } from '../options.js'
import { asStart, markFailedStart, warnOperator } from '../program.js'
import { whileStopped } from '../quiet.js'
import { agreedStateDir, isNearlyFull } from './copy-layout.js'
import { type Change, findEntry, nameOf } from './disposable.js'
import { exchange, type Miss, type Received } from './exchange.js'
import { hasOnlyNewChangeTime, type Write } from './folder-watch.js'
import { FIRST_PART, type Header, type HttpRequest, SAVES_LATE, STARTING, WRITES } from './message.js'
import { NewCookies } from './new-cookies.js'
import { fetchPart, type Part, type Send } from './parts.js'
import { keepsAccessTimes, PassingWrites } from './passing-writes.js'
import { ReadTimers } from './read-timers.js'
import {
  DROPPED,
  describeWrites,
  encodeAnsweredWrite,
  encodeNames,
  encodeNewCookie,
  findCover,
  judgeRead,
  type ReadFacts,
  WITHOUT_PAGE,
  WROTE
} from './read-verdict.js'
import { describeMiss, ownResponse, toMessage } from './responses.js'
import { PortClash, StartFailure, WebServer } from './server.js'
import { findFreePort } from './shared-loopback.js'
import { StartChanges } from './start-changes.js'
import { type ChangedBlocks, StateCopy } from './state-copy.js'
import { UploadedBodies } from './uploaded-bodies.js'
import { withReadValidators } from './validators.js'
import { WritableFiles } from './writable-files.js'
import { isExceptedPath } from './writing-paths.js'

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
/** A later write may have followed the response, which a starved adapter notices late. */
const PROMPT_MS = 100
/** The next read waits while one is repeated, so that may take only this share of `timeout`. */
const REPEAT_SHARE = 0.3
/** A look at the copy that is younger than this serves the next read too. */
const LOOK_MS = 100
/** After a `PortClash`, reads are left to the ledgers for this long. */
const CLASH_MS = 60_000
const SHOWN_NAME_MAX = 400
const NO_PORT = 'without a sandbox, reads need a server that starts on the port in the variable PORT: send a request'
const STILL_STARTING = "the server is starting: ask again. If that lasts, the node's log/reads has its last lines"
const STAYS_BUSY =
  'The server stays busy after a read, which therefore takes a ledger. One that can have none loses what it saves later. Turn its background work off, or list the paths that never write after a "!" in "writes".'
const NEEDS_LEDGER = 'this request changes the state, which a read cannot: send a request'
const TOO_LARGE = 'this request needs a ledger, and its response is too large for one'

/** The empty `WROTE` keeps these ledgers within the node's budget, from which only the paths of `writes` are exempt. */
const refuseForPort = (): Buffer => ownResponse(405, NO_PORT, WRITES, encodeNames(WROTE, []))

interface Findings extends Pick<ReadFacts, 'changes' | 'stray' | 'isBusy'> {
  /** A change may have been made through a mapping, so no time tells when. */
  isUndated: boolean
}

export class ReadServer {
  readonly #copy: StateCopy
  readonly #byStart: StartChanges
  readonly #mirror: Mirror
  readonly #local: LocalFiles
  readonly #disposable: readonly string[]
  readonly #cookies = new NewCookies()
  readonly #timers = new ReadTimers()
  #server: WebServer | null = null
  #writable: WritableFiles | null = null
  /** Exists once the server has started. */
  #passing: PassingWrites | null = null
  #beforeStart: Entries = new Map()
  /** The version of the state that the copy knows of. */
  #version: string | null = null
  readonly #reported = new Set<string>()
  /** The last request that this run of the server has got. */
  #last: HttpRequest | null = null
  /** When the copy was last found untouched, unless a request has come since. */
  #cleanAtMs: number | null = null
  #isMirrorChanged = false
  /** True once a read has needed a ledger. From then on, the writes of timers must not be blamed on the next read. */
  #writesData = false
  /** False if nobody misses what the last request saves late: a ledger has got it too, or it is a repetition or excepted. */
  #mayLoseSave = false
  #clashEndsMs = 0
  #wasBusy = false
  #seesReads = false

  /** @param copyDirs the places for the copy, the fastest first. They are replaced. */
  constructor(
    private readonly words: readonly string[],
    private readonly options: AdapterOptions,
    stateDir: string,
    private readonly folder: string,
    ...copyDirs: string[]
  ) {
    const uploads = new UploadedBodies(options, stateDir)
    this.#copy = new StateCopy(agreedStateDir ?? stateDir, copyDirs, (path) => uploads.has(path))
    this.#byStart = new StartChanges(this.#copy)
    this.#local = new LocalFiles(options, stateDir)
    this.#mirror = new Mirror(options, stateDir, 'adapter-read-program')
    this.#disposable = disposableOf(options)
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
    await this.#follow()
    const wasListening = this.#passing !== null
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
    this.#last = request
    this.#cleanAtMs = null
    await this.#timers.beginRead(server)
    const beganMs = performance.now()
    const part = await fetchPart(send, request, cursor)
    if (part === 'changed') return ownResponse(409, 'the response has changed since its first part: ask again')
    // A repetition must be likely to end in its time, and that must end before the node's limit for the read.
    const nowMs = performance.now()
    const mayRepeat = nowMs - beganMs < this.#repeatMs / 2 && nowMs < endMs
    // The wait for a busy server was in vain at the first part already.
    const leftMs = this.#wasBusy && (cursor ?? FIRST_PART) !== FIRST_PART ? null : endMs - nowMs
    const result = typeof part === 'string' ? part : await this.#answer(server, request, part, { mayRepeat, leftMs })
    if (typeof result === 'string') await this.stop()
    if (result === 'again') return await this.serve(request, version, cursor, endMs)
    if (result === 'broken' && wasListening) return await this.serve(request, version, cursor)
    return typeof result === 'string' ? ownResponse(...describeMiss(result, timeout)) : result
  }

  /** Kills the server without a grace period, since nothing that it would save is kept. */
  async stop(): Promise<void> {
    await this.#server?.kill()
    this.#server = null
    this.#last = null
    this.#timers.forgetThreads()
    this.#isMirrorChanged = this.#wasBusy = this.#mayLoseSave = false
    this.#passing = null
  }

  get #repeatMs(): number {
    return REPEAT_SHARE * this.options.timeout * 1000
  }

  /** A user's file must be compared and undone as any data is, because its ledger may never come. */
  #isDisposable(path: string): boolean {
    const facts = { isOwnList: this.options.disposable !== undefined, request: this.#last }
    return findCover(this.#markStore({ path }), this.#disposable, facts) !== undefined
  }

  /** A log that the start has loaded is an append-only store, unless the project's own list says otherwise. */
  #markStore(change: Change): Change {
    const { path } = change
    if (!path.endsWith('.log')) return change
    const isLoaded = this.options.disposable === undefined && this.#passing?.wasReadAtStart(path)
    return { ...change, isStore: isLoaded || isDatabaseLog(this.#copy.dir, path) }
  }

  /** What the start has made counts as agreed, because the ledgers' server makes it too. */
  #removesAgreed({ path, before, after }: Write): boolean {
    const isAgreed = this.#copy.agreed.has(path) || [path, `${path}/`].some((each) => this.#byStart.paths.has(each))
    return isAgreed && before !== undefined && before.isDirectory() !== after?.isDirectory()
  }

  /** Finds what the server has changed since the last call. */
  async #observe(server: WebServer, waitMs = SETTLE_MS): Promise<Findings> {
    return await this.#scan(server, !(await server.settle(waitMs)))
  }

  /** @param countsTimes a new time is a change too. For a GET it is none, as many pages touch their session or a lock. */
  async #scan(server: WebServer, isBusy: boolean, countsTimes = false): Promise<Findings> {
    const copy = this.#copy
    const suspects = (await this.#writable?.findSuspects(server.pids()))?.filter((path) => !copy.writes.has(path)) ?? []
    this.#isMirrorChanged ||= this.#mirror.isChanged()
    const stray = this.#isMirrorChanged ? this.#mirror.collect(() => server.pids()) : null
    const found = (await copy.scan(suspects)).filter(({ path }) => !this.#local.has(path))
    const dated = found.flatMap(({ path, before, after }) => (before?.ctimeNs === after?.ctimeNs ? [] : path))
    this.#writable?.follow(dated)
    for (const { path } of found) if (this.#byStart.isHarmless(path, countsTimes)) copy.writes.delete(path)
    const writes = found.filter(({ path }) => copy.writes.has(path))
    for (const write of writes) this.#passing?.note(write)
    const compare = (path: string): Change[] => {
      // A start script may set the owner of all files, which must not make each session count as written.
      const isDropped = this.#isDisposable(path) && !hasOnlyNewChangeTime(copy.writes.get(path))
      const isChanged = isDropped || this.#byStart.paths.has(path) || (countsTimes && copy.hasNewTime(path))
      const changes = isChanged ? [{ path }] : copy.compare(path)
      if (changes.length === 0 && (copy.databaseOf(path) === null || copy.isIntact(path))) copy.forgetWrite(path)
      return changes.map((change) => this.#markStore(change))
    }
    const removed = new Set(writes.flatMap((write) => (this.#removesAgreed(write) ? write.path : [])))
    const changes = [...new Set(writes.map(({ path }) => copy.databaseOf(path) ?? path))].flatMap((path) =>
      compare(path).map((change) => (removed.has(path) ? { ...change, isRemoved: true } : change))
    )
    // Wait for a tick of the file clock, so that the next write gets a time that the copy has not seen.
    if (dated.length > 0) await nextFileTime()
    this.#cleanAtMs = changes.length === 0 && !isBusy ? performance.now() : null
    return { changes, stray, isBusy, isUndated: changes.some(({ path }) => suspects.includes(path)) }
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
      request,
      status: response.status,
      isExcepted,
      isLarge: header !== null,
      isOwnList: this.options.disposable !== undefined,
      hasReadOnlyFiles: this.#copy.links.size > 0
    }
    let verdict = judgeRead(facts, this.#disposable)
    const awaitsTimer = dueMs !== null && !verdict.needsLedger && !facts.isBusy && !isExcepted
    if (awaitsTimer) {
      await delay(Math.max(0, dueMs - performance.now()))
      const later = await this.#scan(server, !(await server.settle(SETTLE_MS)), request.method === 'POST')
      Object.assign(facts, later, { changes: [...facts.changes, ...later.changes], stray: later.stray ?? facts.stray })
      verdict = judgeRead(facts, this.#disposable)
      this.#timers.noteOutcome(server, verdict.needsLedger)
    }
    this.#wasBusy = facts.isBusy === true
    if (facts.isBusy && !isExcepted && this.#isNews(STAYS_BUSY)) console.error(`[adapter] ${STAYS_BUSY}`)
    // On a slow machine, a timer may have run out before the look for it.
    const { sentMs = Date.now(), headMs = Date.now() } = response.times ?? {}
    const lateNs = BigInt(Math.min(headMs, sentMs + PROMPT_MS)) * 1_000_000n
    // That search leaves out logs, and would miss a user's file with such a name.
    const isUsers = ({ path }: Change) => findEntry(this.#disposable, { path }) && !this.#isDisposable(path)
    const hasSavedLate = () =>
      facts.isUndated || facts.changes.some(isUsers) || new FileChanges(this.#copy.dir).findDataSince(lateNs) !== null
    return { facts, verdict, late: verdict.needsLedger && (awaitsTimer || hasSavedLate()) ? [SAVES_LATE] : [] }
  }

  async #answer(
    server: WebServer,
    request: HttpRequest,
    part: Part,
    { mayRepeat, leftMs }: { mayRepeat: boolean; leftMs: number | null }
  ): Promise<Buffer | Miss | 'again'> {
    const [response, header] = [withReadValidators(part.response, this.#copy), part.header]
    const { facts, verdict, late } = await this.#judge(server, request, part, leftMs)
    if (verdict.needsLedger && this.#byStart.lacksHashes) return 'again'
    this.#writesData ||= verdict.needsLedger
    this.#mayLoseSave = !verdict.needsLedger && !facts.isExcepted
    // A ledger would undo the request for its size, which restarts the servers of all nodes.
    if (verdict.needsLedger && header !== null) {
      const text = `${TOO_LARGE}. ${describeWrites(verdict.written)}`
      console.error(`[adapter] A download is refused: ${text}`)
      return ownResponse(502, text, encodeNames(WROTE, verdict.written))
    }
    // The cookies of a failure say nothing about those of the program's pages.
    const isServed = !response.isCut && response.status < 500
    // Given an answer, the node takes no ledger for a method without a page.
    const mayAnswer = verdict.needsLedger && verdict.isInDoubt && !WITHOUT_PAGE.includes(request.method)
    if (mayAnswer) {
      // A read that gets no ledger loses its replaced ids, so a cookie that is merely renewed must not count as one.
      const findReplaced = () => this.#cookies.findReplaced(request, response)
      if (mayRepeat && isServed && !facts.isBusy && findReplaced().length > 0) {
        await this.#cookies.learn(request, response, (each) => this.#repeat(server, each))
        // The repetition has written again, which must not pass for the write of a timer.
        if (this.#server !== null) await this.#observe(server)
      }
      return toMessage(response, request, [...encodeAnsweredWrite(verdict.written, findReplaced()), ...late])
    }
    if (verdict.needsLedger) return ownResponse(405, NEEDS_LEDGER, WRITES, encodeNames(WROTE, verdict.written), ...late)
    const news = verdict.droppedBy.filter((entry) => this.#isNews(entry))
    const marks: Header[] = news.length > 0 ? [encodeNames(DROPPED, news)] : []
    for (const entry of news) console.error(`[adapter] A read's write is thrown away, because of ${entry}`)
    if (header !== null) marks.push(header)
    // A ledger for a new cookie would fail at what the page writes beside the code.
    else if (!facts.isExcepted && facts.stray === null && isServed) {
      const hasNewCookie = () => this.#cookies.find(request, response).length > 0
      if (mayRepeat && hasNewCookie())
        await this.#cookies.learn(request, response, (each) => this.#repeat(server, each))
      if (hasNewCookie()) marks.push(encodeNewCookie(this.#cookies.findReplaced(request, response)))
    }
    return toMessage(response, request, marks)
  }

  #isNews(topic: string): boolean {
    return this.#reported.size < this.#reported.add(topic).size
  }

  async #repeat(server: WebServer, request: HttpRequest): Promise<Received | null> {
    this.#mayLoseSave = false
    this.#cleanAtMs = null
    const response = server.address ? await exchange(server.address, request, this.#repeatMs) : 'broken'
    await (typeof response === 'string' ? this.stop() : server.settle(SETTLE_MS))
    return typeof response === 'string' ? null : response
  }

  /** Discards what the last read has written and catches up with the state, by a refresh or by stopping the server. */
  async #follow(): Promise<void> {
    const [server, copy, passing, last] = [this.#server, this.#copy, this.#passing, this.#last]
    if (server === null) return
    // A server that is still starting is not restarted for a changed database, or a slow one might never finish.
    if (passing === null) return [...copy.changed].every((path) => copy.databaseOf(path)) ? undefined : this.stop()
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
    if (this.options.restart || this.#isMirrorChanged) return await this.stop()
    if (last !== null && !this.options.keepreader) await passing.test(() => this.#repeat(server, last))
    const pids = server.pids()
    if (this.#server === null || !(await whileStopped(pids, () => this.#repair(pids, passing)))) await this.stop()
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

  /** Puts the copy right under a paused server. Returns false if that must restart instead. */
  #repair(pids: number[], passing: PassingWrites): boolean {
    const copy = this.#copy
    const isOther = (path: string) => copy.databaseOf(path) === null && !this.#local.has(path)
    const paths = [...copy.writes.keys(), ...copy.changed]
    const databases = [...new Set(paths.flatMap((path) => copy.databaseOf(path) ?? []))]
    const holds = paths.some(isOther) ? listHolds(pids, copy.dir) : new Map<string, never>()
    const open = databases.length > 0 ? listOpenFiles(pids) : []
    if (holds === null || open === null || !copy.hasRoomFor([...copy.changed])) return false
    const remedies = [...copy.writes.values()].flatMap((write) =>
      isOther(write.path) ? { path: write.path, remedy: passing.chooseRemedy(write, holds.get(write.path)) } : []
    )
    for (const path of [...copy.changed].filter(isOther))
      remedies.push({ path, remedy: passing.canBringIn(path, holds.get(path)) ? 'restore' : 'restart' })
    const isAddedOrGone = (path: string) => copy.agreed.has(path) !== copy.watch.entries.has(path)
    for (const each of this.options.keepreader ? remedies : []) {
      const needsLink = isAddedOrGone(each.path) && this.#mirror.isCompanion(each.path)
      if (each.remedy === 'restart' && !needsLink && passing.canReplace(each.path, holds.get(each.path)))
        each.remedy = 'restore'
    }
    if (remedies.some(({ remedy }) => remedy === 'restart')) return false
    if (!databases.every((path) => copy.canRefresh(path) && copy.refresh(path, open))) return false
    // A folder comes before its content.
    const restored = [...new Set(remedies.flatMap(({ path, remedy }) => (remedy === 'restore' ? path : [])))].sort()
    for (const path of restored) copy.restore(path, holds.has(path))
    if (this.options.keepreader) {
      const folders = new Set(restored.map(dirname).filter((folder) => folder === '.' || copy.agreed.has(folder)))
      for (const folder of folders) copy.sortListing(folder)
      for (const path of restored) this.#byStart.paths.delete(path)
    }
    for (const path of databases) this.#byStart.paths.delete(path)
    this.#writable?.follow(restored, true)
    copy.times.repair(copy.watch)
    copy.writes.clear()
    copy.changed.clear()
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
    this.#beforeStart = new Map(watch.entries)
    this.#seesReads = await keepsAccessTimes(dir)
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
    // Events do not tell access times, so this makes the scan list everything.
    copy.watch.close()
    this.#byStart.paths.clear()
    const changed = (await this.#observe(server)).changes.map(({ path }) => path)
    const isPlainData = (path: string) => !path.endsWith('/') && !copy.databaseOf(path) && !this.#isDisposable(path)
    this.#byStart.record(changed, changed.some(isPlainData))
    this.#passing = new PassingWrites(copy, (path) => this.#isDisposable(path), this.#seesReads, this.#beforeStart)
    copy.times.noteFolders(copy.agreed)
    this.#isMirrorChanged = false
    copy.writes.clear()
  }
}
