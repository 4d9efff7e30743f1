/** The model of the voting rules, as tests and scripts take it from a bundle. */
export { explore } from './explore.ts'
export { BROKEN, rulesFor } from './rules.ts'
