import type { Selection } from '../../users/index.js'
import type { ForwardedBatch } from './batches.js'

/** What a proposal contains: own users with their inputs, and what observers have forwarded. */
export interface ProposalContent extends Selection {
  forwards?: readonly ForwardedBatch[]
}
