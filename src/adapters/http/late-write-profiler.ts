/**
 * Measures how long after its responses a server saves. This is part of the profiling run of `hp-p2p check`
 * (../profile.ts). It needs no further start of the server, and with the simulated clock (../world.ts) hardly any real time.
 *
 * The time from the last response to a periodic save is chance: it is whatever was left of the period. The worst case is
 * a request that comes just after a save. So once a late write has shown, the profiling run repeats the requests, waits for the
 * next save, and does both again at once. That second wait is a whole period, or the delay of a timer that each change
 * starts.
 */
import { type FileChanges, nextFileTime } from '../changes.ts'
import type { LateWrite, Profile } from '../profile.ts'
import { world } from '../world.ts'
import { isAcknowledged } from './late-writes.ts'
import type { HttpRequest } from './message.ts'

/** A write within this time after the responses is taken for their save. Ports that open late get this time too. */
const SHORT_MS = 5000
/** How long a profiling run looks for saves. Without the agreed world it must wait in real time, and does so only after a sign. */
const WATCH_MS = { logical: 65_000, real: 13_000 }
const STEP_MS_MIN = 50
/** A step is this share of the time that has passed. The first look is coarse, and a measurement fine. */
const STEP_SHARE = { look: 1 / 10, measure: 1 / 50 }
/** A server has run for at most this long at its first request. A timer of its start has no longer period than its age. */
const FIRST_AGE_MS = 2000
const MEASURED_MAX = 3
const TEXT_BYTES_MAX = 1024 * 1024

/** Saves that go to a new file each time differ only in a number or an id. */
const kindOf = (path: string): string => path.replace(/[\da-f-]{8,}|\d+/gi, '#')
/** SQLite moves the pages of its log into the database when it closes that. */
const databaseOf = (path: string): string => path.replace(/-(wal|journal)$/, '')

interface Server {
  /** Brings into the state what has been saved beside the code. */
  collect(): Promise<unknown>
  /** Sends a request again, and waits until the server is quiet. */
  repeat(request: HttpRequest): Promise<void>
}

export class LateWriteProfiler {
  private readonly changes: FileChanges
  private readonly server: Server
  private readonly lingerMs: number
  readonly #acknowledged: HttpRequest[] = []
  #unsaved = 0
  /** Some request has at most added lines to text files. Those may be logs, whatever their names. */
  #hasOnlyLogged = false
  /** Such files, as the last request has left them. */
  readonly #texts = new Map<string, string>()
  #firstNs: bigint | null = null
  readonly #late: LateWrite[] = []
  /** The late writes that came again when the requests were repeated. */
  readonly #repeatable: LateWrite[] = []

  constructor(changes: FileChanges, server: Server, lingerMs = 0) {
    this.changes = changes
    this.server = server
    this.lingerMs = lingerMs
  }

  /** Records a response. Call it once the server is quiet. */
  noteResponse(request: HttpRequest, status: number, beganNs: bigint): void {
    this.#firstNs ??= beganNs
    if (!isAcknowledged(request, status)) return
    this.#acknowledged.push(request)
    if (this.changes.findDataSince(beganNs) === null) this.#unsaved++
    const isAppended = this.#listFilesSince(beganNs).map((path) => this.#hasOnlyGrown(path))
    this.#hasOnlyLogged ||= isAppended.every(Boolean)
  }

