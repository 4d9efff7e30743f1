/**
 * Stops a server within a ledger, with all that it saves after it has responded. staying.ts decides when that is needed.
 *
 * The server is drained, gets SIGTERM, and is drained again. Draining runs the timers of the next minute, which takes no
 * real time in the agreed world. Nothing of the server is left afterwards, so it can write nothing later.
 *
 * A timer beyond that minute may be a save, but also a job that must not run early, as one that deletes what has expired.
 * That matters if a request has succeeded and nothing was written for it. The adapter then probes: it runs the timers of a
 * whole day. If the server writes nothing, as after a login, all is well. Otherwise the ledger is executed again without
 * the probe, and unless the shutdown makes up for that timer, those requests are refused.
 */

import { statSync } from 'node:fs'
import { marks } from '../../sdk/node/marks.ts'
import { runningNow } from '../../sdk/node/running-clock.ts'
import { type FileChanges, nextFileTime } from '../changes.ts'
import { type AdapterOptions, maySaveAnyTime } from '../options.ts'
import { failLedger } from '../program.ts'
import { retries } from '../undo-request.ts'
import { findDatabases } from '../wal.ts'
import { world } from '../world.ts'
import { type HttpRequest, SAVES_LATE } from './message.ts'
import type { WebServer } from './server.ts'
import { isMeantToRead } from './writing-paths.ts'

export const DRAIN_MS = 60_000
/** A debounced save may ask the wall clock whether its time has come. That clock moves only this far, as jobs go by it. */
export const WALL_MS = 5000
export const PROBE_MS = 25 * 3_600_000
const POLL_MS = 50
/** A note has at most 32 KiB. */
const REFUSED_MAX = 4000

const TOO_LATE =
  'the request has written nothing, and a timer of the server writes more than a minute later. If that is its save, let the server save before it responds, or on SIGTERM too. If the request only reads, list its path in "reads". Only if no save waits for a timer, set "linger": 0 in "adapteroptions" of contract.json'
const ENDED =
  'the request has written nothing, and a timer has ended the server before it could save: `hp-p2p logs` has its last lines. If nothing was to be saved, set "linger": 0 in "adapteroptions" of contract.json'
export const STAYS_BUSY =
  'the server was still at work when it had to stop, so it may not have saved: raise "timeout" in "adapteroptions" of contract.json, or turn its background work off'

/** What an abandoned run of this execution has found at its end. */
type Finding =
  /** `first` is the number of the first request without a save. */
  | { kind: 'probed'; first: number; hasTimerWritten: boolean }
  /** A server with a past has ended without a save, so the next run may probe a new one. */
  | { kind: 'ended' }
  /** Without `requests`, all are refused. */
  | { kind: 'refused'; text: string; requests?: number[] }

interface Unsaved {
  number: number
  message: typeof marks.current
}

export const mustSave = (request: HttpRequest, { reads }: AdapterOptions): boolean =>
  !isMeantToRead(reads, request) || request.headers.some(([name]) => name === SAVES_LATE[0])

export class LateWrites {
  private readonly options: AdapterOptions
  private readonly changes: FileChanges
  private readonly collect: () => Promise<unknown>
  /**
   * Set while a server ends for which no request could be refused. A kill might leave half a file, so only the node's limit
   * ends that wait, and the node then discards the execution.
   */
  mayTakeLong = false
  /** Counts the requests of this ledger. */
  #count = 0
  /** Those that have succeeded without writing data. */
  #unsaved: Unsaved[] = []
  /** When the last request began, if it is one of them. */
  #unsavedSinceNs: bigint | undefined

  /** @param collect brings into the state what has been saved beside the code */
  constructor(options: AdapterOptions, changes: FileChanges, collect: () => Promise<unknown>) {
    this.options = options
    this.changes = changes
    this.collect = collect
  }

