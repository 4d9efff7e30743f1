/** The simulator of whole nodes, as tests and scripts take it from a bundle. */
export { shrinkWhole } from './cuts.js'
export { loadProgram } from './program.js'
export { huntWhole, WHOLE_MUTANTS, WHOLE_SEEDS_MAX } from './whole-mutants.js'
export { simulateWhole } from './whole-world.js'
