/**
 * Decides which events a subscriber gets. An addressed event goes to the users that it names. Any other event goes to the
 * node's integrations, and to a stranger only if its topic is public.
 *
 * Everybody but an integration is a stranger, even with a proven key, because anybody can make a key. Only the contract
 * knows its members, and it names them by addressing an event.
 */
import { covers, isListed, prefixOf, suffixOf } from '../../base/codec/events/topics.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { masksOf, PRIVATE_MASK } from './summaries.ts'
import type { StreamFormat } from './types.ts'

/** The topics whose events anybody may get. */
export interface PublicTopics {
  /** Differs between any two lists of one node. */
  readonly id: string
  readonly patterns: readonly string[]
  /** The topics of the program's addressed events. Without this list, any topic may have some. */
  readonly addressed?: readonly string[] | null
}

/** What an open network publishes, and what an integration gets in any network. */
export const ALL_TOPICS: PublicTopics = { id: '*', patterns: ['*'] }

interface Wish {
  patterns: readonly string[]
  format: StreamFormat
  user?: PublicKey | undefined
}

/** All that determines the bytes of a subscriber's chunks. */
export interface Choice extends Wish {
  /** The public patterns that overlap the subscriber's. An event that is not addressed must match one of each. */
  listed: readonly string[]
  /** The Bloom filter bits of the ledgers that may have such events. */
  masks: readonly number[]
  /** True if every topic of the subscriber is public. */
  isWhole: boolean
  /** The cache key, which is equal for equal patterns, formats and public topics. */
  key: string
}

export function overlap(listed: string, wanted: string): boolean {
  const suffix = suffixOf(listed)
  if (suffix !== null) return prefixOf(wanted) !== null || wanted.endsWith(suffix)
  return covers(listed, wanted) || covers(wanted, listed)
}

export function choose({ patterns, format, user }: Wish, published: PublicTopics): Choice {
  const listed = published.patterns.filter((each) => patterns.some((own) => overlap(each, own)))
  // A pruned ledger causes a gap only if its filter matches. With masks of their own choice, strangers could read the
  // filter bit by bit, and so test guesses at the topics that are withheld.
  const masks = masksOf(listed.includes('*') ? patterns : listed.map((each) => (suffixOf(each) === null ? each : '*')))
  if (user !== undefined) masks.push(PRIVATE_MASK)
  const isWhole = patterns.every((own) => isListed(listed, own))
  return { patterns, format, user, listed, masks, isWhole, key: `${format.name} ${published.id} ${patterns}` }
}
