/** The core's simulator, as tests and scripts take it from a bundle. */
import { abstentionAfterLoss } from '../../src/consensus/abstention.ts'
import { closeLedger, tipOf } from '../../src/consensus/close-ledger.ts'
import { Consensus } from '../../src/consensus/consensus.ts'
import type { Core } from './world.ts'

export { shrink } from './cuts.ts'
export { hunt, loadMutant, MUTANTS } from './mutants.ts'
export { drawProfile, expectedQuorum } from './profile.ts'
export { simulate } from './world.ts'

export const CORE: Core = { Consensus, closeLedger, tipOf, abstentionAfterLoss }
