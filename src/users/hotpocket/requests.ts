/** Parses and validates the messages that a HotPocket 0.6 client sends after its handshake, in either codec. */

import { isSimpleContainer } from '../../base/codec/structure.ts'
import { blake3 } from '../../base/crypto/index.ts'
import { isJsonObject } from '../../base/util/json.ts'
import { CHANNELS, type Channel, type LedgerQuery } from './types.ts'
import { asBuffer, type Codec } from './values.ts'

/** An id stays in memory while its request waits, and is repeated in each answer. */
const ID_LENGTH = 1024
const NO_BYTES = new Uint8Array(0)

export type Request =
  | { type: 'stat' | 'lcl' }
  | { type: 'input'; container: Uint8Array; signature: Uint8Array }
  | { type: 'read'; id: string; content: Uint8Array; acceptsStale?: true }
  | { type: 'subscription'; channel: Channel; enabled: boolean }
  | { type: 'query'; query: LedgerQuery }
  | { type: 'rejected'; reason: 'bad_msg_format' | 'invalid_msg_type'; inputHash: Uint8Array }
  | { type: 'ignored' }

const MALFORMED = { type: 'rejected', reason: 'bad_msg_format', inputHash: NO_BYTES } as const
const IGNORED = { type: 'ignored' } as const

/** Reads a message of a known user. This never throws: a bad message is `rejected` or `ignored`, as in HotPocket. */
export function parseRequest(data: Buffer, codec: Codec): Request {
  const message = codec.decode(data)
  if (typeof message?.type !== 'string') return MALFORMED
  const { type, id, enabled } = message
  switch (type) {
    case 'stat':
    case 'lcl':
      return { type }
    case 'contract_input':
      return parseInput(message, codec)
    case 'contract_read_request': {
      const content = codec.readContent(message.content)
      return isId(id) && content !== null
        ? { type: 'read', id, content, ...(message.stale === true && { acceptsStale: true }) }
        : MALFORMED
    }
    case 'subscription': {
      const channel = CHANNELS.find((name) => name === message.channel)
      return channel !== undefined && typeof enabled === 'boolean' ? { type, channel, enabled } : IGNORED
    }
    case 'ledger_query':
      return parseQuery(message, codec)
    default:
      return { ...MALFORMED, reason: 'invalid_msg_type' }
  }
}

function parseInput(message: Record<string, unknown>, codec: Codec): Request {
  const container = codec.readContent(message.input_container)
  const signature = codec.readSignature(message.sig)
  const isCheap = container !== null && isSimpleContainer(asBuffer(container))
  if (!isCheap || signature === null) return { ...MALFORMED, inputHash: blake3(signature ?? NO_BYTES) }
  // A view would keep the whole message alive while the input waits.
  return { type: 'input', container, signature: new Uint8Array(signature) }
}

function parseQuery({ id, filter_by: filter, params, include }: Record<string, unknown>, codec: Codec): Request {
  const seq = isJsonObject(params) ? codec.readInteger(params.seq_no) : null
  if (!isId(id) || filter !== 'seq_no' || seq === null || seq < 0 || !Array.isArray(include)) return IGNORED
  return { type: 'query', query: { id, seq, inputs: include.includes('inputs'), outputs: include.includes('outputs') } }
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && value.length <= ID_LENGTH
}
