/**
 * Encodes and decodes tickets. A ticket is a string that holds a signed batch and the index of one request in it.
 * Whoever has it can resubmit the batch to learn that request's outcome, also after a crash. See protocols/outcomes.md.
 */
import { bytesToHex, concatBytes, hexToBytes } from '@noble/hashes/utils.js'
import { toBase64 } from '../../base/codec/receipts/receipt.ts'
import { decodeRequestBatch, type RequestBatch } from '../../base/codec/request-batch.ts'
import { orElse } from '../../base/util/thrown.ts'
import { fromBase64 } from '../receipts/parse.ts'

const PREFIX = 'hpticket1_'
const AT = { signature: 32, index: 96, content: 98 }
/** The Python client gives this index to the ticket of `request_many`. */
const ALL = 0xffff

export interface Ticket {
  user: string
  signature: Uint8Array
  /** Which request of the batch is meant. */
  index: number
  content: Uint8Array
}

export function encodeTicket({ user, signature, index, content }: Ticket): string {
  const base64 = toBase64(concatBytes(hexToBytes(user), signature, Uint8Array.of(index >> 8, index), content))
  return PREFIX + base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** @throws TypeError */
export function decodeTicket(text: unknown): Ticket & { batch: RequestBatch } {
  const word = typeof text === 'string' ? text.trim() : ''
  if (!word.startsWith(PREFIX)) throw new TypeError(`this is no ticket: a ticket begins with ${PREFIX}`)
  const ticket = orElse(() => decode(word.slice(PREFIX.length).replaceAll('-', '+').replaceAll('_', '/')), null)
  if (ticket?.index === ALL) throw new TypeError('this ticket is of `request_many`: give it to the Python client')
  if (ticket === null || ticket.index >= ticket.batch.messages.length)
    throw new TypeError('the ticket is damaged or cut short: give the whole word')
  return ticket
}

function decode(base64: string): Ticket & { batch: RequestBatch } {
  const bytes = fromBase64(base64.padEnd(4 * Math.ceil(base64.length / 4), '='), 'ticket')
  const content = bytes.subarray(AT.content)
  return {
    user: bytesToHex(bytes.subarray(0, AT.signature)),
    signature: bytes.subarray(AT.signature, AT.index),
    index: new DataView(bytes.buffer).getUint16(AT.index),
    content,
    batch: decodeRequestBatch(content)
  }
}
