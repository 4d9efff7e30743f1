import type { Hash, Input, InputKind, ProposalUser, PublicKey, UserProof } from '../../base/model/index.ts'

/** Where an input comes from. */
export interface InputSource {
  /** The user's IPv4 address or IPv6 /64. */
  address?: string
  user: PublicKey
  proof: UserProof
  /** The challenge that the user signed, 64 hex digits: names the connection everywhere. */
  sessionId: string
  /** How many inputs came on this connection before this one. */
  ordinal: number
}

/** One input as it goes into a proposal; the same object until it is in a ledger. */
export type PendingInput<Kind extends InputKind = InputKind> = Readonly<Input<Kind>> & {
  readonly ordinal: number
  /** The account whose quota in a proposal it uses, if not its user's. This is local to the node. */
  readonly account?: string
}

export type QueueAdmission = { taken: true; id: Hash } | { taken: false; reason: string }

/** Users ascending by key; inputs grouped by user in that order, each user's in their own order. Batches of requests come last. */
export interface Selection {
  users: ProposalUser[]
  inputs: PendingInput[]
}

/** An input as a ledger has it. */
export type ClosedInput = Pick<PendingInput, 'user' | 'id'>
