/** The core's simulator, as tests and scripts take it from a bundle. */
import { abstentionAfterLoss } from '../../src/consensus/abstention.js'
import { closeLedger, tipOf } from '../../src/consensus/close-ledger.js'
import { Consensus } from '../../src/consensus/consensus.js'
import type { Core } from './world.js'

export { shrink } from './cuts.js'
export { hunt, loadMutant, MUTANTS } from './mutants.js'
export { drawProfile, expectedQuorum } from './profile.js'
export { simulate } from './world.js'

export const CORE: Core = { Consensus, closeLedger, tipOf, abstentionAfterLoss }
