/**
 * The policy by which a node's execution catches up. The node can replay its backlog by executing each ledger, or copy a
 * newer state from peers. A copy ends the program, and neither cost is known beforehand. So the node replays in *turns*,
 * and after each one it asks a single question: would the rest take longer than another turn? If so, it tries a copy.
 *
 *     replay for a turn ── the rest is short ──▶ the next turn
 *                       ── the rest is long ───▶ wait for missed ledgers ──▶ copy ──▶ the next turn, often twice as long
 *
 * A node that has just started asks before its first turn, by a guess. Once it has caught up, turns are short again.
 * A node that lacks the agreed state has no choice, and copies until it has one.
 *
 * A rule stays only if a scene is clearly worse without it. These are the seconds until a node has caught up after 30 s
 * away, in the virtual time of test/unit/engine/replication/catch-up-rules.test.ts, which checks this table. The baseline
 * copies whenever it is 16 ledgers behind, and waits five minutes after a failure.
 *
 *     Rule                           Scene                                   With  Without  Baseline
 *     Copy if the rest is long       A small state                              4       93         4
 *     Guess before the first turn    The program starts in 3 s                  8       13        10
 *     Missed ledgers go first        The same, after a minute away              8       12        10
 *     Only while they arrive fast    A peer claims 100 ledgers too many         8    never         4
 *     Abort a slow copy              A copy takes five minutes                 40      610        31
 *     But not a young one            A copy takes 15 s, at 90 % load          158      296        70
 *     A start is no slow replay      The program starts in 20 s                28    never     never
 *     A copy costs a start           The program starts in a minute           162    never     never
 *     A copy doubles the turn        The program keeps up only after 9 s       41    never        27
 *     Up to 16 s                     It never keeps up (largest lag)           11      404         8
 *     Then turns are short again     The same (mean lag)                        3        6         5
 *     Until the next warm-up         The load falls after ten minutes         852    never       626
 *     Any gain may be a help         Too slow, 30 s a copy (largest lag)       70       94        60
 *     Further if it has not helped   No copy ever ends                        121    never     never
 *     Up to 32 times its cost        An hour away, 20 minutes of refusals    1309     2147      1204
 *     Up to 2 minutes after a guess  An hour away, the first copy stalls      456      694       493
 *     No gain ends the turn          20 minutes away, a stall (mean lag)        1     1522      3600
 *     No gain halves the turn        It only holds its lag (largest lag)        1       35         1
 *
 * Three rules outside this file give CPU time to a node that is behind (lag.ts):
 * - The other validators pause for it (../flow-control.ts). Without that, it stays behind in the simulator's scene `return`
 *   under overload. Without the least pause, one run of the bank took 7 s instead of 2 to 3 s after its copy, but its
 *   users waited 190 ms instead of 420 to 520 ms.
 * - It follows by certified ledgers, and leaves proposals and votes unchecked (../driver/postponed-gossip.ts).
 * - Its scrubs and its backfill wait (`Backlog.yieldToReturn`).
 *
 * This file has no I/O and no clock. `Backlog` gives it the facts, and the executor does what it decides.
 */

import { USUAL_BACKLOG } from '../../api/status.ts'

export const POLICY = {
  /** The shortest turn. It is also the longest wait for a missed ledger, and the pause before a failed step is repeated. */
  turnMs: 2000,
  /** Copies that help double the turn up to this, so that a program can warm up. Then turns are short again. */
  warmUpMs: 16_000,
  /** The warm-up is repeated after this many copies, because the load may have fallen. */
  warmUpEvery: 64,
  /** A turn without any gain ends after this long. */
  patienceMs: 120_000,
  /** Failed tries lengthen the turn up to this multiple of their cost. A node at 95 % load then still gains. */
  triesApart: 32,
  /** What an input is guessed to take before the program has run. */
  inputMs: 20,
  /** A network is often this many ledgers ahead of a node. */
  fewLedgers: 16,
  /** A node is behind from this lag on (lag.ts). */
  lagMs: 500,
  /** Other work yields to a node that is behind, for at most this long after its start. */
  returnMs: 60_000
} as const

interface Turn {
  /** The backlog when the turn began, or after the program's start if that was later. */
  readonly size: number
  readonly lastsMs: number
  readonly ledgers: number
  /** What its ledgers took. Of the slowest so far, only as much counts as the next slowest took. */
  readonly ms: number
}

export interface State {
  /** True until the first execution or copy. Meanwhile `turn` holds guesses for the ledgers that arrive. */
  readonly isStarting: boolean
  readonly turn: Turn
  /** The slowest ledger since the last try. It may have started the program, as a copy would again. */
  readonly startMs: number
  /** The copies that have helped since the node last kept up. */
  readonly copies: number
  /** Missed ledgers are awaited until then. */
  readonly fetchUntilMs: number
  readonly retryAtMs: number
}

export interface Facts {
  nowMs: number
  /** The ledgers in the backlog. */
  size: number
  /** The further ledgers that a peer claims to have, which may be a lie. Infinite while no peer is reached. */
  missing: number
  isBehind: boolean
}

export type Event =
  /** `intervalMs` is the agreed time since the ledger before. */
  | { type: 'arrived'; inputs: number; intervalMs: number }
  | { type: 'executed'; tookMs: number }
  /** The next ledger cannot be executed yet, as when its program is missing. */
  | { type: 'blocked' }
  /** An aborted copy costs what the replay would have, since it has not beaten that. */
  | { type: 'tried'; costMs: number; sizeBefore: number }
  | { type: 'repair-failed' }

/** `replayMs` is what the copy has to beat. It is infinite for a repair. */
export type Action = { type: 'execute' } | { type: 'wait' } | { type: 'copy'; replayMs: number }

