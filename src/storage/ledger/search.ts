/** Walks through the kept ledgers that ran inputs, for an operator's searches. Idle ledgers and gaps cost no reads. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Ledger } from '../../base/model/index.ts'
import { LEDGERS_PER_TURN } from './runs.ts'
import type { Outcome } from './scan.ts'
import type { SharedLedgers } from './store.ts'

/** Both functions throw for damage, so a search that ends before a damaged ledger is not harmed by it. */
export interface Visit {
  seq: number
  /** Null for a ledger that has just been pruned. */
  ledger(): Promise<Ledger | null>
  outcome(): Promise<Outcome>
}

/** Goes from `from` to `to`, which may be lower. It also visits a few idle ledgers, so that the caller can give up. */
export async function* visitBusy(
  store: SharedLedgers,
  { from, to, upwards = false }: { from: number; to: number; upwards?: boolean },
  outputs?: 'own'
): AsyncGenerator<Visit> {
  for (let next = from; ;) {
    const [low, high] = upwards ? [next, to] : [to, next]
    // Older ledgers may be fetched or pruned during the walk.
    const left = [...store.earlier(), { first: store.first(), last: store.tip().seq }]
      .map(({ first, last }) => ({ first: Math.max(low, first), last: Math.min(high, last) }))
      .filter(({ first, last }) => first <= last)
    const kept = left.at(upwards ? 0 : -1)
    if (kept === undefined) return
    const [start, end] = upwards ? [kept.first, kept.last] : [kept.last, kept.first]
    const range = await store.rangeOf(start)
    const run = await range.readRun(await store.activity.withInputs(start, end), { ledgers: true, outputs })
    for (const [at, seq] of run.seqs.entries()) {
      if (at % LEDGERS_PER_TURN === 0) await nextTurn()
      yield { seq, ledger: () => range.ledger(seq, run), outcome: () => range.outcome(seq, run) }
      next = seq + (upwards ? 1 : -1)
    }
  }
}
