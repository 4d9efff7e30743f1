/**
 * Runs the web server that serves the requests of ledgers, and therefore writes the replicated state.
 *
 * A node can restart at any time, and all nodes must still produce the same responses and files. Hence these rules:
 *
 * - The server starts with the first request that needs it, or in the trial of a deploy, and never for an idle ledger.
 * - Requests run one at a time, and each waits until the server is quiet: all its threads sleep (../quiet.ts).
 * - The server stays from ledger to ledger, unless it must be stopped for a save (staying.ts, late-writes.ts).
 * - A request that gets no valid response is undone: the server is killed, and the node executes the ledger again with
 *   that request answered by an error (../undo-request.ts). But a server that still serves is not killed if it remembers
 *   earlier ledgers. The request then keeps its effect, as behind any proxy.
 * - A ledger ends only after SQLite's write-ahead logs are checkpointed (state-logs.ts).
 *
 * A server may be dying of an earlier request, and drop the connection. A node with a new server would not see that. So
 * the request is undone and tried once more on a new server, and only a second failure gives 502.
 */

import { realpathSync, rmSync } from 'node:fs'
import { join, relative } from 'node:path'
import { HABITS_FILE } from '../../base/model/times-file.ts'
import { marks } from '../../sdk/node/marks.ts'
import { runningNow } from '../../sdk/node/running-clock.ts'
import type { LedgerBudget } from '../budget.ts'
import { FileChanges, fileClock, isReaderTable, nextFileTime } from '../changes.ts'
import { LocalFiles } from '../local.ts'
import { HAS_PROC, listMappedPaths } from '../machine.ts'
import { describeStray, Mirror } from '../mirror.ts'
import { type AdapterOptions, MIRROR_FOLDER, START_FACTOR, wantsTimes } from '../options.ts'
import { asStart, failLedger, markFailedStart, warnOperator } from '../program.ts'
import { retries } from '../undo-request.ts'
import { world } from '../world.ts'
import { withAgreedSource } from './connection.ts'
import { exchange, ledgerHooks, type Received } from './exchange.ts'
import { FileTimes, RECORD_WRITTEN } from './file-times.ts'
import { LateWrites, mustSave, STAYS_BUSY } from './late-writes.ts'
import { LocalPages } from './local-pages.ts'
import { type HttpRequest, parseResponse } from './message.ts'
import { NormalisedFiles } from './normalised-files.ts'
import { ProfilingRun } from './profiling-run.ts'
import { describeMiss, ownResponse, refuse, toMessage } from './responses.ts'
import { type Run, runOnNode } from './runs.ts'
import { StartFailure, WebServer } from './server.ts'
import { findFreePort } from './shared-loopback.ts'
import { StateLogs } from './state-logs.ts'
import { Staying } from './staying.ts'
import { UPLOADS_CHANGED, UploadedBodies } from './uploaded-bodies.ts'
import { withLedgerValidators } from './validators.ts'

/** At a ledger's end, the server must be idle for this long. That catches deferred work, such as `setTimeout(save)`. */
const HOLD_MS = 5
/** A server that has stayed is stopped before a restart. Its timers of up to this length still run, as they may save. */
const FAREWELL_MS = 5000
/** After a timeout, the clocks go this far beyond it, which no node's timers have reached. */
const TIMEOUT_MARGIN_MS = 1000
/** Once in a ledger, a server that has stayed gets this long to finish a request that has run out of time. */
const SLOW_REQUEST_MS = 10_000
const OVERDUE = 'Such a write can be lost, or make the nodes differ: `hp-p2p status` has the remedy'

/** How a request has failed. `again` gives it a second try on a new server, and `start` holds for the rest of the ledger. */
interface Failure {
  kind: 'again' | 'start' | 'time' | 'other'
  status: number
  text: string
}

function describeSilence(seconds: number, port: number | undefined): string {
  const where = port === undefined ? '' : ` on port ${port}`
  return `the server did not listen${where} within ${seconds} s: if it is only slow, raise "timeout" in "adapteroptions" of contract.json`
}

/** The node knows these words (src/contract/run/late-write-warning.ts). */
const warnOfOverdue = (path: string, when: string): void => warnOperator(`the server wrote ${path} ${when}. ${OVERDUE}`)

const warnOfStop = (cause: string): void =>
  warnOperator(`the server is stopped at the end of a ledger and loses its memory, because ${cause}.`)

