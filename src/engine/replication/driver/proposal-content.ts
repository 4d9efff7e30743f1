import type { Selection } from '../../mempool/types.ts'
import type { Forward } from './forward-book.ts'

/** What a proposal contains: own users with their inputs, and what observers have forwarded. */
export interface ProposalContent extends Selection {
  forwards?: readonly Forward[]
}
