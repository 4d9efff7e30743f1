/** Gives signed requests their outcomes and receipts. */
import type { Ledger } from '../../model/index.js'
import type { Requests } from '../../users/requests/types.js'
import type { LedgerFollower } from '../driver/chain.js'
import type { UserInputs } from '../inputs/user-inputs.js'
import { LedgerProofs } from './ledger-proofs.js'
import { LedgerResults, type LedgerResultsOptions } from './ledger-results.js'
import { NextLedger, type NextLedgerOptions } from './next-ledger.js'
import { RequestService } from './request-service.js'
import { YoungNetwork, type YoungNetworkOptions } from './young-network.js'

export type SignedRequestsParts = LedgerResultsOptions &
  NextLedgerOptions &
  Omit<YoungNetworkOptions, 'requests'> & { users: Pick<UserInputs, 'batches'> }

export interface SignedRequests extends LedgerFollower {
  readonly requests: Requests
  /** Must hear of each ledger's settlement. */
  readonly results: LedgerResults
  /** Starts the service for peers. */
  serve(): Promise<void>
}

export function createSignedRequests(parts: SignedRequestsParts): SignedRequests {
  const results = new LedgerResults(parts)
  const nextLedger = new NextLedger(parts)
  const proofs = new LedgerProofs(parts.ledgers)
  const requests = new RequestService({ ...parts, intake: parts.users.batches, results, proofs, nextLedger })
  const young = new YoungNetwork({ ...parts, requests })
  return {
    requests: young,
    results,
    serve: () => nextLedger.serve(),
    ledgerClosed: (ledger: Ledger) => {
      nextLedger.ledgerClosed(ledger)
      requests.ledgerClosed()
      young.ledgerClosed()
    }
  }
}