export function startAt(nowMs: number): State {
  const turn = { size: 0, lastsMs: POLICY.turnMs, ledgers: 1, ms: POLICY.inputMs }
  return { isStarting: true, turn, startMs: 0, copies: 0, fetchUntilMs: nowMs + POLICY.turnMs, retryAtMs: 0 }
}

export function decide(state: State, { nowMs, size, missing }: Facts, lacksState: boolean): Action {
  const { isStarting, turn } = state
  if (nowMs < state.retryAtMs) return { type: 'wait' }
  if (lacksState) return { type: 'copy', replayMs: Number.POSITIVE_INFINITY }
  const replayMs = (size * turn.ms) / turn.ledgers
  const isLong = size > USUAL_BACKLOG && isOver(state, size) && replayMs > turn.lastsMs + state.startMs
  // A state that is copied before the missed ledgers is stale, and a program that starts before them is ended again.
  const awaitsLedgers = isLong ? missing > POLICY.fewLedgers : isStarting && missing > USUAL_BACKLOG
  if (awaitsLedgers && nowMs < state.fetchUntilMs) return { type: 'wait' }
  return isLong ? { type: 'copy', replayMs } : { type: 'execute' }
}

/**
 * A copy is aborted once it would take twice as long as the replay, or the whole replay's time has brought no content.
 * It is judged only after a quarter of that time, because a young copy looks slower than it is. What it has fetched
 * serves the next one. `leftMs` is null until it knows its size and its speed, and 0 once everything has arrived.
 */
export function isCopyTooSlow(
  replayMs: number,
  { tookMs, leftMs }: { tookMs: number; leftMs: number | null }
): boolean {
  if (leftMs === null) return tookMs >= replayMs
  return leftMs > 0 && tookMs >= Math.max(replayMs / 4, POLICY.turnMs) && tookMs + leftMs > 2 * replayMs
}

export function step(state: State, event: Event, facts: Facts): State {
  const { nowMs, size } = facts
  switch (event.type) {
    case 'arrived': {
      // A ledger extends the wait by half the time that the network took for it. So the node waits only while it fetches
      // twice as fast as ledgers close, which no false claim can feign.
      const earnedMs = Math.max(state.fetchUntilMs, nowMs - POLICY.turnMs) + event.intervalMs / 2
      const fetchUntilMs = Math.min(earnedMs, nowMs + POLICY.turnMs)
      if (!state.isStarting) return { ...state, fetchUntilMs }
      const guessMs = Math.max(POLICY.inputMs, Math.min(event.inputs * POLICY.inputMs, event.intervalMs))
      const { turn } = state
      return { ...state, fetchUntilMs, turn: { ...turn, ledgers: turn.ledgers + 1, ms: turn.ms + guessMs } }
    }
    case 'executed':
      if (size <= USUAL_BACKLOG && !facts.isBehind) return beginAnew({ ...state, copies: 0 }, POLICY.turnMs, size)
      return spend(state, event.tookMs, size)
    case 'blocked':
      return { ...spend(state, POLICY.turnMs, size), retryAtMs: nowMs + POLICY.turnMs }
    case 'tried': {
      // A copy that leaves more than half of the backlog would be followed by such copies for ever.
      // Where the replay has gained nothing, they are the better way.
      const isOnlyWay = !state.isStarting && event.sizeBefore >= state.turn.size
      const hasHelped = isOnlyWay ? size < event.sizeBefore : size <= event.sizeBefore / 2
      if (!hasHelped) return beginAnew(state, turnAfterFailure(state, event.costMs), size)
      const copies = state.copies + 1
      const doubledMs = POLICY.turnMs * 2 ** (copies % POLICY.warmUpEvery)
      return beginAnew({ ...state, copies }, doubledMs > POLICY.warmUpMs ? POLICY.turnMs : doubledMs, size)
    }
    case 'repair-failed':
      return { ...state, retryAtMs: nowMs + POLICY.turnMs }
  }
}

function isOver({ isStarting, turn }: State, size: number): boolean {
  return isStarting || turn.ms >= turn.lastsMs || (turn.ms >= POLICY.patienceMs && size >= turn.size)
}

function turnAfterFailure({ isStarting, turn, startMs }: State, costMs: number): number {
  // The first try has only lost against a guess.
  const apartMs = isStarting ? 0 : POLICY.triesApart * (costMs + startMs)
  return Math.min(2 * Math.max(turn.lastsMs, costMs), Math.max(POLICY.patienceMs, apartMs))
}

function beginTurn(state: State, lastsMs: number, size: number): State {
  return { ...state, isStarting: false, turn: { size, lastsMs, ledgers: 0, ms: 0 } }
}

function beginAnew(state: State, lastsMs: number, size: number): State {
  return beginTurn({ ...state, startMs: 0 }, lastsMs, size)
}

/** Adds a ledger's time to the turn, or to the next one if this one is over. */
function spend(state: State, tookMs: number, size: number): State {
  const { turn } = state
  if (isOver(state, size)) {
    // A node that only holds its lag would otherwise never try again after a failure.
    const isStalled = size >= turn.size && turn.lastsMs > POLICY.warmUpMs
    const lastsMs = isStalled ? turn.lastsMs / 2 : turn.lastsMs
    return spend(beginTurn(state, lastsMs, size), tookMs, size)
  }
  const spent = { ...turn, ledgers: turn.ledgers + 1, ms: turn.ms + Math.min(tookMs, state.startMs) }
  return tookMs > state.startMs ? { ...state, turn: { ...spent, size }, startMs: tookMs } : { ...state, turn: spent }
}
