/**
 * Lets a server keep its memory from ledger to ledger, and still brings its late saves into the ledger of their request.
 * Only a stop shows for sure that a server has saved all, and a stop destroys its memory. So the adapter learns how it
 * saves (save-habits.ts), in three ways:
 *
 * - A rehearsal. A server that has started in this ledger has no memory to lose. After its first writes it is drained and
 *   stopped, the ledger is undone, and the second run knows the result. For later writes, the node rehearses on a copy
 *   (untried-routes.ts), and asks for a restart if the stop or a distant timer (distant-save.ts) has saved there.
 * - A look ahead. After a write, the timers of the next seconds run at once. That makes the server's monotonic clock
 *   gain, so until a timer is known to save, a route gets only a few looks that find nothing.
 * - Waiting. Timers also run between requests, and the server is stopped before a restart. A write at such a time is
 *   taken for a late save if some confirmed write had saved nothing.
 *
 * Until it has learnt of a late save, a kill loses what the bare server would lose. The evidence for a stop must be strong,
 * because many servers write something as they end, and each stop logs their users out.
 *
 * Invariant: each decision follows from the state and from the ledgers since the server's start, so nodes that have started
 * it together decide alike. A node that has restarted alone may differ, and then all restart.
 */
import { formatUntried, MEMORY_LINE, type ServerMemory } from '../../base/model/server-memory.ts'
import { running } from '../../sdk/node/ledger-secrets.ts'
import { marks } from '../../sdk/node/marks.ts'
import type { FileChanges } from '../changes.ts'
import type { AdapterOptions } from '../options.ts'
import { retries } from '../undo-request.ts'
import { world } from '../world.ts'
import { isLogin, opensSession } from './credentials.ts'
import { hashData } from './data-files.ts'
import { runTimersUntil, saveByDistantTimer } from './distant-save.ts'
import { DRAIN_MS, type LateWrites, mustSave, PROBE_MS, STAYS_BUSY, WALL_MS } from './late-writes.ts'
import type { HttpRequest, HttpResponse } from './message.ts'
import { type Habit, SaveHabits } from './save-habits.ts'
import { SentWords } from './sent-words.ts'
import type { WebServer } from './server.ts'
import { UntriedRoutes } from './untried-routes.ts'
import { isMeantToRead } from './writing-paths.ts'

/** One look ahead. It covers the usual delays of a debounced save. */
const LOOK_MS = 5000
const WALL_STEP_MS = 250
/** How many looks in a row may find nothing on one route: at first, and once one has found a save. */
const VAIN_LOOKS = { first: 3, later: 16 }
const ROUTES_MAX = 64
/** Before a restart, timers run this far for a write that is still unsaved. */
const LAST_DRAIN_MS = 15 * 60_000
const IDLE_MS_MIN = 500

/** A request that the server has confirmed in this ledger. */
interface Confirmed {
  request: HttpRequest
  route: string
  /** False for a login or a GET, which may well have nothing to save. */
  isWrite: boolean
  isSaved: boolean
  /** A GET that no read has tried. It only gets the few looks of its route, since most pages save nothing. */
  isPage?: true
  /** A stop would end the session that is this request's whole result. */
  opensSession?: boolean
  message: typeof marks.current
}

/** What a rehearsal leaves for the next run of its ledger. */
interface Rehearsed {
  kind: 'rehearsed'
  habits: Habit[]
}

/** A segment with a digit is taken for an id. */
const routeOf = ({ method, target }: HttpRequest): string =>
  `${method} ${target
    .replace(/\?.*/, '')
    .split('/', 8)
    .map((part) => (/\d/.test(part) ? '*' : part.slice(0, 32)))}`

const isUnsavedWrite = ({ isWrite, isSaved }: Confirmed): boolean => isWrite && !isSaved

