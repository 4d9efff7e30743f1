/**
 * The interface between `UserServer` and its two wire protocols, in `websocket/` and `hotpocket/`. The server gives a
 * protocol a `ProtocolLink` for each connection, and the protocol returns a `ProtocolSession` that parses and encodes
 * its messages.
 */

import type { PublicKey } from '../../base/model/index.ts'
import type { UserNotice } from '../../base/model/user-notice.ts'
import type { InputSource } from '../../engine/mempool/types.ts'

export type { UserNotice }

/** Whether the node took an input; a reason is for the user to read. */
export type InputAdmission = { taken: true } | { taken: false; reason: string }

export type InputHandler = (source: InputSource, content: Uint8Array) => InputAdmission

/** What a wire protocol may do with its connection. */
export interface ProtocolLink {
  /** The challenge to sign, 64 hex digits. */
  readonly challenge: string
  /** The user's IPv4 address or IPv6 /64, by which limits count. */
  readonly address: string
  /** The hashes of the recoveries that the node accepts; absent if there are none. */
  readonly recoveries?: readonly string[] | undefined
  /** Aborted when the connection begins to close. */
  readonly signal: AbortSignal
  /** Checks the answer to the challenge; false when the connection was closed with the reason. */
  authenticate(user: PublicKey, signature: Uint8Array): boolean
  /** Hands an input to the node, or to `handler`; a refusal comes back as `sendNotice`. */
  takeInput(content: Uint8Array, handler?: InputHandler): void
  /** Counts a message that is no input against the rate of inputs. Beyond that rate, reading pauses. */
  count(): void
  /** Reads nothing from the user for this long. */
  rest(ms: number): void
  /** Lets the user's next message follow immediately. It would otherwise wait for the next turn of the event loop. */
  hurry(): void
  /** From now on, reports the progress of large messages under this tag. */
  reportTransfers(tag: Uint8Array): void
  /** Says whether the ledgers should name the user even without an input, as they do for a new connection. */
  setListening(isListening: boolean): void
  /**
   * Sends one WebSocket message; false when the connection is closed or was closed now as a slow reader.
   *
   * @param sent runs once the message has left this process, or the connection is lost
   */
  send(data: Uint8Array, binary: boolean, sent?: () => void): boolean
  close(code: number, reason: string): void
}

/** One connection as its wire protocol sees it. */
export interface ProtocolSession {
  /** The connection is open: the node sends the first message. */
  start(): void
  /** A message before the user is known. */
  receiveHandshake(data: Buffer, binary: boolean): void
  /** A message of a known user. */
  receive(data: Buffer, binary: boolean): void
  sendOutput(output: Uint8Array, isText: boolean): boolean
  /** False also when the user did not ask for a notice that is only sent on request. */
  sendNotice(notice: UserNotice): boolean
}

/** A wire protocol for users. Limits, keys, proofs, delivery and closing are the server's and the same for all. */
export interface UserProtocol {
  readonly name: string
  /** Largest message before the user is known, bytes. */
  readonly handshakeBytes: number
  open(link: ProtocolLink): ProtocolSession
}
