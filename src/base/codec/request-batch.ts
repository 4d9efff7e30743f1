/** The bytes that a user signs for a batch of requests, as protocols/requests.md describes. Browsers load this file. */
import type { Hash } from '../model/index.ts'
import { CodecError } from './error.ts'

export const REQUEST_BATCH = {
  /** Messages of one batch. */
  messages: 1024,
  /** Messages of all batches of one user in one ledger. The contract libraries read no more. */
  userMessages: 4096,
  nonceBytes: 16,
  /** The bytes before the first message. */
  headBytes: 74,
  /** The length before each message. */
  lengthBytes: 4,
  /** A ledger takes no batch that expires later than this after the ledger's time. */
  lifeMs: 300_000
} as const

export interface RequestBatch {
  networkId: Hash
  /** The time of the last ledger that may take the batch, ms since the epoch. */
  expiryMs: number
  /** 16 bytes. In a ledger, a user's batches run by rising nonce. */
  nonce: Uint8Array
  /** The contract gets the only message without a frame. */
  isRaw: boolean
  /** The chain includes at most one idempotent batch for each user and expiry. */
  isIdempotent?: boolean
  messages: Uint8Array[]
}

/** No UTF-8 text has the byte FF, so a signed login challenge is never a batch, whichever text a node has sent. */
const PREFIX = Uint8Array.of(...new TextEncoder().encode('hp-p2p/request/1'), 0xff)
const AT = { networkId: 17, expiryMs: 49, nonce: 57, flags: 73 }
const RAW_FLAG = 1
const IDEMPOTENT_FLAG = 2

/** True if the bytes begin as a batch does. An unsigned input may begin so too: in a ledger, ask for `input.kind`. */
export function isRequestBatch(bytes: Uint8Array): boolean {
  return holdsAt(bytes, 0, PREFIX)
}

/** Reads only the head of a well-formed batch. */
export function isRawBatch(bytes: Uint8Array): boolean {
  return ((bytes[AT.flags] ?? 0) & RAW_FLAG) !== 0
}

function holdsAt(bytes: Uint8Array, at: number, part: Uint8Array): boolean {
  for (let index = 0; index < part.length; index++) if (bytes[at + index] !== part[index]) return false
  return true
}

/** The last network id in both forms. Nearly all batches of a process have the same, and browsers convert it slowly. */
const network = { id: '00'.repeat(32), bytes: new Uint8Array(32) }

function bytesOfNetwork(id: Hash): Uint8Array {
  if (id === network.id) return network.bytes
  if (!/^[0-9a-f]{64}$/.test(id)) throw malformed('the network id must be 64 lower-case hex digits')
  network.id = id
  network.bytes = network.bytes.map((_, at) => Number.parseInt(id.slice(2 * at, 2 * at + 2), 16))
  return network.bytes
}

function networkIdIn(batch: Uint8Array): Hash {
  if (holdsAt(batch, AT.networkId, network.bytes)) return network.id
  network.bytes.set(batch.subarray(AT.networkId, AT.expiryMs))
  network.id = Array.from(network.bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
  return network.id
}

/** @throws CodecError */
export function encodeRequestBatch({
  networkId,
  expiryMs,
  nonce,
  isRaw,
  isIdempotent,
  messages
}: RequestBatch): Uint8Array {
  const networkBytes = bytesOfNetwork(networkId)
  if (nonce.length !== REQUEST_BATCH.nonceBytes)
    throw malformed(`the nonce must have ${REQUEST_BATCH.nonceBytes} bytes`)
  checkExpiry(expiryMs)
  checkMessageCount(messages.length, isRaw)
  const { headBytes, lengthBytes } = REQUEST_BATCH
  const bytes = new Uint8Array(messages.reduce<number>((sum, { length }) => sum + lengthBytes + length, headBytes))
  const view = new DataView(bytes.buffer)
  bytes.set(PREFIX)
  bytes.set(networkBytes, AT.networkId)
  view.setBigUint64(AT.expiryMs, BigInt(expiryMs))
  bytes.set(nonce, AT.nonce)
  bytes[AT.flags] = (isRaw ? RAW_FLAG : 0) + (isIdempotent ? IDEMPOTENT_FLAG : 0)
  let at: number = headBytes
  for (const message of messages) {
    view.setUint32(at, message.length)
    bytes.set(message, at + lengthBytes)
    at += lengthBytes + message.length
  }
  return bytes
}

/** A batch has one encoding. The result shares memory with `bytes`. @throws CodecError */
export function decodeRequestBatch(bytes: Uint8Array): RequestBatch {
  const messages: Uint8Array[] = []
  const { networkId, expiryMs, nonce, isRaw, isIdempotent } = scanRequestBatch(bytes, (start, end) =>
    messages.push(bytes.subarray(start, end))
  )
  const batch: RequestBatch = { networkId, expiryMs, nonce, isRaw, messages }
  if (isIdempotent) batch.isIdempotent = true
  return batch
}

/** Checks a batch and counts its messages. It builds none, since a proposal has room for millions. @throws CodecError */
export function scanRequestBatch(
  bytes: Uint8Array,
  onMessage?: (start: number, end: number) => void
): Required<Omit<RequestBatch, 'messages'>> & { count: number } {
  const { headBytes, lengthBytes } = REQUEST_BATCH
  if (!isRequestBatch(bytes)) throw malformed('it does not begin with "hp-p2p/request/1" and the byte FF')
  if (bytes.length < headBytes) throw malformed(`it ends within its first ${headBytes} bytes`)
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const flags = view.getUint8(AT.flags)
  if (flags > RAW_FLAG + IDEMPOTENT_FLAG) throw malformed(`flags ${flags} are not known`)
  const isRaw = (flags & RAW_FLAG) !== 0
  const expiryMs = Number(view.getBigUint64(AT.expiryMs))
  checkExpiry(expiryMs)
  let count = 0
  for (let at: number = headBytes; at < bytes.length && count <= REQUEST_BATCH.messages; count++) {
    const start = at + lengthBytes
    at = start > bytes.length ? start : start + view.getUint32(at)
    if (at > bytes.length) throw malformed(`it ends within message ${count + 1}`)
    onMessage?.(start, at)
  }
  checkMessageCount(count, isRaw)
  const nonce = bytes.subarray(AT.nonce, AT.flags)
  return { networkId: networkIdIn(bytes), expiryMs, nonce, isRaw, isIdempotent: (flags & IDEMPOTENT_FLAG) !== 0, count }
}

function checkExpiry(expiryMs: number): void {
  if (!Number.isSafeInteger(expiryMs) || expiryMs < 0) throw malformed('the expiry must be a whole number below 2^53')
}

function checkMessageCount(count: number, isRaw: boolean): void {
  if (count === 0) throw malformed('it has no message')
  if (isRaw && count > 1) throw malformed('a raw batch has only one message')
  if (count > REQUEST_BATCH.messages) {
    throw new CodecError('too-large', `request batch: it has more than ${REQUEST_BATCH.messages} messages`)
  }
}

function malformed(reason: string): CodecError {
  return new CodecError('malformed', `request batch: ${reason}`)
}
