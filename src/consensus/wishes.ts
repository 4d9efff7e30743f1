import { CodecError } from '../codec/canonical.js'
import { checkConsensusConfig } from '../codec/genesis.js'
import { CONFIG_NUMBERS } from '../codec/limits.js'
import { findKeyFault } from '../crypto/index.js'
import type { ConfigWish, ConsensusConfig, Hash, Proposal } from '../model/index.js'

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
  if (wish.kind === 'set') return config[wish.name] === wish.value
  if (wish.kind === 'program') return (config.program ?? ORIGINAL_PROGRAM) === wish.hash
  if (wish.kind === 'wire') return (config.wireVersion ?? 0) >= wish.version
  return config.unl.includes(wish.key) === (wish.kind === 'add-validator')
}

/** Each wish in the proposals, with the number of proposals that carry it. */
export function countWishes(proposals: Proposal[]): { wish: ConfigWish; count: number }[] {
  const carried = new Map<string, { wish: ConfigWish; count: number }>()
  for (const { wishes } of proposals) {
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
 * Applies the wishes that at least `quorum` proposals carry. Returns null if the config stays. A smaller number would
 * let faulty validators make a change. Contrary wishes never both pass, because two quorums share an honest validator.
 */
export function changeConfig(config: ConsensusConfig, proposals: Proposal[], quorum: number): ConsensusConfig | null {
  const agreed = countWishes(proposals).flatMap(({ wish, count }) => (count >= quorum ? [wish] : []))
  const changed = applyWishes(config, agreed)
  return changed === config ? null : changed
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
  if (wish.kind === 'set') return { ...config, [wish.name]: wish.value }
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
