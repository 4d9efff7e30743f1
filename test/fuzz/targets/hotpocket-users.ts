import { isDeepStrictEqual } from 'node:util'
import { deserialize } from 'bson'
import { CodecError, decodeInputContainer } from '../../../src/base/codec/index.ts'
import type { InputSource } from '../../../src/engine/mempool/types.ts'
import { Audience } from '../../../src/users/hotpocket/audience.ts'
import { bsonCodec } from '../../../src/users/hotpocket/bson-codec.ts'
import { jsonCodec } from '../../../src/users/hotpocket/json-codec.ts'
import { createHotPocketProtocol } from '../../../src/users/hotpocket/protocol.ts'
import { parseRequest } from '../../../src/users/hotpocket/requests.ts'
import {
  decodeOutputSignature,
  decodeSignaturesRequest,
  encodeOutputSignature,
  encodeSignaturesRequest
} from '../../../src/users/hotpocket/service/wire.ts'
import { Content, type Message } from '../../../src/users/hotpocket/values.ts'
import { echoBackend } from '../../helpers/hotpocket-backend.ts'
import type { Random } from '../../sim/random.ts'
import { claim, target } from '../engine/target.ts'
import { canonical, hashHex, mustWork, textOf, UNL, USERS, utf8 } from './shared.ts'

const RESPONSE = { type: 'user_challenge_response', pubkey: `ed${USERS[0]}`, sig: 'ab'.repeat(64), protocol: 'json' }

/** Without a mended length, nearly every mutation of a document would fail at its first four bytes. */
function mutateBson(input: Uint8Array, random: Random): Uint8Array {
  const at = random.between(0, input.length)
  const from = random.between(0, input.length)
  const piece = input.subarray(from, from + random.between(0, 24))
  const bytes = Buffer.concat([input.subarray(0, at), piece, input.subarray(at + random.between(0, 24))])
  if (bytes.length >= 4) bytes.writeUInt32LE(bytes.length)
  return bytes
}

const FORMATS = [
  {
    name: 'json',
    codec: jsonCodec,
    carry: textOf,
    read: (bytes: Uint8Array) => JSON.parse(textOf(bytes)),
    fuzzing: { shape: 'json' }
  },
  {
    name: 'bson',
    codec: bsonCodec,
    carry: (bytes: Uint8Array) => bytes,
    read: (bytes: Uint8Array) => deserialize(bytes, { promoteBuffers: true, useBigInt64: true }),
    fuzzing: { shape: 'bytes', mutate: mutateBson }
  }
] as const

/** A session that has received `response`, with all that it sends and the reasons for which it closes. */
function openSession(response: Uint8Array) {
  const sent: Uint8Array[] = []
  const reasons: string[] = []
  const session = createHotPocketProtocol(echoBackend, new Audience(() => {})).open({
    challenge: hashHex('challenge'),
    signal: new AbortController().signal,
    authenticate: () => true,
    takeInput: (content, handler) => handler?.({} as InputSource, content),
    count: () => {},
    rest: () => {},
    address: '127.0.0.1',
    hurry: () => {},
    reportTransfers: () => {},
    setListening: () => {},
    send: (bytes) => sent.push(bytes) > 0,
    close: (_code, reason) => reasons.push(reason)
  })
  session.receiveHandshake(Buffer.from(response), true)
  return { session, sent, reasons }
}

