/**
 * Counts how the recent requests or reads of this node's users have ended, so that `status` can report a program that
 * passes every check and still fails its users. Deliberate refusals are not counted.
 *
 * Anybody can make a buggy program fail, and keys cost nothing. So each address has one vote, however much it sends.
 */

import { STOP_REASONS } from '../../base/model/retry.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { siteOf } from '../../base/util/rates/address.ts'
import type { Outcome } from '../requests/types.ts'

/** These are small, so that a few calls show a fault or its repair. */
const KEPT = { addresses: 20, callsOfAddress: 5 }
export const RECENT_CALLS_MS = 600_000
export const FAILURES_MIN = 3
/** One machine often has two addresses, by IPv4 and IPv6. */
const ADDRESSES_MIN = 3
/** After this many failures in a row, the successes of addresses that have not called since prove nothing. */
export const STREAK = 10
/** Loopback and private addresses, as `addressGroupOf` writes them. */
const LOCAL = /^(127\.|10\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|0:0:0:|f[cd]\w\w:)/

/** The libraries answer with these fixed texts when a handler throws or is stopped. */
const CRASHES = ['the contract failed on this request', STOP_REASONS.crash, STOP_REASONS.time, STOP_REASONS.limit]
const HEAD_BYTES = 160
// biome-ignore lint/suspicious/noControlCharactersInRegex: a frame begins with this character
const HEAD = /^(?:\x1e\S+ (\w+) |(error): )?(?:HTTP (\d{3}))?/

export type CallEnd = 'ok' | 'refused' | { error: string }

/** Judges a contract's answer, with or without its frame. Only fixed texts are quoted. */
export function judgeAnswer(bytes: Uint8Array = new Uint8Array(), kind?: string): CallEnd {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, Math.min(bytes.length, HEAD_BYTES)).toString('latin1')
  const [head = '', framed, plain, status = '200'] = HEAD.exec(text) ?? []
  // 503 is deliberate, and also the adapter's answer while its server starts.
  if (/^50[024]/.test(status)) return { error: `the server responded with status ${status}` }
  if ([kind, framed, plain].includes('error')) {
    const error = CRASHES.find((each) => text.startsWith(each, head.length))
    return error === undefined ? 'refused' : { error }
  }
  return Number(status) < 400 ? 'ok' : 'refused'
}

export interface CallFailures {
  failed: number
  all: number
  /** The addresses most of whose calls have failed. Empty for the calls of the whole network. */
  addresses: string[]
  error: string
  /** False if one stranger could have caused all of it, or if the failures are few or old. */
  isConfirmed: boolean
}

export class RecentCalls {
  private readonly programInForce: () => string | undefined
  readonly #calls = new BoundedMap<string, { atMs: number; hasFailed: boolean }[]>(KEPT.addresses)
  #program: string | undefined
  #workedMs = Number.NEGATIVE_INFINITY
  #streak = 0
  #error = ''

  /** @param programInForce the calls of an earlier program say nothing about this one */
  constructor(programInForce: () => string | undefined) {
    this.programInForce = programInForce
  }

  /** @param address undefined for a call that no user has made through this node */
  note(address: string | undefined, end: CallEnd): void {
    if (address === undefined || end === 'refused') return
    this.#followProgram()
    this.#streak = end === 'ok' ? 0 : this.#streak + 1
    const atMs = performance.now()
    if (end === 'ok') this.#workedMs = atMs
    else this.#error = end.error
    const calls = this.#calls.touch(siteOf(address), () => [])
    if (calls.push({ atMs, hasFailed: end !== 'ok' }) > KEPT.callsOfAddress) calls.shift()
  }

  /** A request that no ledger has run is not counted: other checks know why, and also when that is over. */
  noteOutcome(address: string, outcome: Outcome): void {
    if (outcome.status === 'answered')
      for (const each of outcome.answers.slice(-KEPT.callsOfAddress))
        this.note(address, judgeAnswer(each?.payload, each?.kind))
    else if (['failed', 'void', 'answers_dropped'].includes(outcome.code)) this.note(address, { error: outcome.reason })
  }

  /** Null unless most calls of most addresses have failed. */
  get failures(): CallFailures | null {
    this.#followProgram()
    const sinceMs = performance.now() - RECENT_CALLS_MS
    const found = { failed: 0, all: 0, addresses: [] as string[], error: this.#error }
    let served = 0
    let isFresh = false
    for (const [address, calls] of this.#calls) {
      // On a quiet node, a failure counts until a success follows it.
      const recent = calls.filter(({ atMs }) => atMs > Math.min(sinceMs, this.#workedMs))
      isFresh ||= recent.some(({ atMs }) => atMs > sinceMs)
      const failed = recent.filter(({ hasFailed }) => hasFailed).length
      found.failed += failed
      found.all += recent.length
      if (2 * failed > recent.length) found.addresses.push(address)
      else if (recent.length > 0 && this.#streak < STREAK) served++
    }
    if (found.addresses.length <= served) return null
    const unconfirmed = { ...found, isConfirmed: false }
    if (found.failed < FAILURES_MIN) return isFresh && found.failed === found.all ? unconfirmed : null
    // The fault may have been repaired since the last call.
    if (!isFresh) return unconfirmed
    // A local caller is the operator, a back end or a proxy. A stranger behind a proxy cannot undo others' successes.
    const isLocal = found.addresses.some((each) => LOCAL.test(each))
    return { ...found, isConfirmed: found.addresses.length >= ADDRESSES_MIN || (isLocal && this.#workedMs < sinceMs) }
  }

  #followProgram(): void {
    if (this.#program === this.programInForce()) return
    this.#program = this.programInForce()
    this.#calls.clear()
    this.#workedMs = Number.NEGATIVE_INFINITY
    this.#streak = 0
  }
}
