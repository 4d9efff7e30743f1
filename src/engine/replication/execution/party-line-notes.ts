/**
 * Remembers for the operator what the party line has recently cost this node. Both notes describe the last execution
 * that used the line, and expire, because a late or silent node is no lasting fault.
 */

import type { Logger } from 'pino'
import { abbreviate } from '../../../base/util/format.js'
import { TokenBucket } from '../../../base/util/rates/token-bucket.js'
import type { PartyLineWait } from '../../../contract/index.js'
import type { Run } from '../../run/run.js'

const KEPT_MS = 5 * 60_000
/** A validator that is down is missed in every ledger. */
const LOGGED = { perSecond: 1 / 60, burst: 3 }

/** Completes a sentence whose subject is an execution. */
export function describeWait({ ms, silent, behind }: PartyLineWait): string {
  const name = (keys: string[]) =>
    `validator${keys.length > 1 ? 's' : ''} ${keys.map((key) => abbreviate(key)).join(', ')}`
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

  constructor(log: Logger) {
    this.#log = log
  }

  get note(): { kind: 'late' | 'silent'; seq: number; text: string } | null {
    return this.#note !== null && performance.now() - this.#note.atMs < KEPT_MS ? this.#note : null
  }

  executed({ ledger, party }: Run): void {
    if (party === undefined) return
    const { seq } = ledger.header
    const { wait, isLate, isAbandoned } = party
    if (!isAbandoned) this.usedSeq = seq
    this.#note = null
    // A late node has missed the messages, and must not blame their senders.
    if (isLate || wait === undefined || wait.silent.length + wait.behind.length === 0) return
    const text = `the execution of ledger ${seq} ${describeWait(wait)}`
    this.#note = { kind: 'silent', seq, text, atMs: performance.now() }
    if (this.#logged.take()) this.#log.info(text)
  }

  /** Call this when a late execution has not reached the agreed result. */
  missed(seq: number): void {
    const text = `this node was late for the party line of ledger ${seq}, and takes the agreed result from its peers`
    this.#note = { kind: 'late', seq, text, atMs: performance.now() }
    this.#log.info(text)
  }
}
