/** Turns one ledger into rows of the list of requests, and filters them. Stores and exported files both go through here. */

import { EMPTY_OUTPUTS_ROOT } from '../../base/codec/index.ts'
import type { Ledger } from '../../base/model/index.ts'
import { hasEffect } from '../../base/model/retry.ts'
import type { Outcome } from '../../storage/ledger/index.ts'
import { isoTime } from '../../storage/ledger/views.ts'
import type { LoggedLine, RequestFilter, RequestOutcome, RequestRow, RequestText } from '../admin-api/request-list.ts'
import { createInflateBudget, decodeMessage, type InflateBudget, isText, unescapeForm } from './decoding.ts'
import { assignLines } from './logged-lines.ts'
import { type Interface, type Pair, pairRequests } from './pairs.ts'

const LINES = { listed: 60, length: 400 }
/** Libraries answer a line with `error: `, and the http adapter begins with the status. */
const RAW_ERROR = /^error: /
const HTTP_ERROR = /^HTTP [45]\d\d(\r?\n|$)/

export interface ExecutedLedger extends Outcome {
  ledger: Ledger
  config: Interface
  lines: LoggedLine[]
}

/** Of binary content, this keeps the lines of text at its start, such as the head of an HTTP message. */
function readAsSent(bytes: Buffer): RequestText {
  if (isText(bytes)) return { text: bytes.toString().replace(/\r?\n$/, ''), bytes: bytes.length }
  const head = /^[\t\n\r -~]*\n/.exec(bytes.toString('latin1', 0, 4096))?.[0] ?? ''
  return { text: head.trimEnd(), bytes: bytes.length, isCut: true }
}

function readText(content: Uint8Array, budget: InflateBudget): RequestText {
  const bytes = Buffer.from(content.buffer, content.byteOffset, content.length)
  const sent = readAsSent(bytes)
  const text = decodeMessage(bytes, budget)?.replace(/\r?\n$/, '') ?? sent.text
  return text === sent.text ? sent : { ...sent, decoded: { text, bytes: bytes.length } }
}

function shorten(whole: RequestText, length: number): RequestText {
  // A slice that is not copied would keep the whole text in memory.
  const short: RequestText =
    whole.text.length <= length ? whole : { ...whole, text: structuredClone(whole.text.slice(0, length)), isCut: true }
  return whole.decoded === undefined ? short : { ...short, decoded: shorten(whole.decoded, length) }
}

function shortenLine(line: LoggedLine): LoggedLine {
  return line.text.length <= LINES.length ? line : { ...line, text: `${line.text.slice(0, LINES.length)}…` }
}

/** Making a formatter takes longer than reading a ledger, so the last one is kept. */
let local: { timeZone: string; formatter: Intl.DateTimeFormat } | undefined

/** Swedish dates have the form of ISO 8601, with a space before the time. */
function localTime(timeMs: number, timeZone: string): string {
  if (local?.timeZone !== timeZone)
    local = {
      timeZone,
      formatter: new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'medium' })
    }
  return local.formatter.format(timeMs)
}

/** Returns the words, given in lower case, that none of the texts has. */
function findMissing(words: string[], texts: Pick<RequestText, 'text' | 'decoded'>[]): string[] {
  let missing = words
  for (const { text, decoded } of texts) {
    if (missing.length === 0) break
    const lower = text.toLowerCase()
    // Within JSON, a quote or a backslash that a user has typed is escaped.
    missing = missing.filter((word) => !lower.includes(word) && !lower.includes(JSON.stringify(word).slice(1, -1)))
    if (decoded !== undefined) missing = findMissing(missing, [decoded])
  }
  return missing
}

/** Returns null if each request has an outcome of its own. */
function outcomeOfAll({ next, outputs }: ExecutedLedger): RequestOutcome | null {
  if (next === null) return 'pending'
  if (!hasEffect(next.result.status)) return next.retry?.repeats ? 'retried' : 'failed'
  // An empty list of outputs is not stored.
  const isKnown = outputs !== null || next.result.outputsRoot === EMPTY_OUTPUTS_ROOT
  return next.result.status === 'ok' && isKnown ? null : 'unknown'
}

/**
 * Yields the matching requests, newest first.
 *
 * @param from the index of the first one to consider
 * @param textLength calls and answers are cut here, after the search
 */
export function* rowsOf(
  executed: ExecutedLedger,
  filter: RequestFilter,
  { from = Infinity, textLength }: { from?: number | undefined; textLength: number }
): Generator<RequestRow> {
  const { ledger, config, outputs, lines } = executed
  const common = outcomeOfAll(executed)
  const pairs = pairRequests(ledger, config, common === null ? outputs : null)
  const { shared, ownOf } = assignLines(lines, pairs, ledger)
  const time = isoTime(ledger.header.timeMs)
  const words = [...new Set(filter.text?.toLowerCase().match(/\S+/g))]
  const spelledTimes =
    filter.timeZone !== undefined && words.some((word) => /^[\d:-]+$/.test(word))
      ? [localTime(ledger.header.timeMs, filter.timeZone)]
      : [time, time.replace('T', ' ')]
  const wanted = findMissing(words, [...spelledTimes.map((text) => ({ text })), ...shared])
  const budget = createInflateBudget()
  // Thousands of requests may share one large answer, which is examined once.
  const examined = new Map<Pair['answer'], ReturnType<typeof examine>>()
  const examine = (answer: Pair['answer']) => {
    if (answer === undefined) return { text: null, isError: false, hasError: false, missing: wanted }
    const text = readText(answer.payload, budget)
    const isRaw = answer.kind === 'raw'
    const isError = answer.kind === 'error' || HTTP_ERROR.test(text.text) || (isRaw && RAW_ERROR.test(text.text))
    const hasError = isError || (answer.isShared === true && text.text.includes('\nerror: '))
    return {
      text: shorten(text, textLength),
      isError: isError && !answer.isShared,
      hasError,
      missing: findMissing(wanted, [text])
    }
  }
  for (let index = Math.min(from, pairs.length - 1); index >= 0; index--) {
    const pair = pairs[index] as Pair
    if (!pair.user.startsWith(filter.user ?? '')) continue
    const answer = examined.getOrInsertComputed(pair.answer, () => examine(pair.answer))
    if (filter.failed && !answer.hasError && common !== 'failed' && common !== 'retried') continue
    const call = readText(pair.message, budget)
    const own = ownOf(pair)
    let missing = findMissing(answer.missing, [call, { text: pair.user }, ...own])
    if (missing.length > 0 && /[%+]/.test(call.text))
      missing = findMissing(missing, [{ text: unescapeForm(call.text) }])
    if (missing.length > 0) continue
    const listed = own.slice(-LINES.listed)
    const others = shared.slice(Math.max(0, shared.length - (LINES.listed - listed.length)))
    yield {
      ledger: ledger.header.seq,
      index,
      time,
      user: pair.user,
      isSigned: pair.isSigned,
      call: shorten(call, textLength),
      outcome: common ?? (answer.isError ? 'error' : 'ok'),
      answer: answer.text,
      ...(pair.answer?.isShared && { isAnswerShared: true }),
      logged: [...listed, ...others].map(shortenLine),
      linesNotListed: own.length + shared.length - listed.length - others.length
    }
  }
}
