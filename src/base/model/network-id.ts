/**
 * Formats and parses network ids. The bare id is the hash of the genesis. The full id also names the validators at some
 * ledger by the prefixes of their keys, so that a client need not trust validators who were removed before that.
 * protocols/receipts.md has the format. Browsers load this file.
 */
import type { Hash, PublicKey } from './index.ts'

/** Nobody can find a key that begins with 96 given bits. */
const PREFIX_DIGITS = 24
const NETWORK_ID = /^([0-9a-f]{64})(?:-(\d{1,15})-([1-9]\d{0,4})((?:-[0-9a-f]{24})+))?$/

export const NETWORK_ID_RULE =
  'a network id has 64 hex digits, and then the validators after dashes: copy the whole word that `hp-p2p status` shows'

export const BARE_ID_PROVES_NOTHING =
  'the first 64 digits of a network id name no validators, so its founder or any former quorum could forge a proof: use the whole word that `hp-p2p status` shows'

export interface NamedValidators {
  /** They were the validators after this ledger. */
  since: number
  /**
   * This many of the validators include an honest one. The number is part of the id, so that a truncated id demands no
   * fewer.
   */
  needed: number
  /** The first digits of each key. */
  prefixes: string[]
}

export interface NetworkId {
  /** The hash of the genesis. Batches, ledgers and receipts name only this. */
  bare: Hash
  /** Null for a bare id. */
  named: NamedValidators | null
}

export const prefixOf = (key: PublicKey): string => key.slice(0, PREFIX_DIGITS)

export function formatNetworkId(bare: Hash, { since, needed, prefixes }: NamedValidators): string {
  return [bare, since, needed, ...prefixes].join('-')
}

/** Reads a full or a bare id in either case, or returns null. */
export function parseNetworkId(text: unknown): NetworkId | null {
  const [, bare, since, needed, keys] = (typeof text === 'string' && NETWORK_ID.exec(text.toLowerCase())) || []
  if (bare === undefined) return null
  if (keys === undefined) return { bare, named: null }
  const named = { since: Number(since), needed: Number(needed), prefixes: [...new Set(keys.slice(1).split('-'))] }
  return named.needed > named.prefixes.length ? null : { bare, named }
}

/** The bare part of an id that `parseNetworkId` has accepted. */
export const bareIdOf = (id: string): Hash => id.slice(0, 64)
