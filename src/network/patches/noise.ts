/**
 * Patches the encrypted stream of @libp2p/noise after its handshake. The keys and ciphers stay the library's, but the
 * reading and writing of records is replaced, to batch small writes and to bound the memory that a peer can occupy.
 */

import type { MessageStream } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import type { AbstractMessageStream } from '@libp2p/utils'
import type { Uint8ArrayList } from 'uint8arraylist'
import { loadSodium } from '../../base/crypto/sodium.js'
import { internalsOf } from '../../base/util/internals.js'
import { toError } from '../../base/util/thrown.js'
import { type Chunk, flatten } from '../wire/chunks.js'
import { createNoiseCrypto, TAG_BYTES } from '../wire/noise-crypto.js'
import { type Framing, Splitter } from '../wire/splitter.js'

const LENGTH_BYTES = 2
const MAX_PLAINTEXT_BYTES = 0xffff - TAG_BYTES
/** A batch of this size is written immediately, so that the sender learns of backpressure. */
const BATCH_BYTES = 16 * 1024
/** Streams pause under backpressure, so an honest peer has at most a few windows and control frames waiting. */
const WAITING_MAX = { chunks: 16_384, bytes: 128 * 1024 * 1024 }

const RECORDS: Framing = {
  headerBytes: LENGTH_BYTES,
  sizeOf: (bytes, at) => LENGTH_BYTES + (bytes[at] as number) * 0x100 + (bytes[at + 1] as number)
}

/** The members of @libp2p/noise's encrypted stream that this repair uses. */
interface SecureStream extends AbstractMessageStream {
  /** The transport that carries the ciphertext. */
  stream: AbstractMessageStream
  handshake: { encrypt(plaintext: Chunk): Chunk; decrypt(sealed: Chunk, plaintext: Uint8Array): Chunk }
  decoder: { decode(chunk: Chunk): Iterable<Chunk> }
}

/**
 * Fault: @libp2p/noise makes a record of every `send`, and writes its length and content with separate system calls.
 * Repair: the data of one tick is one record and one write. This shortens the way from input to answer by over 5 %.
 *
 * Fault: its decoder keeps every piece of a record, so a record that comes byte by byte takes megabytes.
 * Repair: `Splitter` gathers the pieces in one buffer.
 *
 * Fault: yamux answers pings and window updates regardless of backpressure, so a peer that never reads fills the memory.
 * Repair: the connection is aborted when too much waits.
 *
 * Test: noise.test.ts.
 */
export function repairedNoise(sodium = loadSodium()): ReturnType<typeof noise> {
  const create = noise(sodium === null ? {} : { crypto: createNoiseCrypto(sodium) })
  return (components) => {
    const encrypter = create(components)
    for (const name of ['secureInbound', 'secureOutbound'] as const) {
      const secure = encrypter[name].bind(encrypter)
      encrypter[name] = async (transport, options) => {
        const secured = await secure(transport, options)
        repairStream(secured.connection)
        return secured
      }
    }
    return encrypter
  }
}

function repairStream(connection: MessageStream): void {
  const secure = internalsOf<SecureStream>('@libp2p/noise', connection, ['stream', 'handshake', 'decoder', 'onData'])
  const transport = secure.stream

  // Part of a record may have arrived with the handshake.
  const { buffer } = internalsOf<{ buffer: Uint8ArrayList }>('@libp2p/utils', secure.decoder, ['buffer'])
  const read = createRecordReader(secure)
  read(buffer)
  secure.decoder = {
    decode: (chunk) => {
      read(chunk)
      return []
    }
  }

  const writer = new RecordWriter(secure)
  const send = secure.send.bind(secure)
  // The library's `send` throws the proper error for a closed stream.
  secure.send = (chunk) => (secure.writeStatus === 'writable' ? writer.send(chunk) : send(chunk))
  // libp2p closes the transport without telling the encrypted stream.
  const close = transport.close.bind(transport)
  transport.close = (options) => {
    writer.flush()
    return close(options)
  }
}

function createRecordReader(secure: SecureStream): (chunk: Chunk) => void {
  const splitter = new Splitter(RECORDS, (record) => {
    const sealed = record.subarray(LENGTH_BYTES)
    if (sealed.length < TAG_BYTES) throw new Error('a Noise record is shorter than its tag')
    // The record is decrypted in place.
    secure.onData(secure.handshake.decrypt(sealed, sealed.subarray(0, -TAG_BYTES)))
  })
  return (chunk) => {
    try {
      splitter.push(flatten(chunk))
    } catch (error) {
      secure.abort(toError(error))
    }
  }
}

class RecordWriter {
  readonly #secure: SecureStream
  #batch: Uint8Array[] = []
  #bytes = 0
  #chunks = 0

  constructor(secure: SecureStream) {
    this.#secure = secure
    secure.stream.addEventListener('drain', () => process.nextTick(this.#flushUnlessFull))
  }

  /** Returns false if the sender should wait for 'drain'. */
  send(chunk: Chunk): boolean {
    if (this.#bytes === 0) process.nextTick(this.#flushUnlessFull)
    if (++this.#chunks > WAITING_MAX.chunks || this.#bytes > WAITING_MAX.bytes) {
      this.#takeBatch()
      this.#secure.abort(new Error('too much waits for the peer to read it'))
      return false
    }
    if (chunk instanceof Uint8Array) this.#batch.push(chunk)
    else for (const piece of chunk) this.#batch.push(piece)
    this.#bytes += chunk.byteLength
    if (this.#bytes >= BATCH_BYTES) this.#flushUnlessFull()
    return !this.#secure.stream.writableNeedsDrain
  }

  readonly #flushUnlessFull = (): void => {
    if (!this.#secure.stream.writableNeedsDrain) this.flush()
  }

  #takeBatch(): Uint8Array[] {
    const batch = this.#batch
    this.#batch = []
    this.#bytes = 0
    this.#chunks = 0
    return batch
  }

  flush(): void {
    const { stream: transport, handshake } = this.#secure
    if (this.#chunks === 0) return
    const pieces = this.#takeBatch()
    const batch = pieces.length === 1 ? (pieces[0] as Uint8Array) : Buffer.concat(pieces)
    try {
      for (let at = 0; at < batch.byteLength && transport.writeStatus === 'writable'; at += MAX_PLAINTEXT_BYTES) {
        const end = Math.min(at + MAX_PLAINTEXT_BYTES, batch.byteLength)
        const sealed = flatten(handshake.encrypt(batch.subarray(at, end)))
        const record = Buffer.allocUnsafe(LENGTH_BYTES + sealed.length)
        record.writeUInt16BE(sealed.length)
        record.set(sealed, LENGTH_BYTES)
        transport.send(record)
      }
    } catch (error) {
      this.#secure.abort(toError(error))
    }
  }
}
