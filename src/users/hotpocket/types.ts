/**
 * The interface between the HotPocket 0.6 wire protocol and the node. `src/users/hotpocket/service` implements the backend.
 */
import type { Signer } from '../../base/crypto/index.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import type { InputSource } from '../../engine/mempool/types.ts'
import type { Reads } from '../reads/types.ts'
import type { Message } from './values.ts'

export const CHANNELS = ['ledger_event', 'unl_change', 'health_event'] as const
export type Channel = (typeof CHANNELS)[number]

export interface LedgerQuery {
  id: string
  seq: number
  inputs: boolean
  outputs: boolean
}

export type SubmissionStatus = { status: 'accepted'; seq: number; hash: Hash } | { status: 'rejected'; reason: string }

/** What the network has agreed on at this moment. */
export interface ContractInfo {
  id: string
  version: string
  unl: PublicKey[]
  /** How far beyond the last ledger an input may be valid. */
  maxOffset: number
}

/** What the protocol needs from its node. */
export interface HotPocketBackend {
  readonly signer: Signer
  readonly reads: Reads
  contract(): ContractInfo
  /** The fields of `lcl_response`. */
  lcl(): Message
  /** The fields of `stat_response`. */
  stat(): Message
  /** Calls `onStatus` exactly once. @returns false when the input was rejected immediately */
  submit(
    source: InputSource,
    container: Uint8Array,
    signature: Uint8Array,
    onStatus: (status: SubmissionStatus) => void
  ): boolean
  /** Calls `reply` with the ledgers found, or with null for a failure. An aborted query may get no reply. */
  query(user: PublicKey, query: LedgerQuery, signal: AbortSignal, reply: (results: Message[] | null) => void): void
  /** Calls `send` once the outputs that wait for their proof now have gone out. */
  afterOutputs(send: () => void): void
}