  /** Call this after the last request. */
  async watch(): Promise<void> {
    if (this.#acknowledged.length === 0) return world.isLogical ? world.skip(SHORT_MS) : await world.pass(SHORT_MS)
    const neverSavesAtOnce = this.#unsaved === this.#acknowledged.length
    let measured = 0
    for (const { path, times } of await this.#look()) {
      const [firstMs = 0, lastMs = 0] = [times[0], times.at(-1)]
      // A save may take several steps. A timer that writes on and on has saved with its first.
      const seenMs = lastMs <= SHORT_MS && times.length <= 2 ? lastMs : firstMs
      const save: LateWrite = { path, afterMs: seenMs + FIRST_AGE_MS }
      this.#late.push(save)
      const isLikely = neverSavesAtOnce || seenMs <= SHORT_MS
      if (isLikely && !this.changes.isLog(path) && measured++ < MEASURED_MAX) await this.#measure(save, seenMs)
      if (!isLikely || (!neverSavesAtOnce && save.afterMs > WATCH_MS.real)) save.isDoubtful = true
    }
  }

  /** Stops the server, and reports what it has saved, and when. */
  async finish(shutDown: () => Promise<void>): Promise<Pick<Profile, 'late' | 'hasUnsaved' | 'atShutdown'>> {
    // The server gets something to save once more, to show whether `shutdown` could replace the wait.
    if (this.#repeatable.length > 0) await this.#repeatAll()
    const written = new Set(this.#firstNs === null ? [] : this.changes.listSince(this.#firstNs).map(databaseOf))
    const beganNs = await nextFileTime()
    await shutDown()
    const atEnd = this.#listFilesSince(beganNs)
    for (const save of this.#repeatable)
      save.isSavedAtEnd = atEnd.some((path) => kindOf(databaseOf(path)) === kindOf(databaseOf(save.path)))
    const isExplained = this.#late.some(({ path, isDoubtful }) => !isDoubtful && !this.changes.isLog(path))
    const hasUnsaved = this.#unsaved > 0 && !isExplained
    const mayBeUnsaved = hasUnsaved || (this.#hasOnlyLogged && !isExplained)
    const atShutdown = atEnd.flatMap((path) => {
      const isOnlyAtEnd = !written.has(databaseOf(path))
      return hasUnsaved || isOnlyAtEnd ? { path, isDoubtful: !(mayBeUnsaved && isOnlyAtEnd) } : []
    })
    return { late: this.#late, hasUnsaved, atShutdown }
  }

  #hasOnlyGrown(path: string): boolean {
    const text = this.changes.readText(path, TEXT_BYTES_MAX)
    const before = this.#texts.get(path) ?? ''
    this.#texts.set(path, text ?? '')
    return text?.endsWith('\n') === true && text.startsWith(before)
  }

  get #watchMs(): number {
    if (world.isLogical) return WATCH_MS.logical
    return Math.max(this.#unsaved > 0 ? WATCH_MS.real : SHORT_MS, this.lingerMs)
  }

  /** Returns each kind of path that the server writes by itself, with the times. */
  async #look(): Promise<{ path: string; times: number[] }[]> {
    const kinds = new Map<string, { path: string; times: number[] }>()
    let hasSaved = false
    // The kernel runs timers that send a signal or fill a descriptor, so those need real time.
    const isReal = (afterMs: number) => this.#unsaved > 0 && !hasSaved && afterMs < SHORT_MS
    for await (const { paths, afterMs } of this.#follow(STEP_SHARE.look, isReal)) {
      for (const path of paths) {
        const kind = kinds.get(kindOf(path)) ?? { path, times: [] }
        if (kind.times.at(-1) !== afterMs) kind.times.push(afterMs)
        kinds.set(kindOf(path), kind)
        hasSaved ||= !this.changes.isLog(path)
      }
    }
    return [...kinds.values()]
  }

  /** Leaves the save as it is if a repeated request changes nothing, as when the server refuses a duplicate. */
  async #measure(save: LateWrite, seenMs: number): Promise<void> {
    const first = await this.#timeNextSave(save.path)
    const second = first === null ? null : await this.#timeNextSave(save.path)
    if (first === null || second === null) return
    save.afterMs = Math.max(seenMs, first, second)
    this.#repeatable.push(save)
  }

  async #timeNextSave(path: string): Promise<number | null> {
    await this.#repeatAll()
    for await (const { paths, afterMs } of this.#follow(STEP_SHARE.measure))
      if (paths.some((each) => kindOf(each) === kindOf(path))) return afterMs
    return null
  }

  async #repeatAll(): Promise<void> {
    for (const request of this.#acknowledged) await this.server.repeat(request)
  }

  /** Lets time pass in growing steps, and yields the writes of each step that has any. */
  async *#follow(share: number, isReal = (_: number) => false): AsyncGenerator<{ paths: string[]; afterMs: number }> {
    let sinceNs = await nextFileTime()
    for (let afterMs = 0; afterMs < this.#watchMs;) {
      const stepMs = Math.max(STEP_MS_MIN, Math.round(afterMs * share))
      const clampedMs = afterMs < SHORT_MS ? Math.min(stepMs, SHORT_MS - afterMs) : stepMs
      if (world.isLogical && !isReal(afterMs)) world.skip(clampedMs)
      else await world.pass(clampedMs)
      await this.server.collect()
      afterMs += clampedMs
      if (this.changes.findSince(sinceNs) === null) continue
      const nextNs = await nextFileTime()
      const files = this.#listFilesSince(sinceNs)
      // A save may consist in removing a file.
      yield { paths: files.length > 0 ? files : this.changes.listSince(sinceNs), afterMs }
      sinceNs = nextNs
    }
  }

  #listFilesSince(timeNs: bigint): string[] {
    return this.changes.listSince(timeNs).filter((path) => !path.endsWith('/'))
  }
}
