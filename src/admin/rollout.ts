/**
 * The admin API's types for bringing new programs and new nodes into a network: deploys, invitations, and the guests of
 * a closed network.
 */

import type { Hash, PublicKey } from '../model/index.js'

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

/** A program's command, and the files of its bin/. */
export interface ProgramView {
  binary: string
  args: string[]
  /** What its contract.json asks for, as `key=value`. */
  settings?: string[]
  /** A link has the path that it leads to, and an empty hash. */
  files: { path: string; bytes: number; executable: boolean; hash: Hash; link?: string }[]
}

export interface DeploymentsView {
  /** Oldest first. The last is in force. */
  deployments: Deployment[]
  /** Why this network takes no deploy now, or null. */
  refusal: string | null
  /** The wire version in force. Older nodes do not send this field. */
  wireVersion?: number
  /** What the running node gives its contract, by the keys of hp.cfg. Older nodes do not send this field. */
  grants?: Record<string, string | number | string[]>
}

export interface InvitationRequest {
  /** The public half of the invitation's key. The node never learns the secret half. */
  key: PublicKey
  expiresMs: number
  /** Set on the node that makes the invitation, which then is the host of its holder. Release 0.3 refuses this field. */
  admits?: 'validator' | 'observer' | undefined
}

/** A node that may enter a closed network because a validator vouches for it. */
export interface GuestRow {
  publicKey: PublicKey
  /** That validator. */
  host: PublicKey
  /** When the invitation of a future validator expires. Null for an observer. */
  untilMs: number | null
  connected: boolean
}

/** Deploys and invitations. Each operation throws `AdminError` 'refused' with the reason. */
export interface RolloutOperations {
  deployments(): Promise<DeploymentsView>
  /** Describes a program of this node or of its peers, which approves nothing. Only `fetch` gets its files. */
  describeProgram(hash: Hash, signal: AbortSignal, fetch?: boolean): Promise<ProgramView>
  /** Gives this validator's consent to the node that uses an invitation. A repeated call returns that node's key. */
  approveInvitation(request: InvitationRequest): Promise<{ holder: PublicKey | null }>
  revokeInvitations(): Promise<{ revoked: number }>
  guests(): GuestRow[]
  admitGuest(peer: string): Promise<{ publicKey: PublicKey }>
  expelGuest(peer: string): Promise<{ publicKey: PublicKey }>
}
