/**
 * Patches the encrypted stream of @libp2p/noise after its handshake. The keys and ciphers stay the library's, but the
 * reading of records is replaced and the sending is guarded, to bound the memory that a peer can occupy.
 */

import type { MessageStream } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import type { AbstractMessageStream } from '@libp2p/utils'
import type { Uint8ArrayList } from 'uint8arraylist'
import { loadSodium } from '../../base/crypto/sodium.ts'
import { internalsOf } from '../../base/util/internals.ts'
import { toError } from '../../base/util/thrown.ts'
import { type Chunk, flatten } from '../wire/chunks.ts'
import { createNoiseCrypto, TAG_BYTES } from '../wire/noise-crypto.ts'
import { type Framing, Splitter } from '../wire/splitter.ts'

const LENGTH_BYTES = 2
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
  handshake: { decrypt(sealed: Chunk, plaintext: Uint8Array): Chunk }
  decoder: { decode(chunk: Chunk): Iterable<Chunk> }
}

/**
 * Fault: the decoder of @libp2p/noise keeps every piece of a record, so a record that comes byte by byte takes megabytes.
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

  guardSending(secure)
}

function guardSending(secure: SecureStream): void {
  const send = secure.send.bind(secure)
  let chunks = 0
  secure.send = (chunk) => {
    // The library's `send` throws the proper error for a closed stream.
    if (secure.writeStatus !== 'writable') return send(chunk)
    // libp2p closes the transport without telling the encrypted stream, whose senders expect no error yet.
    if (secure.stream.writeStatus !== 'writable') return false
    chunks = secure.writeBufferLength === 0 ? 1 : chunks + 1
    try {
      if (chunks > WAITING_MAX.chunks || secure.writeBufferLength > WAITING_MAX.bytes)
        throw new Error('too much waits for the peer to read it')
      return send(chunk)
    } catch (error) {
      secure.abort(toError(error))
      return false
    }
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
