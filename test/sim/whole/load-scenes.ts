/**
 * Plays one scene of honest load, and checks the goals of "Load" in protocols/retries.md. Requests cost only virtual
 * time, so the checks may assert on times.
 *
 * The capacity is what one program can run: 1,000 ms of requests a second. In every scene:
 *
 * - No honest request fails, and one that was refused as `busy` and given up never runs.
 * - No execution is discarded unless it holds a hanging request.
 * - The backlog drains: from a deadline on, which the scene sets, every new request is answered quickly.
 *
 * Discarded executions are judged last, so that a collapse shows as a backlog, and not as its first discarded execution.
 */
import { workOf } from '../../../src/base/model/retry.ts'
import type { Random } from '../random.ts'
import type { Faults } from './faults.ts'
import { LOAD_MAX_MS, type Load } from './load-profile.ts'
import { type LoadRequest, LoadUsers, type Manner } from './load-users.ts'
import type { Stage } from './stage.ts'
import type { WholeNode } from './whole-node.ts'

/** The nodes have measured a few executions by then. */
const WARM_UP_MS = 5000
/** An answer within this time is quick. It lets a request wait for one full ledger, and run in the next. */
const QUICK_MS = 4000
/** The load goes on for so long after the backlog should have drained. */
const AFTERMATH_MS = 5000
/** A burst has drained once `drainedMs` of work are left. That may take `factorMax` times as long as in a plain queue. */
const BURST = { drainedMs: 1000, factorMax: 1.5 }
const OVERLOAD = { utilization: 2, ms: 20_000, leastAnswered: 0.8, utilizationAfter: 0.1, recoveryMs: 10_000 }
/** Each hanging request costs a budget. After a halt the nodes must also start, connect and agree on a round. */
const HALT = { requests: 24, hangEvery: 6, recoveryMs: 60_000 }
/** A node that calls itself caught up has executed all but the ledger that closed last, and one that overtook it. */
const RETURN = { awayMs: 30_000, caughtUpMs: 30_000, staysMs: 10_000, leastThroughput: 0.7, unexecutedMax: 2 }
const POLL_MS = 50

const isHonest = ({ text }: LoadRequest): boolean => !text.startsWith('hang')
const sumOf = (requests: LoadRequest[]): number => requests.reduce((sum, { ms }) => sum + ms, 0)
const secondsOf = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

export class LoadScenes {
  isOver = false
  readonly #stage: Stage
  readonly #random: Random
  readonly #load: Load
  readonly #faults: Faults
  readonly #users: LoadUsers
  #steady: { utilization: number; manner: Manner } | null = null

  constructor(stage: Stage, random: Random, load: Load, faults: Faults) {
    this.#stage = stage
    this.#random = random
    this.#load = load
    this.#faults = faults
    this.#users = new LoadUsers(stage, random, load)
  }

  /** How many keys have sent requests. */
  get keys(): number {
    return this.#users.keys.size
  }