export class LedgerServer {
  private readonly words: readonly string[]
  private readonly options: AdapterOptions
  private readonly stateDir: string
  private readonly folder: string
  /** The node starts the adapter of a newly deployed program with this variable. The trial is its first ledger. */
  isOnTrial = process.env.HP_TRIAL === '1'
  readonly #mirror: Mirror
  readonly #changes: FileChanges
  readonly #local: LocalFiles
  readonly #uploads: UploadedBodies
  readonly #late: LateWrites
  readonly #staying: Staying
  readonly #normalised: NormalisedFiles
  readonly #run: Run
  readonly #logs: StateLogs
  readonly #times: FileTimes
  readonly #pages = new LocalPages()
  #server: WebServer | null = null
  /**
   * True if the server's start has written to the state, and the network is too old for coordinated restarts. Every
   * node then stops its server after each ledger, so that all repeat those writes alike.
   */
  #isForOneLedger = false
  /** Why the server did not start in this ledger. */
  #startFailure: string | null = null
  /** Between ledgers, the file time at which the last one ended. Any later write is overdue. Null within a ledger. */
  #restsSinceNs: bigint | null = null
  /** When the last start of the server began. */
  #beganNs = 0n
  /** True if the server has run in an earlier ledger. */
  #hasStayed = false
  /** How many requests of this ledger have run out of time on a server that has stayed. */
  #timeouts = 0

