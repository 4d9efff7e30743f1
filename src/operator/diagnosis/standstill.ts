/**
 * Detects a standstill, in which no ledger has closed for much longer than a round should take, and names the
 * validators that are missing or silent. It only reports, to the log, to `status` and to connected users, and has no
 * effect on consensus.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { BRISK_ROUNDTIME_MS } from '../../base/model/pace.ts'
import type { UserNotice } from '../../users/index.ts'
import { missingValidators, type NodeView } from '../node-view.ts'
import { HEARD_MS } from './voters.ts'

/** A network stands still when no ledger closes for this long, beyond the round time and a running execution. */
const SILENCE_MS = 10_000

/** Why no ledger closes, as far as this node sees. */
export interface Standstill {
  /** The time since the last ledger closed here. */
  silenceMs: number
  needed: number
  validators: number
  /** The validators that are not connected. */
  missing: PublicKey[]
  /** The connected validators that send nothing on this ledger, including this node while it abstains. */
  silent: PublicKey[]
}

type View = Pick<NodeView, 'chain' | 'engine' | 'publicKey'>

/** @returns null while ledgers close, or may soon */
export function findStandstill(node: View): Standstill | null {
  const { engine } = node
  const { agreed } = node.chain
  const { silenceMs } = engine.status
  const patienceMs = SILENCE_MS + (engine.status.isExecuting ? agreed.execTimeoutMs : 0)
  // Once somebody has proposed, the ledger is due, however long the round time is.
  const isStuck = (engine.status.decidingMs ?? 0) > patienceMs + Math.max(BRISK_ROUNDTIME_MS, agreed.minRoundtimeMs)
  if (!isStuck && silenceMs <= patienceMs + agreed.roundtimeMs) return null
  // If more validators are ahead than may be faulty, the network is making progress, and only this node lags.
  if (agreed.unl.filter((key) => node.engine.status.claimsMore(key)).length > agreed.unl.length - engine.status.quorum)
    return null
  const heard = new Set(engine.status.heardWithin(HEARD_MS))
  const present = new Set(node.engine.status.connectedValidators)
  const isSilent = (key: PublicKey): boolean =>
    key === node.publicKey ? engine.status.abstention !== null : !heard.has(key)
  const missing = missingValidators(node)
  const silent = agreed.unl.filter((key) => (present.has(key) || key === node.publicKey) && isSilent(key))
  return { silenceMs, needed: engine.status.quorum, validators: agreed.unl.length, missing, silent }
}

const FOR_OPERATORS = { silent: 'in touch, but not voting', noCause: 'all of them vote: read their logs' }
/** The notice is part of the users' protocol, so its words are fixed. */
const FOR_USERS = { silent: 'in touch, but silent', noCause: 'all speak: look at their logs' }

/** Names the missing and the silent validators. */
function describeCause({ needed, validators, missing, silent }: Standstill, words = FOR_OPERATORS): string {
  const parts = [`${needed} of ${validators} validators are needed to close one`]
  if (missing.length > 0) parts.push(`not in touch: ${missing.join(', ')}`)
  if (silent.length > 0) parts.push(`${words.silent}: ${silent.join(', ')}`)
  if (missing.length + silent.length === 0) parts.push(words.noCause)
  return parts.join('; ')
}

export function describeStandstill(standstill: Standstill): string {
  return `no ledger has closed for ${Math.round(standstill.silenceMs / 1000)} s: ${describeCause(standstill)}`
}

function noticeOf(standstill: Standstill): UserNotice {
  const { needed, validators, missing, silent } = standstill
  const reason = `no ledger closes: ${describeCause(standstill, FOR_USERS)}`
  return { notice: 'standstill', status: 'began', needed, validators, missing, silent, reason }
}

/** Reports the beginning and the end of a standstill, with the missing validators, to the log and to users. */
export class StandstillWatch {
  readonly #node: View & Pick<NodeView, 'gateway' | 'log'>
  /** The last report of the current standstill. Its times are by performance.now(). */
  #lastWarning: { cause: string; sinceMs: number; atMs: number } | null = null

  constructor(node: View & Pick<NodeView, 'gateway' | 'log'>) {
    this.#node = node
  }

  poll(): void {
    const { engine } = this.#node
    const nowMs = performance.now()
    const closedMs = nowMs - engine.status.silenceMs
    if (this.#lastWarning !== null && closedMs > this.#lastWarning.atMs) this.#reportEnd(closedMs)
    const standstill = findStandstill(this.#node)
    if (standstill === null) return
    const cause = describeCause(standstill)
    // Report again only if the cause has changed, and not too often, because validators may come and go every second.
    if (
      this.#lastWarning !== null &&
      (this.#lastWarning.cause === cause || nowMs - this.#lastWarning.atMs < SILENCE_MS)
    )
      return
    const sinceMs = this.#lastWarning?.sinceMs ?? nowMs - standstill.silenceMs
    this.#lastWarning = { cause, sinceMs, atMs: nowMs }
    this.#node.log.warn(describeStandstill(standstill))
    this.#node.gateway.server?.announce(noticeOf(standstill), true)
  }

  /** @param closedMs when the last ledger closed, by performance.now() */
  #reportEnd(closedMs: number): void {
    if (this.#lastWarning === null) return
    const seconds = Math.round((closedMs - this.#lastWarning.sinceMs) / 1000)
    this.#lastWarning = null
    const { seq } = this.#node.engine.status.tip
    const reason = `ledgers close again, after ${seconds} s`
    this.#node.log.info(`${reason}: the network is at ledger ${seq}`)
    this.#node.gateway.server?.announce({ notice: 'standstill', status: 'over', seq, reason }, false)
  }
}
