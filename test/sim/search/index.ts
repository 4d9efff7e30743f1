/** The searching attacker, as tests and scripts take it from a bundle. */
export { CORE, loadMutant } from '../index.ts'
export { isWon } from './finding.ts'
export { huntBySearch, SEARCH_MUTANTS } from './mutants.ts'
export { GOALS, search, summarize, tell } from './search.ts'
export { longestExclusion, msPerLedger, playDead } from './slow.ts'
export { tryStandoffs } from './standoffs.ts'