  constructor(words: readonly string[], options: AdapterOptions, stateDir: string, folder: string) {
    this.words = words
    this.options = options
    this.stateDir = stateDir
    this.folder = folder
    this.#mirror = new Mirror(options, stateDir, MIRROR_FOLDER)
    this.#local = new LocalFiles(options, stateDir)
    this.#uploads = new UploadedBodies(options, stateDir)
    this.#changes = new FileChanges(
      stateDir,
      (path) => this.#local.has(path) || this.#uploads.has(path) || path === HABITS_FILE
    )
    this.#times = new FileTimes(stateDir, this.#changes.isIgnored, wantsTimes(options))
    this.#logs = new StateLogs(stateDir)
    // The server may be in the middle of a save, and must not replace a file between its copy and its link.
    const collect = async () => {
      if (!this.#mirror.isChanged()) return
      if (this.#server === null) this.#collect()
      else await this.#server.pauseFor(() => this.#collect(), options.timeout * 1000)
    }
    this.#late = new LateWrites(options, this.#changes, collect)
    this.#staying = new Staying(options, this.#changes, this.#late)
    this.#normalised = new NormalisedFiles(stateDir)
    this.#run = options.survey
      ? new ProfilingRun({
          stateDir,
          mirror: this.#mirror,
          server: () => this.#server,
          hasUnsaved: () => this.#staying.hasUnsaved,
          hold: (server) => this.#hold(server),
          shutDown: () => this.#shutDown()
        })
      : runOnNode((server) => this.#late.stop(server, !this.#staying.followsSave, this.#hasStayed), this.#changes)
  }

  /** @throws Refusal as `refuse` does, if the request has had no effect */
  async serve(request: HttpRequest, user: string, budget: LedgerBudget): Promise<Buffer> {
    await this.#beginLedger()
    const unsaved = this.#late.admit()
    const noted: Failure | undefined = unsaved ? { kind: 'other', status: 502, text: unsaved } : retries.noted()
    let result = noted ?? (await this.#try(request, user, budget))
    if (noted?.kind === 'again') await marks.uncounted(this.#retire())
    // The next request must not get the time and the bytes of the one that was undone.
    else if (noted && noted.kind !== 'start') {
      world.beginRequest()
      world.endRequest()
    }
    if (!Buffer.isBuffer(result) && result.kind === 'again') result = await this.#try(request, user, budget)
    if (Buffer.isBuffer(result)) return result
    const { kind, status, text } = result
    if (kind !== 'start' || this.#startFailure === null) console.error(`[adapter] ${text}`)
    if (kind === 'time') budget.noteTimeout(user)
    if (kind !== 'start') return refuse(status, `${text}; the request had no effect`)
    this.#startFailure = text
    return refuse(status, text)
  }

  /** Starts the server without a request. Many servers migrate their data then, and one that cannot must fail its trial. */
  async prove(): Promise<void> {
    this.#staying.forget()
    await this.#times.beginUncharged(this.isOnTrial)
    const server = this.#server ?? (await this.#start())
    if (typeof server === 'string') failLedger(server)
  }

  /** Leaves the state with all that the server has acknowledged, and in a form that is the same on all nodes. */
  async endLedger(ledgerHash: string): Promise<void> {
    this.#startFailure = null
    await this.#beginLedger()
    await this.#run.endLedger(async () => {
      // A server on trial ends too, so that its first write can be rehearsed.
      const ends = this.#staying.stopsEachLedger || (this.isOnTrial && this.#staying.isWatching) || this.#isForOneLedger
      if (ends) await this.#retire()
      else if (this.#server !== null) await this.#keep(this.#server)
      this.#logs.advance(ledgerHash)
      await this.#rest()
    })
  }

  async endIdleLedger(ledgerHash: string): Promise<void> {
    await this.#times.beginUncharged(this.isOnTrial)
    if (this.#server !== null && (await this.#staying.isDueWhenIdle(this.#server))) {
      const sinceNs = this.#restsSinceNs ?? 0n
      await this.#wake()
      if (this.#changes.findSince(sinceNs) !== null) this.#logs.advance(ledgerHash)
      return await this.#rest()
    }
    this.#times.saveFirst()
    if (this.#server === null) this.#mirror.buildAhead()
    else this.#local.remove()
  }

  /**
   * Shuts down a server that has stayed. The node asks for that before an execution, whose result then includes what the
   * server saves.
   */
  async stop(): Promise<void> {
    if (this.#server === null) return
    await this.#times.beginLedger()
    await this.#wake(FAREWELL_MS)
    const beganNs = await nextFileTime()
    const { isWatching } = this.#staying
    if (isWatching) await this.#staying.stopForRestart(this.#server)
    await this.#shutDown()
    const path = isWatching ? null : this.#changes.findDataSince(beganNs)
    if (path?.endsWith('/') === false) warnOfOverdue(path, 'when it was stopped')
    this.#staying.endLedger(true)
    await this.#checkpointLogs()
    this.#local.remove()
    this.#times.save([], await this.#removeLocks())
  }

  /** True if to undo this ledger would lose what earlier ones have left in the server's memory. */
  get #hasPast(): boolean {
    return (this.#server !== null && this.#hasStayed) || this.#staying.followsSave
  }

  /** Ends the requests of a server that should stay. */
  async #keep(server: WebServer): Promise<void> {
    await this.#hold(server)
    // A server with a mapping is stopped in any case, and a rehearsal would start it twice in each ledger.
    const mayRehearse = !this.#hasPast && this.#findMapped(server) === undefined
    if (!(await this.#staying.awaitSaves(server, mayRehearse))) {
      warnOfStop('it saves only when it is stopped, or minutes after its response')
      return await this.#retire()
    }
    await server.settle(this.options.timeout * 1000)
    await this.#late.checkPort(server)
    // The node cannot see later writes to a mapping, and would kill the server before it has saved.
    const mapped = this.#findMapped(server)
    if (mapped === undefined) return
    warnOfStop(`it keeps ${mapped} mapped for writing`)
    await this.#retire()
  }

  /** Returns a file of the state that the server has mapped for writing. */
  #findMapped(server: WebServer): string | undefined {
    const prefix = `${realpathSync(this.stateDir)}/`
    const paths = listMappedPaths(server.pids(), 'now')
    return paths.find((path) => path.startsWith(prefix) && !path.endsWith('-shm'))?.slice(prefix.length)
  }

  async #try(request: HttpRequest, user: string, budget: LedgerBudget): Promise<Buffer | Failure> {
    if (this.#startFailure !== null) return { kind: 'start', status: 503, text: this.#startFailure }
    const { timeout } = this.options
    if (this.#server?.hasEnded) {
      if (this.#hasStayed) warnOperator('the server is started again and loses its memory, because it has exited.')
      await this.#shutDown()
    }
    const isKept = this.#server !== null
    const server = this.#server ?? (await asStart(() => this.#start()))
    if (typeof server === 'string') return await this.#fail({ kind: 'start', status: 503, text: server }, this.#beganNs)
    const hasChangedUploads = this.#uploads.watch()
    const hasWrittenRecord = this.#times.watchRecord()
    const isExact = !retries.areOffered || mustSave(request, this.options)
    // A timer that is due now saves for an earlier request.
    if (isExact) world.catchUp()
    const beganNs = isExact || this.#times.areKept ? await nextFileTime() : fileClock()
    this.#times.beginRequest(beganNs)
    const beganMs = runningNow()
    const endMs = beganMs + timeout * 1000
    world.beginRequest()
    const got = server.address
      ? await exchange(withAgreedSource(server.address), request, timeout * 1000, ledgerHooks(server))
      : 'broken'
    const encode = (response: Received) =>
      request.isLocal ? this.#pages.send(response, request) : toMessage(response, request)
    const result = typeof got === 'string' ? got : encode(withLedgerValidators(got, this.#times.areKept))
    const isClean = () => this.#collect() === null && !hasChangedUploads() && !hasWrittenRecord()
    const keepEffect = (status: number, text: string, isLate = false) => {
      console.error(`[adapter] ${text}`)
      if (isLate) budget.noteTimeout(user)
      return ownResponse(status, `${text}; the request may have had an effect`)
    }
    if (typeof result === 'string') {
      // The server may have been dying of an earlier request, which a node that has just started it would not see.
      const kind = result === 'broken' && isKept ? 'again' : result === 'time' ? 'time' : 'other'
      const [status, text] = describeMiss(result, timeout)
      // A server that has left a body unread may store a part of it.
      const mayStay = result !== 'unread' || this.#staying.risksWrites
      if (mayStay && (await this.#survives(server, result === 'time')) && isClean())
        return keepEffect(status, text, result === 'time')
      return await this.#fail({ kind, status, text }, beganNs)
    }
    this.#run.noteDuration('requestMs', runningNow() - beganMs)
    // The server is about to be stopped, which would cut its work off.
    if (!(await server.settle(endMs - runningNow())) && this.#staying.stopsEachLedger)
      return await this.#fail({ kind: 'time', status: 504, text: STAYS_BUSY }, beganNs)
    const stray = this.#collect()
    if (stray !== null && this.#staying.risksWrites && this.#dropStrays() && isClean())
      return keepEffect(502, describeStray(stray))
    if (stray !== null) return await this.#fail({ kind: 'other', status: 502, text: describeStray(stray) }, beganNs)
    if (hasChangedUploads()) return await this.#fail({ kind: 'other', status: 502, text: UPLOADS_CHANGED }, beganNs)
    if (hasWrittenRecord()) return await this.#fail({ kind: 'other', status: 502, text: RECORD_WRITTEN }, beganNs)
    const refusal = budget.book(user, result)
    if (refusal !== null && this.#hasPast) return keepEffect(502, 'the response is too large for its ledger')
    if (refusal !== null) return await this.#fail({ kind: 'other', status: 503, text: refusal }, beganNs)
    const response = parseResponse(result)
    let hasWritten: boolean | undefined
    const isSaved = () => (hasWritten ??= this.#changes.findDataSince(beganNs) !== null)
    this.#late.noteResponse(request, response.status, beganNs, isSaved)
    this.#staying.noteResponse(request, response, isSaved)
    return result
  }

  /** True if the server has a past, and can go on after a request without a valid response. */
  async #survives(server: WebServer, isTimeout: boolean): Promise<boolean> {
    if (!this.#hasPast) return false
    const limitMs = this.options.timeout * 1000
    world.endRequest()
    const graceMs = this.#timeouts === 0 ? SLOW_REQUEST_MS : 0
    if (!(await marks.uncounted(server.settle(isTimeout ? graceMs : limitMs)))) return false
    // It is chance how far the timers have come.
    if (isTimeout) world.catchUp(++this.#timeouts * (limitMs + TIMEOUT_MARGIN_MS))
    return server.isServing
  }

  /** Removes what the server has written beside its code. Returns false if that comes back. */
  #dropStrays(): boolean {
    const dropped = new Set<string>()
    for (let stray = this.#collect(); stray !== null; stray = this.#collect()) {
      if (dropped.has(stray) || this.#mirror.bin === undefined) return false
      dropped.add(stray)
      rmSync(join(this.#mirror.bin, relative('bin', stray)), { recursive: true, force: true })
    }
    return true
  }

  /** Kills the server and has the request undone. */
  async #fail(failure: Failure, beganNs: bigint): Promise<Failure> {
    await this.#run.fail(failure, beganNs, async () => {
      await this.#server?.kill()
      this.#server = null
    })
    return failure
  }

  /** Returns the reason if the server does not start. */
  async #start(): Promise<WebServer | string> {
    this.#mirror.attach(this.stateDir)
    this.#local.prepare()
    this.#uploads.prepare()
    this.#logs.checkpoint()
    const seconds = START_FACTOR * this.options.timeout
    this.#beganNs = await this.#times.beginStart()
    const beganMs = runningNow()
    const server = new WebServer(this.words, this.stateDir, this.folder, {
      ...this.options,
      bin: this.#mirror.bin,
      // `check` runs two nodes at once.
      freePort: this.options.announce ? await findFreePort(this.words) : undefined
    })
    this.#server = server
    this.#hasStayed = false
    this.#pages.noteStart()
    this.#staying.noteStart()
    try {
      if (!(await server.waitForStart(this.options.timeout * 1000)))
        throw new StartFailure(describeSilence(seconds, this.options.port))
      this.#run.noteDuration('startMs', runningNow() - beganMs)
      await world.endStart()
      await server.finishStart(this.options.timeout * 1000, this.isOnTrial)
    } catch (error) {
      if (!(error instanceof StartFailure)) throw error
      markFailedStart(error.message)
      return error.message
    }
    const stray = this.#collect()
    if (stray !== null) return describeStray(stray)
    this.#local.noteStart()
    this.#times.endStart()
    this.#isForOneLedger = !retries.areOffered && this.#changes.findSince(this.#beganNs) !== null
    return server
  }

  #collect(): string | null {
    return this.#mirror.collect(() => this.#server?.pids() ?? [])
  }

  /** Further calls in a ledger do nothing. */
  async #beginLedger(): Promise<void> {
    await this.#times.beginUncharged(this.isOnTrial)
    this.#staying.beginLedger()
    await this.#wake()
  }

  /** A server that has stayed was paused since the last ledger. This lets its due timers run. */
  async #wake(beyondMs = 0): Promise<void> {
    const sinceNs = this.#restsSinceNs
    this.#restsSinceNs = null
    if (sinceNs === null || this.#server === null) return
    await this.#server.settle(this.options.timeout * 1000)
    // A node that catches up may get here within the tick of the last ledger's writes.
    if (fileClock() < sinceNs) await nextFileTime()
    world.catchUp(beyondMs)
    this.#collect()
    const path = this.#changes.findDataSince(sinceNs, this.#normalised.listUnwritten())
    if (path === null) return
    if (!this.#staying.isWatching) warnOfOverdue(path, 'after the ledger of its last request had ended')
    else if (!path.endsWith('/')) this.#staying.noteOverdue()
  }

  /** Gives the state its agreed form. Any write from now on is overdue. */
  async #rest(): Promise<void> {
    this.#mirror.fillCopiedLinks()
    const stray = this.#collect()
    if (stray !== null) warnOfOverdue(stray, 'beside its code')
    await this.#checkpointLogs()
    this.#local.remove()
    this.#staying.endLedger(this.#server !== null)
    const entries = await this.#removeLocks()
    this.#times.save(this.#server?.pids() ?? [], entries)
    this.#times.endLedger()
    this.#late.endLedger()
    this.#hasStayed = true
    this.#pages.endLedger()
    this.#timeouts = 0
    if (this.#server !== null) this.#normalised.expect(entries)
    this.#restsSinceNs = fileClock() + 1n
  }

  /** Removes LMDB's lock files, which hold thread ids, and lists the rest of the state. */
  async #removeLocks() {
    const entries = this.#times.list()
    const locks = [...entries.keys()].map((path) => `${this.stateDir}/${path}`).filter(isReaderTable)
    if (locks.length === 0) return entries
    // No server may go on with a removed lock. Where /proc shows that one maps it, the node ends that server.
    if (!HAS_PROC) await this.#server?.kill()
    for (const lock of locks) rmSync(lock)
    return this.#times.list()
  }

  async #hold(server: WebServer): Promise<void> {
    await Promise.all([server.settle(this.options.timeout * 1000, HOLD_MS), this.#times.endRequests()])
    world.skip(HOLD_MS)
  }

  /** Stops the server within a ledger. It may have yet to save what it has acknowledged there. */
  async #retire(): Promise<void> {
    const server = this.#server
    if (server === null) return
    await this.#hold(server)
    await this.#run.stop(server)
    this.#server = null
    const stray = this.#collect()
    if (stray !== null) await this.#late.refuse(server, describeStray(stray))
  }

  async #shutDown(): Promise<void> {
    world.releaseTimers()
    await this.#server?.stop(this.options.timeout * 1000)
    this.#server = null
    this.#collect()
  }

  /** A server that is in the middle of a transaction must stop for the checkpoint. */
  async #checkpointLogs(): Promise<void> {
    const locked = await this.#logs.checkpointUnder(() => this.#server?.pids() ?? [], world.isLogical)
    if (locked === null) return
    if (this.#server !== null) {
      warnOfStop(`the log of ${locked.slice(this.stateDir.length + 1)} is locked, or has grown beyond 4,062 pages`)
      await this.#retire()
    }
    this.#logs.checkpoint()
  }
}
