/** The simulator of whole nodes, as tests and scripts take it from a bundle. */
export { shrinkWhole } from './cuts.ts'
export { loadProgram } from './program.ts'
export { huntWhole, WHOLE_MUTANTS, WHOLE_SEEDS_MAX } from './whole-mutants.ts'
export { simulateWhole } from './whole-world.ts'