export class Staying {
  private readonly options: AdapterOptions
  private readonly changes: FileChanges
  private readonly late: LateWrites
  readonly #words: SentWords
  readonly #unsavedWords: SentWords
  readonly #untried = new UntriedRoutes()
  #habits: SaveHabits | null = null
  #confirmed: Confirmed[] = []
  /** The looks that each route has left, in this run of the server. */
  readonly #looks = new Map<string, number>()
  #hasServed = false
  #holdsUnsaved = false
  #toldMemory: ServerMemory = 'none'
  #servedAtMs = 0
  /** A server may leave a pause after its start and between two saves. Until this time, it may be in one. */
  #pauseEndMs = 0
  #idleMs = IDLE_MS_MIN

  constructor(options: AdapterOptions, changes: FileChanges, late: LateWrites) {
    this.options = options
    this.changes = changes
    this.#words = new SentWords(changes)
    this.#unsavedWords = new SentWords(changes)
    this.late = late
  }

  /** Nodes below wire version 11 neither send a session's GETs to this server, nor let it save before they stop. */
  get #isOffered(): boolean {
    return running.facts?.httpRefusals === 1
  }

  get stopsEachLedger(): boolean {
    return this.options.shutdown ?? !this.#isOffered
  }

  /** True if this ledger has begun with a shutdown that has saved. */
  get followsSave(): boolean {
    return this.#learnt.savedAtMs !== undefined && this.#learnt.savedAtMs === running.facts?.timems
  }

  /** `"shutdown": false` says that the server needs no watching. */
  get isWatching(): boolean {
    return this.options.shutdown === undefined && !this.stopsEachLedger
  }

  /** True if a kill may lose a write of an earlier ledger. */
  get risksWrites(): boolean {
    return this.isWatching && (this.#holdsUnsaved || this.followsSave)
  }

  /** True if a write of this ledger has saved nothing at once. */
  get hasUnsaved(): boolean {
    return this.#confirmed.some(isUnsavedWrite)
  }

  get #learnt(): SaveHabits {
    this.#habits ??= SaveHabits.read(this.changes.root)
    return this.#habits
  }

  /** True if all that is known to save comes late. Then no guess about a request may spare it the wait. */
  get #savesOnlyLate(): boolean {
    const habits = this.#learnt
    return !habits.has('at-once') && (habits.has('timer') || habits.has('stop'))
  }

  /** Once `stop` is learnt, a write that waits for a distant timer is refused, so none is left to save. */
  get #runsDistantTimers(): boolean {
    if (!running.runsDistantTimers || this.#learnt.has('stop')) return false
    return this.#holdsUnsaved && !this.#unsavedWords.isEmpty
  }

  #needsSave({ isWrite, isSaved, isPage }: Confirmed): boolean {
    return !isSaved && !isPage && (isWrite || this.#savesOnlyLate)
  }

  #needsStop(confirmed: Confirmed): boolean {
    const habits = this.#learnt
    if (confirmed.opensSession) return false
    return habits.has('partly') ? !confirmed.isPage : habits.has('stop') && this.#needsSave(confirmed)
  }

  /** A new program may save in another way. */
  forget(): void {
    this.#habits = new SaveHabits()
  }

  #notePause(waitedMs = 0): void {
    this.#pauseEndMs = (running.facts?.timems ?? 0) + waitedMs + WALL_MS
  }

  noteStart(): void {
    this.#notePause()
    this.#looks.clear()
    this.#words.forget()
    this.#unsavedWords.forget()
    this.#untried.noteStart()
    this.#hasServed = this.#holdsUnsaved = false
  }

  /** @param isSaved tells whether the request has written data */
  noteResponse(request: HttpRequest, response: HttpResponse, isSaved: () => boolean): void {
    if (response.status >= 400) return
    // A GET may change the memory too.
    this.#hasServed = true
    this.#servedAtMs = running.facts?.timems ?? 0
    this.#idleMs = IDLE_MS_MIN
    if (!mustSave(request, this.options)) {
      this.#notePage(request)
      return
    }
    const isOfLogin = isLogin(request, response)
    const isWrite = !isOfLogin && !isMeantToRead(this.options.reads, request)
    const confirmed = { request, route: routeOf(request), isWrite, isSaved: isSaved(), message: marks.current }
    this.#confirmed.push({ ...confirmed, opensSession: opensSession(request, response) })
    if (isWrite && confirmed.isSaved) this.#learnt.add('at-once')
    else if (confirmed.isSaved) this.#notePause()
  }

  #notePage(request: HttpRequest): void {
    const route = routeOf(request)
    if (!this.isWatching || this.options.linger !== undefined || this.#looksOf(route) <= 0) return
    this.#confirmed.push({ request, route, isWrite: false, isSaved: false, isPage: true, message: marks.current })
  }

  /** All routes beyond the limit count as one. */
  #keyOf(route: string): string {
    return this.#looks.has(route) || this.#looks.size < ROUTES_MAX ? route : ''
  }

  #looksOf(route: string): number {
    return this.#looks.get(this.#keyOf(route)) ?? VAIN_LOOKS.first
  }

  /**
   * Lets the server save what it has confirmed in this ledger. Returns false if it must be stopped for that.
   *
   * @param isNew the ledger can be undone without any loss
   */
  async awaitSaves(server: WebServer, isNew: boolean): Promise<boolean> {
    const [confirmed, habits] = [this.#confirmed, this.#learnt]
    if (confirmed.length === 0) return true
    const watched = this.isWatching ? confirmed.filter(({ isPage }) => !isPage) : []
    const [first] = watched
    const { hasUnsaved } = this
    for (const each of watched) if (!isUnsavedWrite(each)) this.#words.note(each.request)
    const mayRehearse = isNew && retries.areOffered && !habits.has('stop')
    if (mayRehearse && first !== undefined && this.#findRehearsed() === undefined) await this.#rehearse(server, first)
    if (this.isWatching && confirmed.some((each) => this.#needsStop(each))) return false
    const hasSaved = (this.isWatching || this.options.linger !== undefined) && (await this.#lookAhead(server))
    if (hasUnsaved && !hasSaved && this.#isOffered) {
      habits.add('memory')
      this.#holdsUnsaved = true
    }
    // The timer may have saved something else.
    const words = hasSaved ? this.#words : this.#unsavedWords
    for (const { request } of watched.filter(isUnsavedWrite)) words.note(request)
    const writes = watched.map((each) => ({ route: each.route, isSaved: hasSaved || !isUnsavedWrite(each) }))
    const untried = this.#untried.choose(writes)
    if (untried !== null && (hasUnsaved || !mayRehearse))
      console.error(formatUntried(untried, running.facts?.lcl ?? ''))
    return true
  }

  /** Call this first in each ledger. Further calls do no harm. */
  beginLedger(): void {
    for (const habit of this.#findRehearsed()?.habits ?? []) this.#learnt.add(habit)
  }

  /** True if this ledger without requests is to run the server's timers. The pauses double, so that rest costs little. */
  async isDueWhenIdle(server: WebServer): Promise<boolean> {
    const idleMs = (running.facts?.timems ?? 0) - this.#servedAtMs
    if (!this.isWatching || !this.#hasServed || idleMs < this.#idleMs) return false
    this.#idleMs = 2 * idleMs
    // The node has only just continued it.
    await server.settle(this.options.timeout * 1000)
    return world.findFirstTimer(idleMs) !== null
  }

  /** The server has written between two ledgers. */
  noteOverdue(): void {
    this.#notePause()
    if (!this.#holdsUnsaved) return
    const habits = this.#learnt
    this.#holdsUnsaved = false
    this.#looks.clear()
    // Beside a server that saves at once, this may be a background job, which is worth neither a stop nor real time.
    if (!habits.has('at-once')) habits.add(habits.has('wall-clock') ? 'stop' : 'wall-clock')
    habits.add('timer')
  }

  /** Stops the server where no request waits for it, and learns from what it saves. */
  async stopForRestart(server: WebServer): Promise<void> {
    const habits = this.#learnt
    this.late.mayTakeLong = true
    const findSave = await this.late.watchSaves()
    const hasUnsavedWord = this.#runsDistantTimers ? await this.#unsavedWords.watch() : null
    await this.late.drain(server, async () => false)
    const hasDrainWritten = (await findSave()) !== null
    const findLaterSave = await this.late.watchSaves()
    const drained = this.#holdsUnsaved ? hashData(this.changes) : null
    if (hasUnsavedWord === null)
      await runTimersUntil(async () => !this.#holdsUnsaved || (await findSave()) !== null, LAST_DRAIN_MS, DRAIN_MS)
    else if (await saveByDistantTimer(this.late, hasUnsavedWord)) habits.add('stop')
    const hasSavedWord = await this.#words.watch()
    await this.late.terminate(server)
    this.late.mayTakeLong = false
    const hasSaved = this.#hasServed && (await findSave()) !== null
    if (hasSaved) habits.savedAtMs = running.farewellMs
    // Many servers write all their data once more as they end.
    const hasSavedLater = drained !== null && (await findLaterSave()) !== null && hashData(this.changes) !== drained
    // A write of the drain alone may be a background job. If it is a save, a look ahead can await it.
    if (hasSaved && hasDrainWritten && !hasSavedLater) this.noteOverdue()
    if (hasSaved && this.#holdsUnsaved && (hasSavedLater || !habits.has('at-once'))) habits.add('stop')
    if (hasSaved && hasSavedWord()) habits.add('stop').add('partly')
    if (hasSaved) this.#holdsUnsaved = false
  }

  /**
   * Records what has been learnt, and tells the node what a restart would cost.
   *
   * @param isKept the server's memory is still there, or is lost only by the node's restart
   */
  endLedger(isKept: boolean): void {
    const habits = this.#learnt
    this.#confirmed = []
    if (running.farewellMs === undefined) habits.savedAtMs = undefined
    if (habits.has('stop')) habits.add('memory')
    habits.write(this.changes.root)
    if (!isKept) this.noteStart()
    const memory = this.#describeMemory()
    if (memory !== this.#toldMemory) console.error(`${MEMORY_LINE}${memory}`)
    this.#toldMemory = memory
  }

  #describeMemory(): ServerMemory {
    if (this.#holdsUnsaved) return 'unsaved'
    return this.#hasServed ? 'saved' : 'none'
  }

  #findRehearsed(): Rehearsed | undefined {
    return retries.findings<Rehearsed>().find(({ kind }) => kind === 'rehearsed')
  }

  /** Never resolves, because the node runs the ledger again. */
  async #rehearse(server: WebServer, { message }: Confirmed): Promise<never> {
    const habits = await this.#tryTimers(server)
    const findSave = await this.late.watchSaves()
    const wasQuiet = await server.settle(this.options.timeout * 1000)
    const hasSavedWord = await this.#words.watch()
    if (wasQuiet && !(await this.late.terminate(server))) await this.late.refuse(server, STAYS_BUSY)
    const neverSavesAtOnce = this.hasUnsaved && !this.#learnt.has('at-once')
    const hasSaved = (await findSave()) !== null
    if (hasSaved && neverSavesAtOnce && !habits.includes('timer')) habits.push('stop')
    if (hasSaved && hasSavedWord()) habits.push('stop', 'partly')
    await server.kill()
    return await retries.undoAtEnd({ kind: 'rehearsed', habits } satisfies Rehearsed, message)
  }

  /** A timer that writes again without a request in between may be a background job. */
  async #tryTimers(server: WebServer): Promise<Habit[]> {
    if (this.options.linger !== undefined) {
      const hasSaved = await this.#saves(() => world.pass(this.options.linger ?? 0))
      return hasSaved ? ['timer'] : []
    }
    const { hasUnsaved } = this
    const runs = (ms: number, clocks: 'monotonic' | 'both') => this.#saves(() => world.runAhead(ms, clocks))
    const findSave = await this.late.watchSaves()
    await this.late.awaitRealTimers(server, async () => hasUnsaved && (await findSave()) === null)
    let found: Habit[] = []
    if ((await findSave()) !== null || (await runs(LOOK_MS, 'monotonic'))) found = ['timer']
    else if (await runs(DRAIN_MS - LOOK_MS, 'monotonic')) found = hasUnsaved ? ['timer'] : ['timer', 'slow-timer']
    else if (await this.#saves(() => world.skip(WALL_MS))) found = ['timer', 'wall-clock']
    if (found.length > 0) return hasUnsaved || !(await runs(DRAIN_MS, 'both')) ? found : []
    if (!hasUnsaved || this.#learnt.has('at-once')) return []
    const savesTooLate = (await runs(PROBE_MS, 'both')) && !(await runs(PROBE_MS, 'both'))
    return savesTooLate || !server.isAlive ? ['stop'] : []
  }

  /** Runs the timers by which the server may save this ledger's requests. Returns true if one has written. */
  async #lookAhead(server: WebServer): Promise<boolean> {
    const [confirmed, habits, { linger }] = [this.#confirmed, this.#learnt, this.options]
    if (linger !== undefined) return await this.#saves(() => world.pass(linger))
    const isAwaited = (each: Confirmed) =>
      (this.#savesOnlyLate && !each.isPage) || (habits.has('timer') && isUnsavedWrite(each))
    const hopeful = confirmed.filter((each) => isAwaited(each) || this.#looksOf(each.route) > 0)
    const hasHopefulRequest = hopeful.some(({ isPage }) => !isPage)
    if (hopeful.length === 0 && !habits.has('timer')) return false
    if (world.findFirstTimer(habits.has('timer') ? DRAIN_MS : LOOK_MS) === null) return false
    const findSave = await this.late.watchSaves()
    const lacksSave = async () => (await findSave()) === null
    const hasUnsaved = hopeful.some((each) => this.#needsSave(each))
    await this.late.awaitRealTimers(server, async () => hasUnsaved && (await lacksSave()))
    world.runAhead(LOOK_MS, 'monotonic')
    const looksFar = hasUnsaved ? habits.has('timer') : hasHopefulRequest && habits.has('slow-timer')
    if (looksFar) await runTimersUntil(async () => !(await lacksSave()), DRAIN_MS, LOOK_MS)
    let wallMs = 0
    if (habits.has('wall-clock') && hasHopefulRequest) wallMs = WALL_MS
    else if (habits.has('timer') && hasUnsaved) wallMs = this.#pauseEndMs - (running.facts?.timems ?? 0)
    const waitedMs = await this.#waitUntilSaved(lacksSave, Math.min(wallMs, WALL_MS))
    await server.settle(this.options.timeout * 1000)
    const hasSaved = !(await lacksSave())
    if (hasSaved) {
      habits.add('timer')
      this.#notePause(waitedMs)
    }
    for (const route of new Set(hopeful.map(({ route }) => route)))
      this.#looks.set(this.#keyOf(route), hasSaved ? VAIN_LOOKS.later : this.#looksOf(route) - 1)
    return hasSaved
  }

  /** Lets the wall clock run too, which takes real time. Returns how long. */
  async #waitUntilSaved(lacksSave: () => Promise<boolean>, limitMs: number): Promise<number> {
    let ms = 0
    for (; ms < limitMs && world.findFirstTimer(WALL_MS) !== null && (await lacksSave()); ms += WALL_STEP_MS) {
      world.skip(WALL_STEP_MS)
      world.owe(WALL_STEP_MS)
    }
    return ms
  }

  /** True if the server writes data during this work. */
  async #saves(work: () => unknown): Promise<boolean> {
    const findSave = await this.late.watchSaves()
    await work()
    return (await findSave()) !== null
  }
}
