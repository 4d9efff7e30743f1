import type { Selection } from '../../mempool/types.js'
import type { Forward } from './forward-book.js'

/** What a proposal contains: own users with their inputs, and what observers have forwarded. */
export interface ProposalContent extends Selection {
  forwards?: readonly Forward[]
}
