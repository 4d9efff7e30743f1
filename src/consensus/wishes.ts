import { CodecError } from '../codec/canonical.js'
import { checkConsensusConfig } from '../codec/genesis.js'
import { CONFIG_NUMBERS } from '../codec/limits.js'
import { findKeyFault } from '../crypto/index.js'
import { numberOf, withNumber } from '../model/config-numbers.js'
import type { ConfigWish, ConsensusConfig, Hash, Proposal, WishList } from '../model/index.js'
import { quorumOf } from './quorum.js'

/** A wish for this hash leads back to the original program, which each node's hp.cfg names. */
export const ORIGINAL_PROGRAM: Hash = '0'.repeat(64)

const KINDS: Record<ConfigWish['kind'], number> = {
  'add-validator': 1,
  'remove-validator': 2,
  set: 3,
  program: 4,
  wire: 5
}

/** Equal wishes have equal names. */
function nameOf(wish: ConfigWish): string {
  if (wish.kind === 'set') return `${wish.name} ${wish.value}`
  if (wish.kind === 'wire') return `wire ${wish.version}`
  return `${wish.kind} ${wish.kind === 'program' ? wish.hash : wish.key}`
}

/** The order in which wishes stand in a proposal and are applied: by kind, then by key or by number of the field. */
export function compareWishes(a: ConfigWish, b: ConfigWish): number {
  if (a.kind !== b.kind) return KINDS[a.kind] - KINDS[b.kind]
  if (a.kind === 'set' && b.kind === 'set') return CONFIG_NUMBERS[a.name] - CONFIG_NUMBERS[b.name] || a.value - b.value
  const [first, second] = [nameOf(a), nameOf(b)]
  return first < second ? -1 : first > second ? 1 : 0
}

/** True when `config` is already as the wish would have it. */
export function isFulfilled(wish: ConfigWish, config: ConsensusConfig): boolean {
  if (wish.kind === 'set') return numberOf(config, wish.name) === wish.value
  if (wish.kind === 'program') return (config.program ?? ORIGINAL_PROGRAM) === wish.hash
  if (wish.kind === 'wire') return (config.wireVersion ?? 0) >= wish.version
  return config.unl.includes(wish.key) === (wish.kind === 'add-validator')
}

/** A proposal or a wish list. */
type Wisher = Pick<Proposal, 'wishes'>

/** What the last ledger says about the wish lists that count in the next. */
export interface WishTip {
  seq: number
  timeMs: number
  configHash: Hash
}

/** True if the list counts in the ledger after `tip`, which closes under `config`. */
export function isCurrent(list: WishList, tip: WishTip, config: ConsensusConfig): boolean {
  const isLive = tip.seq < list.untilSeq || tip.timeMs <= list.untilMs
  return isLive && list.configHash === tip.configHash && config.unl.includes(list.validator)
}

/**
 * What each validator wishes: its proposal says so if the candidate has one, and otherwise its newest list that is carried.
 * All those lists are current, because the core takes no proposal with another.
 *
 * @param candidate sorted by validator, since the first of two equally new lists counts
 */
function findWishers(candidate: Proposal[]): Wisher[] {
  const lists = new Map<string, WishList>()
  for (const list of candidate.flatMap(({ carried = [] }) => carried)) {
    if (list.untilSeq > (lists.get(list.validator)?.untilSeq ?? -1)) lists.set(list.validator, list)
  }
  for (const { validator } of candidate) lists.delete(validator)
  return [...candidate, ...lists.values()]
}

/**
 * Chooses the lists for a proposal with the wishes `own`: those with a wish that has a quorum and can be applied. It
 * takes all such lists and not just a quorum, because a liar's proposal can take back what its list says.
 */
export function chooseCarried(lists: WishList[], own: ConfigWish[], config: ConsensusConfig): WishList[] {
  const changed = applyAgreed(config, [...lists, { wishes: own }], quorumOf(config.unl.length, config.threshold))
  return lists.filter(({ wishes }) => wishes.some((wish) => isFulfilled(wish, changed) && !isFulfilled(wish, config)))
}

/** Each wish, with the number of validators that have it. */
export function countWishes(wishers: Wisher[]): { wish: ConfigWish; count: number }[] {
  const carried = new Map<string, { wish: ConfigWish; count: number }>()
  for (const { wishes } of wishers) {
    for (const wish of wishes) {
      const name = nameOf(wish)
      const entry = carried.get(name)
      if (entry === undefined) carried.set(name, { wish, count: 1 })
      else entry.count += 1
    }
  }
  return [...carried.values()]
}

/**
 * Applies the wishes that at least `quorum` validators have. Returns null if the config stays. A smaller number would
 * let faulty validators make a change. Contrary wishes never both pass, because two quorums share an honest validator.
 */
export function changeConfig(config: ConsensusConfig, candidate: Proposal[], quorum: number): ConsensusConfig | null {
  const changed = applyAgreed(config, findWishers(candidate), quorum)
  return changed === config ? null : changed
}

function applyAgreed(config: ConsensusConfig, wishers: Wisher[], quorum: number): ConsensusConfig {
  const agreed = countWishes(wishers).flatMap(({ wish, count }) => (count >= quorum ? [wish] : []))
  return applyWishes(config, agreed)
}

/**
 * Applies the wishes that keep `config` valid. A refused wish is retried after the others, because a pair like
 * roundtime and minroundtime may be valid in only one order.
 */
export function applyWishes(config: ConsensusConfig, wishes: ConfigWish[]): ConsensusConfig {
  let current = config
  let left = wishes.filter((wish) => !isFulfilled(wish, config)).sort(compareWishes)
  for (;;) {
    const refused: ConfigWish[] = []
    for (const wish of left) {
      const next = applyWish(current, wish)
      if (!addsWeakKey(wish) && isValid(next)) current = next
      else refused.push(wish)
    }
    if (refused.length === 0 || refused.length === left.length) return current
    left = refused
  }
}

function applyWish(config: ConsensusConfig, wish: ConfigWish): ConsensusConfig {
  if (wish.kind === 'set') return withNumber(config, wish.name, wish.value)
  if (wish.kind === 'program') {
    const { program: _, ...original } = config
    return wish.hash === ORIGINAL_PROGRAM ? original : { ...original, program: wish.hash }
  }
  if (wish.kind === 'wire') return { ...config, wireVersion: wish.version }
  const others = config.unl.filter((key) => key !== wish.key)
  return { ...config, unl: wish.kind === 'remove-validator' ? others : [...others, wish.key].sort() }
}

/** Anybody could vote with a weak key, and nodes would disagree on whether the vote counts. */
function addsWeakKey(wish: ConfigWish): boolean {
  return wish.kind === 'add-validator' && findKeyFault(wish.key) !== null
}

function isValid(config: ConsensusConfig): boolean {
  try {
    checkConsensusConfig(config)
    return true
  } catch (error) {
    if (error instanceof CodecError) return false
    throw error
  }
}
