/** What replication needs of the server that holds the users' connections. The node supplies that server. */

import type { ProposalUser, PublicKey } from '../../base/model/index.js'
import type { UserNotice } from '../../base/model/user-notice.js'

export interface ConnectedUsers {
  /** Every connected user once, ascending by key, each with a proof; the same array until a change. */
  users(): ProposalUser[]
  /** Like `users`, without those who only subscribe to events. */
  listeners(): ProposalUser[]
  /** Sends an output to each connection of the user; returns to how many. */
  deliver(user: PublicKey, output: Uint8Array): number
  /** Sends a notice to each connection of the user; returns to how many. */
  notify(user: PublicKey, notice: UserNotice): number
  /** Resumes reading after a ledger, except from the users whose queues are still too long. */
  readOn(isRelieved: (user: PublicKey) => boolean): void
  /** Frees the ports. The connected users stay. */
  stopAccepting(): void
}