function targetsOf({ name, codec, carry, read, fuzzing }: (typeof FORMATS)[number]) {
  const container = codec.encode({ input: carry(utf8('add "é"')), nonce: 1_700_000_000_000, max_ledger_seq_no: 17 })
  const requests: Message[] = [
    { type: 'stat' },
    { type: 'lcl' },
    { type: 'contract_input', input_container: carry(container), sig: Buffer.alloc(64, 1) },
    { type: 'contract_read_request', id: 'a"b', content: carry(utf8('{"get":1}')) },
    { type: 'subscription', channel: 'unl_change', enabled: true },
    { type: 'ledger_query', id: 'q', filter_by: 'seq_no', params: { seq_no: 7 }, include: ['inputs', 'outputs'] }
  ]
  return [
    target(`hotpocket-${name}`, 'a message gets the one readable answer that is due, and the connection stays', () => ({
      ...fuzzing,
      errors: [],
      maxBytes: 16_384,
      seeds: [...requests, { ...requests[3], content: carry(Buffer.alloc(9000, 'a')) }].map(codec.encode),
      run: async (input) => {
        const { session, sent, reasons } = openSession(jsonCodec.encode({ ...RESPONSE, protocol: name }))
        const { type } = parseRequest(Buffer.from(input), codec)
        session.receive(Buffer.from(input), true)
        await Promise.resolve()
        const due = type === 'ignored' || type === 'subscription' ? 0 : 1
        claim(sent.length === due && reasons.length === 0, `${type} got ${sent.length} answers`)
        return `${type} ${sent.map((bytes) => mustWork('reading the answer', () => read(bytes).reason))}`
      }
    })),
    target(`input-container-${name}`, 'a container is refused, or means what a library reads in it', () => ({
      ...fuzzing,
      errors: [CodecError],
      seeds: [
        container,
        codec.encode({ max_ledger_seq_no: 0, more: [{ a: null }, true], nonce: 1, input: carry(utf8('')) })
      ],
      run: (input) => {
        const own = decodeInputContainer(input)
        claim(own.nonce > 0n && own.nonce < 2n ** 64n && own.maxSeq >= 0, 'a number is out of range')
        // The container's parser skips further fields, in which a library may find faults.
        if (codec.decode(Buffer.from(input)) === null) return 'only skimmed'
        const other = read(input)
        claim(own.nonce === BigInt(other.nonce) && own.maxSeq === Number(other.max_ledger_seq_no), 'the numbers differ')
        // BSON's obsolete subtype 2 repeats the length, which only the library strips.
        claim(
          [0, 4].some((start) => Buffer.from(other.input).equals(own.input.subarray(start))),
          'the inputs differ'
        )
        return 'taken'
      }
    }))
  ]
}

export const hotPocketUserTargets = [
  ...FORMATS.flatMap(targetsOf),
  target('hotpocket-handshake', 'a response is refused in words, or the node signs only harmless text', () => ({
    shape: 'json',
    errors: [],
    words: ['hp-p2p/vote/1', 'noise-libp2p-static-key:', 'bson', 'notices'],
    seeds: ['abc', 'a'.repeat(24), 'f'.repeat(32)].map((text) =>
      jsonCodec.encode({ ...RESPONSE, server_challenge: text })
    ),
    run: (input) => {
      const { sent, reasons } = openSession(input)
      claim(
        reasons.every((reason) => sent.length === 0 && reason.length <= 123),
        'a refusal with an answer, or too long'
      )
      if (sent.length === 0) return reasons[0]
      const signed = `${JSON.parse(textOf(input)).server_challenge}shop1.0`
      claim(utf8(signed).length !== 32 && !/^(hp-p2p\/|noise-libp2p-)/.test(signed), `the node signed ${signed}`)
      return 'signed'
    }
  })),
  target('hotpocket-json-output', 'any output arrives as its text or its value, and never alters the message', () => ({
    shape: 'json',
    errors: [],
    seeds: ['{"a":[1,"b"]}', '"text"', '3.5', 'true', '[1],"type":[2]'].map(utf8),
    run: (input) => {
      const bytes = jsonCodec.encode({ type: 'output', value: new Content(input) })
      const { value, ...rest } = mustWork('parsing the message', () => JSON.parse(textOf(bytes)))
      claim(isDeepStrictEqual(rest, { type: 'output' }), 'the output altered other fields')
      claim(value === textOf(input) || textOf(bytes).endsWith(`:${textOf(input)}}`), 'the output has changed')
      return typeof value
    }
  })),
  target('output-signatures-request', 'a request has one encoding', () => ({
    shape: 'protobuf',
    errors: [CodecError],
    seeds: [encodeSignaturesRequest({ validator: UNL[0]!, from: 7 })],
    run: canonical(decodeSignaturesRequest, encodeSignaturesRequest)
  })),
  target('output-signature', 'a signature has one encoding', () => ({
    shape: 'protobuf',
    errors: [CodecError],
    seeds: [encodeOutputSignature({ seq: 7, signature: Buffer.alloc(64, 1) })],
    run: canonical(decodeOutputSignature, encodeOutputSignature)
  }))
]
