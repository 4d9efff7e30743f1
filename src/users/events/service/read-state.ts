/**
 * A subscription may begin with a read of the contract's state, so that the client gets a snapshot and then exactly the
 * events after it. This file runs that read, and formats its answer as members of the JSON message `state`.
 */

import { isUtf8 } from 'node:buffer'
import { answerOfRead, toLine } from '../../../base/codec/frames.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { fitsJsonBounds, isJson } from '../../../base/util/json.ts'
import type { ReadError, Reads } from '../../index.ts'
import type { ReadOptions } from '../../reads/types.ts'
import type { ReadState, Refusal } from '../types.ts'

/** Within these bounds, the client library parses the message that carries the state. */
const STATE_BOUNDS = { structure: 8 * 1024 * 1024, depth: 900 }

/** Runs a subscriber's read, and says which ledgers its state includes. */
export async function readState(
  reads: Pick<Reads, 'readWithSeq' | 'cutOff'>,
  user: PublicKey,
  message: Uint8Array,
  signal: AbortSignal,
  options?: ReadOptions
): Promise<ReadState | Refusal> {
  const answer = await reads.readWithSeq(user, toLine(message), signal, options).catch((error: ReadError) => error)
  if (answer instanceof Error) return { code: answer.code, reason: answer.message, isFinal: answer.code === 'failed' }
  const { kind, payload } = answerOfRead(Buffer.concat(answer.outputs))
  const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length)
  if (kind === 'error') return { code: 'contract_error', reason: bytes.toString(), isFinal: true }
  const mark = reads.cutOff ? `,"cutOff":${JSON.stringify({ ...reads.cutOff, seq: Math.max(0, answer.seq) })}` : ''
  return { members: membersOf(kind, bytes) + mark, seq: answer.seq }
}

/**
 * Returns the JSON member for an answer. JSON from the contract is embedded verbatim only after validation, because it
 * could otherwise forge other messages.
 */
function membersOf(kind: string, bytes: Buffer): string {
  if (kind === 'bytes' || !isUtf8(bytes)) return `"bytes":"${bytes.toString('base64')}"`
  const text = bytes.toString('latin1')
  const isValue = kind === 'json' && fitsJsonBounds(text, STATE_BOUNDS) && isJson(text)
  return `"value":${isValue ? text.replace(/[\r\n]/g, ' ') : JSON.stringify(text)}`
}
