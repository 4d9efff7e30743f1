/** Reads stored ledgers for the admin API and for programs that embed a node, and explains why a ledger is missing. */

import { isFrame, splitFrames } from '../base/codec/frames.ts'
import { workOf } from '../base/model/retry.ts'
import { describeSpan } from '../base/util/duration.ts'
import {
  describeRanges,
  type LedgerSummary,
  type LedgerView,
  orNull,
  type SharedLedgers,
  summaries,
  summary,
  view,
  visitBusy
} from '../storage/ledger/index.ts'
import { AdminError, DEFAULT_LEDGERS, type LedgerRef, type LedgerSearch, type LedgersFound } from './admin-api/index.ts'

/** One search reads no more than this, so that its caller can give up, and a long history cannot occupy the node. */
const SEARCHED = { bytes: 32 * 1024 * 1024, ms: 5000 }

/** The contract libraries wrap each message in a frame, whose head would make text look like binary data. */
function unwrapFrames(content: Uint8Array): Uint8Array[] {
  return splitFrames(content).map((part) => (isFrame(part) ? part.payload : part))
}

async function completeHash(store: SharedLedgers, prefix: string): Promise<string> {
  const [hash, ...others] = await store.hashesLike(prefix)
  if (hash === undefined) throw new AdminError('not-found', `no ledger here has a hash that begins with ${prefix}`)
  if (others.length === 0) return hash
  throw new AdminError('bad-request', `several ledgers begin with ${prefix}: ${[hash, ...others].join(', ')}`)
}

/**
 * Returns null if the latest ledger is requested and the node has no complete ledger yet.
 *
 * @throws AdminError 'not-found' with the reason why any other ledger is missing
 */
export async function showLedger(store: SharedLedgers, ref: LedgerRef): Promise<LedgerView | null> {
  if (ref === 'latest') return await view(store, store.tip().seq, unwrapFrames)
  if (typeof ref === 'string' && /^[0-9a-f]{6,63}$/.test(ref))
    return await showLedger(store, await completeHash(store, ref))
  const earlier = store.earlier()
  for (const { last } of [...earlier, { last: Number.POSITIVE_INFINITY }]) {
    const found = await view(await store.rangeOf(last), ref, unwrapFrames)
    if (found !== null) return found
  }
  const [first, last] = [store.first(), store.tip().seq]
  const ranges = first > last ? earlier : [...earlier, { first, last }]
  const kept = ranges.length === 0 ? 'none is kept in full here yet' : `ledgers ${describeRanges(ranges)} are kept here`
  // The hash of a pruned ledger is known only if that ledger changed the config.
  const seq = typeof ref === 'number' ? ref : await store.seqOf(ref)
  if ((seq === null || seq < first) && store.older.awaited !== null)
    throw new AdminError('not-found', `ledger ${ref} is not here yet: ${kept}, and older ones are still to be fetched`)
  if (seq !== null && seq < first && seq > store.oldest())
    throw new AdminError('not-found', `this node has missed ledger ${ref}, which no peer kept: ${kept}`)
  if (seq !== null && seq < first) {
    const oldest = await orNull(store.header(first))
    const span =
      oldest === null || earlier.length > 0
        ? ''
        : `, which cover ${describeSpan(store.tipLink().header.timeMs - oldest.timeMs)}`
    throw new AdminError('not-found', `ledger ${ref} is no longer kept, see \`history\` in hp.cfg: ${kept}${span}`)
  }
  throw new AdminError('not-found', `there is no ledger ${ref}: ${kept}`)
}

/** At most `count` kept ledgers from `from` upwards; those that are no longer kept are left out. */
export async function listLedgers(store: SharedLedgers, from: number, count: number): Promise<LedgerSummary[]> {
  const rows: LedgerSummary[] = []
  for (let seq = from; rows.length < count && seq <= store.tip().seq; seq++) {
    const range = await store.rangeOf(seq)
    if (seq > 0 && seq < range.first()) seq = range.first()
    const found = await summaries(range, seq, seq === 0 && range.first() > 1 ? 0 : seq + count - rows.length - 1)
    rows.push(...found)
    seq = found.at(-1)?.seq ?? seq
  }
  return rows
}

/** Finds the kept ledgers that ran a user's inputs, also as a retry. It reads all that ran any. */
export async function searchLedgers(store: SharedLedgers, search: LedgerSearch): Promise<LedgersFound> {
  const { user, from, upwards = false, count = DEFAULT_LEDGERS } = search
  const [start, to] = upwards ? [1, Infinity] : [Infinity, 1]
  const ledgers: LedgerSummary[] = []
  let bytes = 0
  let isLate = false
  const deadline = performance.now() + SEARCHED.ms
  for await (const { seq, ledger } of visitBusy(store, { from: from ?? start, to, upwards })) {
    if (bytes >= SEARCHED.bytes || isLate) return { ledgers, next: seq }
    const found = await ledger()
    const inputs = found === null ? [] : workOf(found)
    for (const { content } of inputs) bytes += content.length
    const row = inputs.some((input) => input.user.startsWith(user)) && (await summary(await store.rangeOf(seq), seq))
    if (row && ledgers.push(row) === count) {
      const next = seq + (upwards ? 1 : -1)
      return { ledgers, next: next >= store.oldest() && next <= store.tip().seq ? next : null }
    }
    isLate = performance.now() > deadline
  }
  return { ledgers, next: null }
}
