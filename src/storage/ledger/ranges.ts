/** Stores which ledgers a node keeps before gaps in its chain. earlier.ts says why, and reads those ledgers. */

import { decodeSeq, encodeSeq, KEYS } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'
import type { LedgerTable } from './records.ts'

/** Whole ledgers without a gap. The link record of the ledger before `first` is kept too. */
export interface KeptRange {
  first: number
  last: number
}

/** Returns the earlier ranges, oldest first. @throws LedgerStoreError 'damaged' */
export async function readEarlier(db: LedgerDb, table: LedgerTable): Promise<KeptRange[]> {
  const ranges: KeptRange[] = []
  for await (const key of db.keys(KEYS.allEarlier)) {
    const last = Number(key.name())
    const first = decodeSeq(await db.get(key))?.seq
    if (first === undefined) throw table.damaged(`the range of ledgers up to ${last}`, 'its start is not a number')
    ranges.push({ first, last })
  }
  return ranges
}

/** Records a range, or forgets one that is empty. */
export function rangeOp({ first, last }: KeptRange): WriteOp {
  const key = KEYS.earlier(last)
  return first > last ? { type: 'del', key } : { type: 'put', key, value: encodeSeq(first) }
}

export function countLedgers(ranges: readonly KeptRange[]): number {
  return ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0)
}

/** For example "1 to 20 and 340 to 512". */
export function describeRanges(ranges: readonly KeptRange[]): string {
  return ranges.map(({ first, last }) => `${first} to ${last}`).join(' and ')
}

/** Returns the parts of `ranges` outside `others`. Both lists must ascend without overlaps. */
export function subtractRanges(ranges: readonly KeptRange[], others: readonly KeptRange[]): KeptRange[] {
  const left: KeptRange[] = []
  let index = 0
  for (let { first, last } of ranges) {
    for (let other = others[index]; other !== undefined && other.first <= last; other = others[++index]) {
      if (other.first > first) left.push({ first, last: other.first - 1 })
      first = Math.max(first, other.last + 1)
      if (other.last > last) break
    }
    if (first <= last) left.push({ first, last })
  }
  return left
}