  begin(): void {
    const { nodes, checks } = this.#stage
    this.#stage.note(`the load is ${JSON.stringify(this.#load)}`)
    const scenes = {
      burst: () => this.#burst(),
      overload: () => this.#overload(),
      halt: () => this.#halt(),
      return: () => this.#return()
    }
    const isReady = (): boolean => checks.newest >= 3 && nodes.every(({ isUp }) => isUp)
    this.#when(isReady, () => {
      this.#steady = { utilization: this.#load.utilization, manner: { givesUp: this.#load.utilization > 1 } }
      this.#sendSteadily()
      this.#after(WARM_UP_MS, scenes[this.#load.scene])
    })
  }

  #burst(): void {
    const { burstMs, utilization } = this.#load
    const { clock, checks } = this.#stage
    for (let leftMs = burstMs; leftMs > 0;) {
      const ms = Math.min(leftMs, this.#drawMs())
      this.#users.send(ms)
      leftMs -= ms
    }
    const startMs = clock.nowMs
    const plainMs = (burstMs - BURST.drainedMs) / (1 - utilization)
    const backlogMs = (): number => sumOf(this.#users.requests.filter(({ end }) => end === null))
    const isLate = (): boolean => clock.nowMs - startMs > BURST.factorMax * plainMs
    this.#when(
      () => backlogMs() <= BURST.drainedMs || isLate(),
      () => {
        const left = `${secondsOf(backlogMs())} of work wait ${secondsOf(clock.nowMs - startMs)} after the burst`
        const words = `${left}; a plain queue drains in ${secondsOf(plainMs)}, and ${checks.fails} executions were discarded`
        this.#stage.note(words)
        if (isLate()) checks.fail('backlog', words)
        this.#expectDrainedIn(0)
      }
    )
  }

  /** These users give up after `busy`. If they came back, the overload would outlast its end. */
  #overload(): void {
    const { requests } = this.#users
    const first = requests.length
    this.#steady = { utilization: OVERLOAD.utilization, manner: { givesUp: true } }
    this.#after(OVERLOAD.ms, () => {
      const offered = requests.slice(first)
      this.#steady = { utilization: OVERLOAD.utilizationAfter, manner: {} }
      this.#expectDrainedIn(OVERLOAD.recoveryMs, () => this.#checkThroughput(offered))
    })
  }

  /** Stops between one validator too many and all of them, at a random moment of the first turns. */
  #halt(): void {
    const { checks, nodes, profile, marks } = this.#stage
    const { haltMs } = this.#load
    const hasGroups = (): boolean => checks.chain.get(checks.newest)?.retry !== undefined
    for (let count = 1; count <= HALT.requests; count++)
      this.#users.send(this.#drawMs(), { hangs: count % HALT.hangEvery === 0 })
    const halt = (): void => {
      if (hasGroups()) marks.add('halt while groups wait')
      const count = this.#random.between(profile.n - profile.quorum + 1, profile.n)
      for (const node of this.#random.shuffle(nodes.slice(0, profile.n)).slice(0, count)) {
        this.#faults.crashFor(node, haltMs)
        this.#users.onCrashed(node)
      }
      this.#expectDrainedIn(haltMs + HALT.recoveryMs)
    }
    this.#when(hasGroups, () => this.#after(this.#random.between(0, 3000), halt))
  }

  #return(): void {
    const { clock, checks, nodes, profile } = this.#stage
    const returning = nodes.slice(profile.quorum, profile.n)
    for (const node of returning) this.#faults.crashFor(node, RETURN.awayMs)
    const backMs = clock.nowMs + RETURN.awayMs
    const missedSeq = checks.newest + RETURN.unexecutedMax
    const { failsAfterMs } = this.#load
    const isFetching = ({ isUp, node }: WholeNode): boolean => isUp && (node?.engine.status.tip.seq ?? 0) > missedSeq
    const fail = (): void => this.#faults.crashFor(nodes[1] as WholeNode, LOAD_MAX_MS)
    if (failsAfterMs !== undefined)
      this.#when(
        () => returning.every(isFetching),
        () => this.#after(failsAfterMs, fail)
      )
    let caughtUpSinceMs: number | null = null
    const hasReturned = (): boolean => {
      const areCaughtUp = returning.map((node) => this.#callsItselfCaughtUp(node, missedSeq))
      caughtUpSinceMs = areCaughtUp.every(Boolean) ? (caughtUpSinceMs ?? clock.nowMs) : null
      if (caughtUpSinceMs === null && clock.nowMs > backMs + RETURN.caughtUpMs)
        checks.fail('stays-behind', `a validator is behind ${secondsOf(clock.nowMs - backMs)} after its return`)
      return caughtUpSinceMs !== null && clock.nowMs > caughtUpSinceMs + RETURN.staysMs
    }
    this.#when(hasReturned, () => {
      const share = this.#workRate(backMs, clock.nowMs) / this.#workRate(backMs - RETURN.awayMs, backMs)
      const words = `caught up after ${secondsOf((caughtUpSinceMs ?? 0) - backMs)}, with ${(100 * share).toFixed(0)} % of the throughput`
      this.#stage.note(words)
      if (share < RETURN.leastThroughput) checks.fail('throughput', words)
      this.#steady = { utilization: OVERLOAD.utilizationAfter, manner: {} }
      this.#expectDrainedIn(2 * OVERLOAD.recoveryMs)
    })
  }

  /** Its `status` would allow the next stop then. Before it has any missed ledger, it knows of none. */
  #callsItselfCaughtUp(of: WholeNode, missedSeq: number): boolean {
    const { checks } = this.#stage
    const status = of.isUp ? of.node?.engine.status : undefined
    if (status === undefined || status.tip.seq <= missedSeq || of.run(() => status.lag) !== null) return false
    const unexecuted = checks.newest + 1 - (status.nextToExecute ?? 0)
    if (unexecuted > RETURN.unexecutedMax)
      checks.fail('hidden-lag', `${of.name} calls itself caught up, and has not executed ${unexecuted} ledgers`)
    return true
  }

  #workRate(fromMs: number, toMs: number): number {
    const isWithin = ({ end }: LoadRequest) => end?.as === 'answered' && end.atMs > fromMs && end.atMs <= toMs
    return sumOf(this.#users.requests.filter(isWithin)) / (toMs - fromMs)
  }

  /** Each request comes at a random moment of its own interval, so that the load does not drift from its mean. */
  #sendSteadily(): void {
    if (this.#steady === null) return
    const { utilization, manner } = this.#steady
    const ms = this.#drawMs()
    const intervalMs = ms / utilization
    this.#after(intervalMs * this.#random.fraction(), () => {
      if (this.#steady !== null) this.#users.send(ms, manner)
    })
    this.#after(intervalMs, () => this.#sendSteadily())
  }

  #drawMs(): number {
    const { requestMs, spread } = this.#load
    return Math.round(requestMs * (1 + this.#random.pick([-spread, spread])))
  }

  #expectDrainedIn(ms: number, checkMore = (): void => {}): void {
    const deadlineMs = this.#stage.clock.nowMs + ms
    this.#after(ms + AFTERMATH_MS, () => {
      this.#steady = null
    })
    this.#after(ms + AFTERMATH_MS + QUICK_MS, () => {
      this.#checkOutcomes()
      this.#checkDrained(deadlineMs)
      this.#checkExecutions()
      checkMore()
      this.isOver = true
    })
  }

  #checkOutcomes(): void {
    const { checks } = this.#stage
    for (const { id, text, end } of this.#users.requests.filter(isHonest)) {
      if (end?.as === 'failed') checks.fail('honest-failure', `the request "${text}" ends with: ${end.words}`)
      if (end?.as === 'shed' && checks.wasTaken(id)) checks.fail('batch', `the request "${text}" was refused, and ran`)
    }
  }

  /** Requests from before the deadline count as if they had been sent at it. */
  #checkDrained(deadlineMs: number): void {
    const { clock, checks } = this.#stage
    const late = this.#users.requests.filter(
      ({ sentMs, end }) => end === null || end.atMs > Math.max(sentMs, deadlineMs) + QUICK_MS
    )
    const [oldest] = late
    if (oldest === undefined) return
    const waited = secondsOf((oldest.end?.atMs ?? clock.nowMs) - oldest.sentMs)
    const words = `the backlog has not drained at ${secondsOf(deadlineMs)}: ${late.length} requests are late`
    checks.fail('backlog', `${words}, and the first has waited ${waited}`)
  }

  #checkExecutions(): void {
    const { checks } = this.#stage
    const honest = new Set(this.#users.requests.filter(isHonest).map(({ id }) => id))
    for (const [seq, ledger] of checks.chain) {
      const status = checks.chain.get(seq + 1)?.header.result.status ?? 'ok'
      const work = workOf(ledger)
      if (status !== 'ok' && work.length > 0 && work.every(({ id }) => honest.has(id)))
        checks.fail('discarded', `ledger ${seq} has run ${work.length} honest requests and no other, and is ${status}`)
    }
  }

  #checkThroughput(offered: LoadRequest[]): void {
    const answered = offered.filter(({ end }) => end?.as === 'answered')
    const lastMs = Math.max(...answered.map(({ end }) => end?.atMs ?? 0))
    const spanMs = Math.max(OVERLOAD.ms, lastMs - (offered[0]?.sentMs ?? 0))
    const share = sumOf(answered) / spanMs
    const words = `${(100 * share).toFixed(0)} % of the capacity is answered under overload`
    this.#stage.note(words)
    if (share < OVERLOAD.leastAnswered) this.#stage.checks.fail('throughput', words)
  }

  /** The scene ends early if the run has gone on to its healing, as one that is being shrunk does. */
  #after(ms: number, run: () => void): void {
    this.#stage.clock.schedule(ms, () => {
      if (this.#stage.healed === null) run()
    })
  }

  #when(condition: () => boolean, run: () => void): void {
    if (condition()) run()
    else this.#after(POLL_MS, () => this.#when(condition, run))
  }
}
