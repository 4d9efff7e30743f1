import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { encodeReport, PIECE_BYTES, REPORT } from '../../../src/base/codec/transfers.ts'
import { SentBytes } from '../../../src/client/sent-bytes.ts'
import { lifeOf } from '../../../src/client/signed/request.ts'
import { MALFORMED, Transfers } from '../../../src/client/transfers.ts'
import { type CallOptions, withDeadline } from '../../../src/client/waiting.ts'

const TAG = new Uint8Array(16).fill(7)
const report = (status: number, count: number, tag = TAG) => encodeReport(tag, status, count).buffer
const pieces = (count: number) => Array<ArrayBuffer>(count).fill(new ArrayBuffer(PIECE_BYTES))
const uploaded = (count: number, bytes: number) => Array(count).fill(report(REPORT.receiving, bytes))
const LARGE = report(REPORT.binaryFollows, 100 * PIECE_BYTES)

let sent: SentBytes

beforeEach(() => {
  vi.useFakeTimers()
  sent = new SentBytes()
  sent.add(2 ** 26)
})
afterEach(() => void vi.useRealTimers())

/** A message comes every 5 s. Returns the seconds until a failover of 10 s, and until a call's timeout. */
function secondsUntilExpiry(messages: unknown[], options: CallOptions = {}, excusedMaxMs?: number): number[] {
  const transfers = new Transfers()
  const startMs = performance.now()
  const seconds = [0, 0]
  const note = (at: number) => () => seconds.splice(at, 1, Math.round((performance.now() - startMs) / 1000))
  transfers.setTimeout(note(0), 10_000, excusedMaxMs)
  void withDeadline(options, (ending) => new Promise(() => ending.addEventListener('abort', note(1))), transfers)
  for (const message of messages) {
    transfers.take(message, TAG, sent)
    vi.advanceTimersByTime(5000)
  }
  vi.runAllTimers()
  return seconds
}

it.for([
  ['small messages', Array(100).fill('event'), [10, 60]],
  ['a download', [LARGE, ...pieces(100)], [510, 560]],
  ['a download that stalls', [LARGE, ...pieces(10)], [90, 140]],
  ['an upload', [...uploaded(100, 30_000), report(REPORT.received, 0)], [510, 560]],
  ['a trickle', uploaded(100, 10), [10, 60]],
  ['a transfer without end', uploaded(1000, 30_000), [3610, 3660]]
] as [string, unknown[], number[]][])('timeouts excuse only what bytes have earned: %s', ([, messages, seconds]) => {
  expect(secondsUntilExpiry(messages)).toEqual(seconds)
})

it('believes no report of bytes that were never sent, or that have arrived before', () => {
  const reports = uploaded(100, 30_000)
  sent = new SentBytes()
  expect(secondsUntilExpiry(reports)).toEqual([10, 60])
  sent.confirm(sent.add(2 ** 26))
  expect(secondsUntilExpiry(reports)).toEqual([10, 60])
  sent.add(20_000)
  expect(secondsUntilExpiry(reports)).toEqual([30, 80])
})

it('can fail over from a transfer without end while the call still has time', () => {
  expect(secondsUntilExpiry(uploaded(1000, 30_000), {}, 720_000)).toEqual([730, 3660])
})

it('keeps a timeout and a life that the caller has chosen', () => {
  expect(secondsUntilExpiry([LARGE, ...pieces(100)], { timeoutMs: 20_000 })).toEqual([510, 20])
  const lives = [{}, { timeoutMs: 20_000 }, { lifeMs: 5 }].map((options) => lifeOf(options, new Uint8Array(200_000)))
  expect(lives).toEqual([240_000, 45_000, 5])
})

it('joins a text byte for byte, and takes no output for a report', () => {
  const transfers = new Transfers()
  const text = `\ufeff${'€'.repeat(20_000)}`
  const { buffer, length } = new TextEncoder().encode(text)
  const output = report(REPORT.textFollows, length, new Uint8Array(16))
  const messages = [output, report(REPORT.textFollows, length), buffer.slice(0, PIECE_BYTES), buffer.slice(PIECE_BYTES)]
  expect(messages.map((message) => transfers.take(message, TAG, sent))).toEqual([output, null, null, text])
})

it('refuses pieces of another size, and a message beyond the limit', () => {
  for (const messages of [[LARGE, 'text'], [LARGE, new ArrayBuffer(1)], [report(REPORT.binaryFollows, 2 ** 31)]]) {
    const transfers = new Transfers()
    expect(messages.map((message) => transfers.take(message, TAG, sent)).at(-1)).toBe(MALFORMED)
  }
})
