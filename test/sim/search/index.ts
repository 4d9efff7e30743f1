/** The searching attacker, as tests and scripts take it from a bundle. */
export { CORE, loadMutant } from '../index.js'
export { isWon } from './finding.js'
export { huntBySearch, SEARCH_MUTANTS } from './mutants.js'
export { GOALS, search, summarize, tell } from './search.js'
export { longestExclusion, msPerLedger, playDead } from './slow.js'
export { tryStandoffs } from './standoffs.js'
