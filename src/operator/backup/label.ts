/**
 * A backup's label says which ledgers it has, as in `1to500`, or with a gap `1to20_340to500`. It stands unencrypted in
 * the file's first bytes, because a node cannot decrypt its backups, and operators' scripts rely on their names.
 * Then come the last ledger's hash and number after `_end`, the outline of the original program after `_bin`, and the
 * hashes of secrets.ts: those of the recipients after `_for`, and the others after `_has` and `_sum`. Release 0.12 ignores all that.
 */
import type { KeptRange } from '../../storage/ledger/index.ts'

/** The label, and whether the keys follow, are within so many bytes. */
export const HEAD_BYTES = 2048
const RANGES_MAX = 4
export const HASHES_MAX = { for: 8, has: 40, sum: 32 }
export const HASH_DIGITS = 8
/** Ends the label of a backup that is known at its start to lack the program or files of the node. */
export const LACKS = '_lacks'
const RANGE = /(\d{1,16})to(\d{1,16})/g

/** Names only the longest ranges. */
export const formatLabel = (ranges: KeptRange[]): string =>
  ranges
    .toSorted((a, b) => b.last - b.first - (a.last - a.first))
    .slice(0, RANGES_MAX)
    .sort((a, b) => a.first - b.first)
    .map(({ first, last }) => `${first}to${last}`)
    .join('_') || '0to0'

export const formatPair = (part: 'end' | 'bin', digest: string, count: number): string =>
  `_${part}${digest.slice(0, 16)}x${count}`

export function parsePair(part: 'end' | 'bin', label: string): { digest: string; count: number } | null {
  const [, digest, count] = new RegExp(`_${part}([0-9a-f]+)x(\\d{1,16})`).exec(label) ?? []
  return digest === undefined ? null : { digest, count: Number(count) }
}

export const formatHashes = (list: keyof typeof HASHES_MAX, hashes: string[]): string =>
  hashes.length === 0 ? '' : `_${list}${hashes.join('')}`

export const parseHashes = (list: keyof typeof HASHES_MAX, label: string): string[] =>
  new RegExp(`_${list}([0-9a-f]+)`).exec(label)?.[1]?.match(new RegExp(`.{${HASH_DIGITS}}`, 'g')) ?? []

/** Finds the label in a manifest or a header of age. Returns '' for a backup from before release 0.11. */
export const findLabel = (head: string): string =>
  /(?:"keys":\w+,"ledgers":"|\n-> hp-p2p-ledgers )(\w+)["\n]/.exec(head)?.[1] ?? ''

export function parseLabel(label: string): KeptRange[] | null {
  const ranges = [...label.matchAll(RANGE)].map(([, first, last]) => ({ first: Number(first), last: Number(last) }))
  return ranges.length === 0 ? null : ranges
}
