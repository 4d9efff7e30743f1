/**
 * Compares this machine's clock with its peers' clocks.
 *
 * Also detects that the agreed time in the ledgers is ahead of the real clocks. Agreed time never goes back, so after
 * validators with fast clocks are corrected, it nearly stands still until the clocks catch up. That would puzzle the
 * operator, so the log, `status` and `doctor` explain it.
 */

import { describeSpan } from '../../base/util/duration.ts'
import { abbreviate, formatCount } from '../../base/util/format.ts'
import { TOLERATED_OFFSET_MS } from '../../engine/api/data.ts'
import type { PeerInfo } from '../../network/index.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { CATALOGUE } from './catalogue.ts'
import { check, raise } from './check.ts'

/** Clocks of machines that are set by NTP differ by far less. */
const AHEAD_MIN_MS = 10_000

/** A larger offset disturbs the times of ledgers. */
const CLOCK_ODD_MS = 1000
const CLOCK_WRONG_MS = 10_000

type Witness = Pick<PeerInfo, 'publicKey' | 'inUnl' | 'clockOffsetMs' | 'latencyMs'>

const describeOffset = (ms: number): string => `${describeSpan(Math.abs(ms))} ${ms < 0 ? 'behind' : 'ahead of'}`

/**
 * This machine is blamed only if most clocks, its own included, say that it is off in one direction. The validators'
 * clocks make the network's time, so an observer's counts only where fewer than three of them can be compared.
 *
 * @param correctionMs see `NetworkClock`
 */
export function examineClock(
  peers: readonly Witness[],
  isValidator: boolean,
  correctionMs: number | null
): DoctorCheck[] {
  const all = peers.flatMap(({ publicKey, inUnl, clockOffsetMs: ms, latencyMs }) =>
    // A reading is no more exact than the round trip.
    ms === null ? [] : [{ publicKey, inUnl, ms, isOff: Math.abs(ms) >= CLOCK_ODD_MS + (latencyMs ?? CLOCK_WRONG_MS) }]
  )
  if (all.length === 0) return [check('clock', 'note', 'no connected peer to compare it with')]
  const validators = all.filter(({ inUnl }) => inUnl)
  const witnesses = (validators.length >= 2 ? validators : all).sort((a, b) => a.ms - b.ms)
  const off = witnesses.filter(({ isOff }) => isOff)
  const severityOf = (ms: number) => ({ state: Math.abs(ms) < CLOCK_WRONG_MS ? 'warning' : 'problem' }) as const
  for (const side of [off.filter(({ ms }) => ms < 0), off.filter(({ ms }) => ms > 0)]) {
    const middle = side[Math.floor(side.length / 2)]
    const isOutvoted = 2 * side.length > witnesses.length + 1
    const followsOne = !isValidator && witnesses.length === 1 && validators.length === 1
    if (middle === undefined || !(isOutvoted || followsOne)) continue
    const found = `this machine's clock is ${describeOffset(-middle.ms)} that of ${formatCount(side.length, 'peer')}`
    const remedy = isOutvoted ? null : CATALOGUE['peer-clock-wrong'].remedy
    const meanwhile = correctionMs
      ? "; meanwhile the node serves users by the validators' time, but webhooks and S3 may refuse its signatures"
      : ''
    const isExposed = correctionMs === null && Math.abs(middle.ms) > TOLERATED_OFFSET_MS
    return [
      raise('clock-wrong', found + meanwhile, remedy, {
        ...severityOf(middle.ms),
        breaks: isExposed ? ['requests'] : []
      })
    ]
  }
  // Anybody may connect as an observer, with any clock. If it is the only peer, it may be the one that is right.
  const named = off.filter(({ inUnl }) => inUnl || witnesses.length === 1)
  if (named.length === 0)
    return [
      check(
        'clock',
        'ok',
        `it agrees with ${witnesses.length - off.length} of ${formatCount(witnesses.length, 'peer')}`
      )
    ]
  return named.map(({ publicKey: subject, ms }) => {
    const found = `the clock of ${abbreviate(subject)} is ${describeOffset(ms)} this machine's`
    return raise('peer-clock-wrong', found, null, { subject, ...(witnesses.length === 1 && severityOf(ms)) })
  })
}

export const examineAgreedTime = (aheadMs: number): DoctorCheck =>
  aheadMs === 0
    ? check('agreed time', 'ok', 'not ahead of the clocks')
    : raise('agreed-time-ahead', describeTimeAhead(aheadMs))

type View = Pick<NodeView, 'engine' | 'network'>

/**
 * Returns how many ms agreed time is ahead of the clocks, or 0. This happens after fast clocks were corrected. If the
 * local clock is behind the peers' clocks, their time is used.
 */
export function timeAheadMs({ engine, network }: View): number {
  const { seq, timeMs } = engine.status.tip
  if (seq === 0 || timeMs - Date.now() <= AHEAD_MIN_MS) return 0
  const offsets = network.peers().flatMap(({ clockOffsetMs }) => (clockOffsetMs === null ? [] : [clockOffsetMs]))
  const middle = offsets.sort((a, b) => a - b)[Math.floor(offsets.length / 2)] ?? 0
  const aheadMs = timeMs - Date.now() - Math.max(0, middle)
  return aheadMs > AHEAD_MIN_MS ? aheadMs : 0
}

/** Explains the consequences to the operator. */
function describeTimeAhead(aheadMs: number): string {
  const untilMs = Date.now() + aheadMs
  return `agreed time is ${describeSpan(aheadMs)} ahead of the clocks, because they ran fast and were then corrected. Ledgers close as usual, but the time that contracts see advances by only 1 ms a ledger until ${new Date(untilMs).toISOString()}`
}

/** Logs when agreed time gets ahead of the clocks, and when they have caught up. */
export class TimeWatch {
  readonly #node: NodeView
  #isAhead = false

  constructor(node: NodeView) {
    this.#node = node
  }

  poll(): void {
    const aheadMs = timeAheadMs(this.#node)
    const isAhead = aheadMs > 0
    if (isAhead === this.#isAhead) return
    this.#isAhead = isAhead
    if (this.#isAhead) this.#node.log.warn(describeTimeAhead(aheadMs))
    else this.#node.log.info('the clocks have reached agreed time, which advances normally again')
  }
}
