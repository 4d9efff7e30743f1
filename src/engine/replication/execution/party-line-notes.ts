/**
 * Remembers for the operator what the party line has recently cost this node. Both notes describe the last execution
 * that used the line, and expire, because a late or silent node is no lasting fault. A rejected value is one: it usually
 * means a wrong key, and the next call may be days away. So that is kept until the validator's value is accepted.
 */

import type { Logger } from 'pino'
import type { PublicKey } from '../../../base/model/index.ts'
import { abbreviate } from '../../../base/util/format.ts'
import { TokenBucket } from '../../../base/util/rates/token-bucket.ts'
import type { PartyLineWait } from '../../../contract/index.ts'
import type { Run } from '../../run/run.ts'

const KEPT_MS = 5 * 60_000
/** A validator that is down is missed in every ledger. */
const LOGGED = { perSecond: 1 / 60, burst: 3 }

const name = (keys: string[]) =>
  `validator${keys.length > 1 ? 's' : ''} ${keys.map((key) => abbreviate(key)).join(', ')}`

/** Completes a sentence whose subject is an execution. */
export function describeWait({ ms, silent, behind }: PartyLineWait): string {
  const facts = [
    ...(silent.length > 0 ? [`nothing came from ${name(silent)}`] : []),
    ...(behind.length > 0 ? [`${name(behind)} sent fewer messages than this node`] : [])
  ]
  const time = `${(ms / 1000).toFixed(1)} s`
  if (facts.length === 0) return `was idle for ${time} with the party line open, although no validator was silent`
  return `waited ${time} on the party line, where ${facts.join(', and ')}`
}

export class PartyLineNotes {
  readonly #log: Logger
  readonly #logged = new TokenBucket(LOGGED.perSecond, LOGGED.burst)
  #note: { kind: 'late' | 'silent'; seq: number; text: string; atMs: number } | null = null
  /** The last ledger whose execution used the line. */
  usedSeq: number | null = null
  /** The validators whose last checked value `party.collect` has rejected, each with that ledger. */
  readonly rejected = new Map<PublicKey, number>()

  constructor(log: Logger) {
    this.#log = log
  }

  get note(): { kind: 'late' | 'silent'; seq: number; text: string } | null {
    return this.#note !== null && performance.now() - this.#note.atMs < KEPT_MS ? this.#note : null
  }

  executed({ ledger, party }: Run): void {
    // Another program or other validators may make the old verdicts meaningless, and then nothing would end them.
    if (ledger.config !== null) this.rejected.clear()
    if (party === undefined) return
    const { seq } = ledger.header
    const { wait, isLate, isAbandoned, verdicts = [] } = party
    const absent: PublicKey[] = []
    for (const [key, verdict] of verdicts) {
      if (verdict === 'silent') absent.push(key)
      else if (verdict === 'accepted') this.rejected.delete(key)
      else this.#reject(key, seq)
    }
    if (!isAbandoned) this.usedSeq = seq
    this.#note = null
    // A late node has missed the messages, and must not blame their senders.
    const hasWaited = wait !== undefined && wait.silent.length + wait.behind.length > 0
    if (isLate || (!hasWaited && absent.length === 0)) return
    const found = hasWaited ? describeWait(wait) : `got no value in time from ${name(absent)} in \`party.collect\``
    const text = `the execution of ledger ${seq} ${found}`
    this.#note = { kind: 'silent', seq, text, atMs: performance.now() }
    if (this.#logged.take()) this.#log.info(text)
  }

  #reject(key: PublicKey, seq: number): void {
    if (!this.rejected.has(key) && this.#logged.take())
      this.#log.warn({ seq }, `\`party.collect\` has rejected the value of ${name([key])}`)
    this.rejected.set(key, seq)
  }

  /** Call this when an execution that was late, or has timed out, has not reached the agreed result. */
  missed(seq: number): void {
    const text = `this node was late for the party line of ledger ${seq}, and takes the agreed result from its peers`
    this.#note = { kind: 'late', seq, text, atMs: performance.now() }
    this.#log.info(text)
  }
}
