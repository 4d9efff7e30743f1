import { seedsToTry } from '../killers.ts'
import type { Replacement } from '../replacements.ts'
import type { Core } from '../world.ts'
import { isWon } from './finding.ts'
import { type Search, search } from './search.ts'

/** A core that lacks a rule for progress. The searching attacker must halt it, without being told how. */
export interface SearchMutant {
  name: string
  /** Files are relative to src/consensus. */
  replacements: Replacement[]
  where: Pick<Search, 'n' | 'wire' | 'games' | 'override'>
}

const NO_NOMINATIONS = { file: 'decision.ts', from: '} else if (this.#valid === null) return', to: '} else return' }
const NO_WAIT = {
  file: 'coordination.ts',
  from: 'if (valid?.round === round - 1) return false',
  to: 'if (round > 0) return false'
}
const ALWAYS_OPEN = { file: 'coordination.ts', from: 'votes.roundReachedBy(quorum) >= round ||', to: 'true ||' }
const NIL_STAYS = {
  file: 'vote-book.ts',
  from: '? vote.round + 1 : vote.round',
  to: '? vote.round : vote.round'
}
const NO_EQUIVOCATORS = { file: 'decision.ts', from: 'this.#proposals.equivocators', to: 'new Set()' }

const FOUR = { n: 4, wire: 6, games: 2000 }

export const SEARCH_MUTANTS: SearchMutant[] = [
  {
    name: 'rounds as in release 0.2',
    replacements: [NO_NOMINATIONS, NO_WAIT, ALWAYS_OPEN, NIL_STAYS],
    where: { ...FOUR, wire: 5 }
  },
  { name: 'valid values not nominated', replacements: [NO_NOMINATIONS], where: FOUR },
  { name: 'coordinator does not wait for nominations', replacements: [NO_WAIT], where: FOUR },
  {
    name: 'round opens without a quorum',
    replacements: [ALWAYS_OPEN],
    // A validator that runs ahead times out only in the full rounds, the first of which the liar coordinates.
    where: { ...FOUR, games: 4000, override: { timelyFrom: 5, byzantine: [0] } }
  },
  { name: 'precommit for nil does not give its round up', replacements: [NIL_STAYS], where: FOUR },
  { name: 'equivocator does not count against a pledge', replacements: [NO_EQUIVOCATORS], where: { ...FOUR, n: 5 } }
]

const SEEDS_MAX = 10

/** @returns the first search that wins against `code`, with as many games as it has needed, or null */
export function huntBySearch(code: Core, { name, where }: SearchMutant): (Search & { end: string }) | null {
  for (const seed of seedsToTry(name, 1, SEEDS_MAX, () => true)) {
    const request: Search = { goal: 'halt', seed, ...where }
    const { result, games } = search(code, request)
    if (isWon(result)) return { ...request, games, end: result.end }
  }
  return null
}
