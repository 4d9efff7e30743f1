/**
 * Decides which signed batches of requests a ledger may include, and in which order. A batch is valid only until its
 * expiry, and the deduplication log remembers it for at least as long, so no batch is included twice.
 * protocols/requests.md has the argument.
 */

import { REQUEST_BATCH } from '../base/codec/request-batch.ts'
import type { Hash, Input, LedgerInput, Proposal, PublicKey } from '../base/model/index.ts'
import { isBatch } from '../base/model/inputs/index.ts'
import { type DedupLog, findTaken, isCrowded, loggedIdOf } from './dedup-log.ts'

export type BatchInput = LedgerInput<'batch'>

/** What the rules need of the last ledger. */
interface Tip {
  networkId: Hash
  seq: number
  timeMs: number
  taken: DedupLog
}

export type BatchObstacle = 'other-network' | 'expired' | 'premature' | 'taken'

/** Why a ledger with the time `timeMs` after `tip` must not take the batch, or null. */
export function findObstacle(
  { networkId, taken }: Pick<Tip, 'networkId' | 'taken'>,
  timeMs: number,
  input: Input<'batch'>
): BatchObstacle | null {
  const id = loggedIdOf(input)
  const { batch } = input
  if (batch.networkId !== networkId) return 'other-network'
  if (batch.expiryMs < timeMs) return 'expired'
  if (batch.expiryMs > timeMs + REQUEST_BATCH.lifeMs) return 'premature'
  return findTaken(taken, id) === undefined ? null : 'taken'
}

/** How many batches a ledger with this time may take. A crowded log grows by one id for each millisecond. */
function roomForBatches(tip: Pick<Tip, 'timeMs' | 'taken'>, timeMs: number): number {
  return isCrowded(tip.taken, timeMs) ? timeMs - tip.timeMs : Number.POSITIVE_INFINITY
}

/** A batch that is not valid yet holds back its user's later ones in the same proposal, which may have shorter lives. */
function withoutObstacles<T extends BatchInput>(tip: Tip, timeMs: number, batches: T[]): T[] {
  const waiting = new Set<PublicKey>()
  return batches.filter((input) => {
    const obstacle = findObstacle(tip, timeMs, input)
    if (obstacle === 'premature') waiting.add(input.user)
    return obstacle === null && !waiting.has(input.user)
  })
}

/**
 * Returns the ids of the candidate's batches that the ledger may take. Each proposal has two lanes, for its own and for
 * its forwarded batches. If room is scarce, the lanes are served round-robin, so many keys at one node get only that
 * node's share. Of the batches with the same deduplication key, only the first is admitted.
 */
export function admitBatches(tip: Tip, timeMs: number, candidate: readonly Proposal[]): ReadonlySet<Hash> {
  const admitted = new Set<Hash>()
  let lanes = candidate
    .map(({ inputs }) => withoutObstacles(tip, timeMs, inputs.filter(isBatch)))
    .flatMap((all) => [all.filter(({ untilSeq }) => untilSeq === 0), all.filter(({ untilSeq }) => untilSeq > 0)])
    .filter((lane) => lane.length > 0)
  if (lanes.length === 0) return admitted
  const logged = new Set<Hash>()
  const room = roomForBatches(tip, timeMs)
  const first = tip.seq % lanes.length
  lanes = [...lanes.slice(first), ...lanes.slice(0, first)]
  for (let turn = 0; lanes.length > 0; turn++) {
    for (const lane of lanes) {
      if (admitted.size >= room) return admitted
      const input = lane[turn] as BatchInput
      if (!logged.has(loggedIdOf(input))) admitted.add(input.id)
      logged.add(loggedIdOf(input))
    }
    lanes = lanes.filter((lane) => lane.length > turn + 1)
  }
  return admitted
}

export function compareBatches(a: BatchInput, b: BatchInput): number {
  const [first, second] = a.batch.nonce === b.batch.nonce ? [a.id, b.id] : [a.batch.nonce, b.batch.nonce]
  return first < second ? -1 : 1
}

/** Moves one user's batches behind the other inputs, by rising nonce. The log remembers them, so they need no `untilSeq`. */
export function orderBatches(inputs: LedgerInput[]): LedgerInput[] {
  if (!inputs.some(isBatch)) return inputs
  const batches = inputs.filter(isBatch).map((input) => (input.untilSeq === 0 ? input : { ...input, untilSeq: 0 }))
  return [...inputs.filter((input) => !isBatch(input)), ...batches.sort(compareBatches)]
}
