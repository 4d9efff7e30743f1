/**
 * The admin API's types for bringing new programs and new nodes into a network: deploys, invitations, and the guests of
 * a closed network.
 */

import type { Hash, PublicKey } from '../../base/model/index.ts'
import type { Deployment, InvitationRequest, UndoneDeploy } from '../../governance/types.ts'

export type { Deployment, InvitationRequest, UndoneDeploy }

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
  /** The wire version in force. */
  wireVersion: number
  /** What the running node gives its contract, by the keys of hp.cfg. */
  grants: Record<string, string | number | string[]>
  /** True if a validator lacks the agreed world, or is not connected to tell. */
  lacksWorld: boolean
}

/** A node that may enter a closed network because a validator vouches for it. */
export interface GuestRow {
  publicKey: PublicKey
  /** That validator. */
  host: PublicKey
  /** When the invitation of a future validator expires. Null for an observer. */
  untilMs: number | null
  connected: boolean
  /** It was a guest when the restored backup was made, and gets nothing until the operator admits it again. */
  isHeld?: true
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