  /** How long a server that is to end may compute. */
  get #busyMs(): number {
    return this.mayTakeLong ? Number.POSITIVE_INFINITY : this.options.timeout * 1000
  }

  /** Call this for each request. Returns the reason if an earlier run has found that it cannot be saved. */
  admit(): string | undefined {
    const number = this.#count++
    for (const found of retries.findings<Finding>())
      if (found.kind === 'refused' && found.requests?.includes(number) !== false) return found.text
  }

  /** Call this once the server is quiet. @param isSaved tells whether the request has written data */
  noteResponse(request: HttpRequest, status: number, beganNs: bigint, isSaved: () => boolean): void {
    const isUnsaved = maySaveAnyTime(this.options) && mustSave(request, this.options) && status < 400 && !isSaved()
    if (isUnsaved) this.#unsaved.push({ number: this.#count - 1, message: marks.current })
    this.#unsavedSinceNs = isUnsaved ? beganNs : undefined
  }

  endLedger(): void {
    this.#count = 0
    this.#unsaved = []
  }

  /**
   * Lets the server save all that it has, and ends it. If it cannot, its requests are undone and this never resolves.
   *
   * @param mayProbe false if to undo the ledger would lose an earlier save
   * @param hasStayed its memory holds earlier ledgers, which the run after a probe would lack
   */
  async stop(server: WebServer, mayProbe: boolean, hasStayed: boolean): Promise<void> {
    const unsaved = this.#unsaved.splice(0)
    const hasNoSave = unsaved.length > 0 && (await this.#watch('findDataSince', this.#unsavedSinceNs))
    const isUnsaved = async () => hasNoSave && (await hasNoSave())
    const requests = unsaved.slice(0, REFUSED_MAX).map(({ number }) => number)
    const wasAlive = server.isAlive
    if (!maySaveAnyTime(this.options)) await world.pass(this.options.linger ?? 0)
    else if (!(await this.drain(server, isUnsaved))) await this.refuse(server, STAYS_BUSY)
    await this.checkPort(server)
    if (wasAlive && !server.isAlive && (await isUnsaved()))
      await this.#undo(server, { kind: 'refused', text: ENDED, requests }, unsaved[0]?.message)
    const hasTimer = mayProbe && world.isLogical && world.findFirstTimer(PROBE_MS) !== null
    if (unsaved[0] === undefined || !hasTimer || !(await isUnsaved())) return await this.#end(server)

    const { number: first, message } = unsaved[0]
    if (hasStayed) {
      await this.#end(server)
      if (await isUnsaved()) await this.#undo(server, { kind: 'ended' }, message)
      return
    }
    const probed = retries.findings<Finding>().find((found) => found.kind === 'probed' && found.first === first)
    if (probed?.kind === 'probed') {
      await this.#end(server)
      if (probed.hasTimerWritten && (await isUnsaved()))
        await this.#undo(server, { kind: 'refused', text: TOO_LATE, requests }, message)
      return
    }
    const isUntouched = await this.#watch('findSince')
    world.runAhead(PROBE_MS, 'both')
    const hasTimerWritten = !(await isUnsaved())
    const hasSurvived = server.isAlive
    if (!hasTimerWritten) await this.#end(server)
    if (!hasSurvived || !(await isUntouched()))
      await this.#undo(server, { kind: 'probed', first, hasTimerWritten }, message)
  }

  /** Call this once the server's timers have run. One may have opened the port for which the requests were meant. */
  async checkPort(server: WebServer): Promise<void> {
    const doubt = server.findPortDoubt()
    if (doubt !== null) await this.refuse(server, doubt)
  }

  /** Refuses all requests of the ledger. */
  refuse(server: WebServer, text: string): Promise<never> {
    return this.#undo(server, { kind: 'refused', text })
  }

  async #end(server: WebServer): Promise<void> {
    if (!(await this.terminate(server))) await this.refuse(server, STAYS_BUSY)
  }

  /** Sends SIGTERM, lets the server save, and kills what is left. Returns false if that was still at work. */
  async terminate(server: WebServer): Promise<boolean> {
    const limitMs = this.options.timeout * 1000
    server.terminate()
    let isQuiet: boolean
    // Many servers only close their port, and a timer then keeps them alive.
    if (maySaveAnyTime(this.options)) isQuiet = await this.drain(server, async () => server.isAlive)
    else {
      world.releaseTimers()
      isQuiet = (await server.endsWithin(limitMs)) || (await server.settle(limitMs))
    }
    await server.kill()
    return isQuiet
  }

  /** Runs the timers of a server that is about to end. Returns false if it stays busy. */
  async drain(server: WebServer, isAwaited: () => Promise<boolean>): Promise<boolean> {
    if (!(await this.awaitRealTimers(server, isAwaited))) return false
    world.runAhead(DRAIN_MS, 'monotonic')
    if (world.isLogical && world.findFirstTimer(WALL_MS) !== null) {
      const hasNoSave = await this.#watch('findDataSince')
      world.skip(WALL_MS)
      // The save may hold the time, so the next ledger must come after it.
      if (!(await hasNoSave())) world.owe(WALL_MS)
    }
    return await server.settle(this.#busyMs)
  }

  /** Lets real time pass for timers that the agreed world does not run, while `isAwaited`. Returns false for a busy server. */
  async awaitRealTimers(server: WebServer, isAwaited: () => Promise<boolean>): Promise<boolean> {
    if (!(await server.settle(this.#busyMs))) return false
    const endMs = runningNow() + Math.min(WALL_MS, this.options.timeout * 1000)
    while (world.findFirstTimer(0) === 0 && runningNow() < endMs && (await isAwaited())) await world.pass(POLL_MS)
    return true
  }

  /**
   * Returns a search for a file that the server has saved since now. It leaves out what a server does as it merely closes
   * its files: to remove some, and to move the pages of a write-ahead log into its database.
   */
  async watchSaves(): Promise<() => Promise<string | null>> {
    const { root } = this.changes
    const hasPages = (database: string) => Boolean(statSync(`${database}-wal`, { throwIfNoEntry: false })?.size)
    const databases = findDatabases(root).logged.filter(hasPages)
    const excused = new Set(databases.map((database) => database.slice(root.length + 1)))
    const sinceNs = await nextFileTime()
    return async () => {
      await this.collect()
      const path = this.changes.findDataSince(sinceNs, excused)
      return path?.endsWith('/') ? null : path
    }
  }

  /** Returns a test of whether the state is still as it is now, or was at that time. */
  async #watch(find: 'findSince' | 'findDataSince', fromNs?: bigint): Promise<() => Promise<boolean>> {
    const sinceNs = fromNs ?? (await nextFileTime())
    return async () => {
      await this.collect()
      return this.changes[find](sinceNs) === null
    }
  }

  async #undo(server: WebServer, finding: Finding, message?: Unsaved['message']): Promise<never> {
    await server.kill()
    if (retries.areOffered && this.#count > 0) return await retries.undoAtEnd(finding, message)
    failLedger(finding.kind === 'refused' ? finding.text : TOO_LATE)
  }
}
