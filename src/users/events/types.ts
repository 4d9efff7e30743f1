/** The interfaces between the event hub, the node's store below it, and the WebSocket and HTTP transports above it. */

import type { Cursor } from '../../base/codec/events/cursor.ts'
import type { PublicKey } from '../../base/model/index.ts'
import type { ReadErrorCode, ReadOptions } from '../reads/types.ts'

/** A ledger whose result is final. Its time is null only while the node has not read it. */
export type Head = Pick<Cursor, 'seq' | 'timeMs'>

export interface EventFilter {
  /** True spares the read of a ledger after the first. Idle ledgers are spared anyway. */
  knows(seq: number): boolean
  /** Gets the events of each ledger that is read. */
  wants(seq: number, list: Uint8Array): boolean
}

export interface EventRun {
  /** The first ledger after the run. */
  next: number
  /** Lacks those whose time cannot be read. */
  wanted: { seq: number; timeMs: number; list: Uint8Array }[]
}

/** The agreed events that a node has stored. No call rejects. */
export interface EventArchive {
  /** The oldest ledger that is not pruned. */
  first(): number
  /** True while the node is still fetching older ledgers. */
  awaitsOlder(): boolean
  /** True while outputs that have not come with those ledgers are still expected. */
  awaitsOutputs(): boolean
  /** Null for a ledger that is pruned or damaged. */
  timeOf(seq: number): Promise<number | null>
  /** Reads a run of ledgers from `from` on, up to `to` at most. It ends before a ledger whose outputs are not here. */
  read(from: number, to: number, filter: EventFilter): Promise<EventRun>
  /** Asks the peers for a ledger's outputs, and stores them. Returns false if none has them now. */
  fetch(seq: number): Promise<boolean>
}

export type GapCode = 'pruned' | 'missing' | 'forked'

/** What a subscriber is told besides events and states. */
export type Status =
  | { type: 'progress'; isLive: boolean; cursor: string }
  | { type: 'gap'; code: GapCode; reason: string; cursor?: string }
  | { type: 'behind'; reason: string }
  | { type: 'withheld'; seq: number }
  | { type: 'unlisted'; reason: string; isAddressable: boolean }
  | ({ type: 'refused' } & Refusal)

export interface Refusal {
  code: ReadErrorCode | 'bad_request' | 'contract_error' | 'not_public' | 'expired' | 'stopping' | 'internal'
  reason: string
  /** True if the same subscription would fail again, at any node. */
  isFinal: boolean
}

/** A read's answer as the members of a JSON object, in a latin1 string, and the last ledger that its state includes. */
export interface ReadState {
  members: string
  seq: number
}

/** How messages are written for one kind of connection. */
export interface StreamFormat {
  name: string
  /** Both the JSON and the result are latin1 strings. `isPrivate` is true for an event that names its readers. */
  encode(type: string, cursor: string | undefined, json: string, isPrivate?: boolean): string
}

/** A subscription as a transport requests it, with the callbacks through which it is served. */
export interface Subscriber {
  /** The IPv4 address or IPv6 /64, by which scheduling and limits count. */
  address: string
  /** The node's own subscription counts against no limit, so that strangers cannot crowd it out. */
  isOwn?: boolean
  /** Asks for the message `withheld`. */
  hearsOfWithheld?: boolean | undefined
  /** An integration of this node also gets the events whose topics are not public. */
  isIntegration?: boolean
  /** The key that the subscriber has proven, for the events that are addressed to it. */
  user?: PublicKey | undefined
  /** The subscription ends after this time, because the proof of its user expires. */
  lifeMs?: number | undefined
  patterns: readonly string[]
  /** Null begins with the newest ledger, or with the state. */
  cursor: Cursor | null
  format: StreamFormat
  /** Ends the subscription. */
  signal: AbortSignal
  /** After a fork, the read must not wait for the ledger that the subscriber has named. */
  readState?: ((isForked: boolean) => Promise<ReadState | Refusal>) | undefined
  /** Gets a function that tells how far the node has searched its ledgers for this subscriber. */
  onOpen?: ((searched: () => Cursor) => void) | undefined
  /** Nothing more is written until `sent` has run. */
  write(bytes: Buffer, sent: () => void): void
  /** The node ends the subscription. */
  refuse(refusal: Refusal): void
}

/** What the transports need from the node. */
export interface EventService {
  /** Returns a refusal, or null if the subscription is open. */
  subscribe(subscriber: Subscriber): Refusal | null
  readState(
    user: PublicKey,
    message: Uint8Array,
    signal: AbortSignal,
    options?: ReadOptions
  ): Promise<ReadState | Refusal>
}
