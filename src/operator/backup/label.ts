/**
 * A backup's label says which ledgers it has, as in `1to500`, or with a gap `1to20_340to500`. It stands unencrypted in
 * the file's first bytes, because a node cannot decrypt its backups, and operators' scripts rely on their names.
 */
import type { KeptRange } from '../../storage/ledger/index.js'

/** The label, and whether the keys follow, are within so many bytes. */
export const HEAD_BYTES = 1024
const RANGES_MAX = 4
const RANGE = /(\d{1,16})to(\d{1,16})/g

/** Names only the longest ranges. */
export const formatLabel = (ranges: KeptRange[]): string =>
  ranges
    .toSorted((a, b) => b.last - b.first - (a.last - a.first))
    .slice(0, RANGES_MAX)
    .sort((a, b) => a.first - b.first)
    .map(({ first, last }) => `${first}to${last}`)
    .join('_') || '0to0'

/** Finds the label in a manifest or a header of age. Returns '' for a backup from before release 0.11. */
export const findLabel = (head: string): string =>
  /(?:"keys":\w+,"ledgers":"|\n-> hp-p2p-ledgers )(\w+)["\n]/.exec(head)?.[1] ?? ''

export function parseLabel(label: string): KeptRange[] | null {
  const ranges = [...label.matchAll(RANGE)].map(([, first, last]) => ({ first: Number(first), last: Number(last) }))
  return ranges.length === 0 ? null : ranges
}
