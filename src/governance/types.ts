/** Deploys and invitations as operators see them. The admin API sends these values as JSON. */

import type { Hash, PublicKey } from '../base/model/index.ts'

export interface Deployment {
  /** All zeros for the original program. */
  hash: Hash
  /** The first ledger that ran with it. */
  seq: number
  /**
   * The outcome of the program's first execution, its trial. After `failed` or `void` (no agreed result), the network
   * has returned to the previous program. The field is absent for that return, and for deploys before wire version 7.
   */
  trial?: 'running' | 'passed' | 'failed' | 'void'
}

/** A deploy that the network has undone, because the program's first execution failed or was void. */
export interface UndoneDeploy {
  hash: Hash
  /** The ledger of that execution. */
  seq: number
  result: 'failed' | 'void'
  /** Why it failed on this node. It is null if it did not fail here, or did not run here. */
  reason: string | null
  /** The last lines of its standard error on this node, if it failed here. */
  printed: string[]
}

export interface InvitationRequest {
  /** The public half of the invitation's key. The node never learns the secret half. */
  key: PublicKey
  expiresMs: number
  /** Set on the node that makes the invitation, which then is the host of its holder. */
  admits?: 'validator' | 'observer' | undefined
}
