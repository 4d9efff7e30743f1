import { isUtf8 } from 'node:buffer'
import { describe, expect, it } from 'vitest'
import {
  CodecError,
  decodeInputList,
  decodeLedgerBody,
  decodeRequestBatch,
  encodeInputList,
  encodeLedgerBody,
  encodeRequestBatch,
  inputsHashOf,
  openBatch,
  openSignedInput
} from '../../../../src/base/codec/index.ts'
import type { LedgerInput } from '../../../../src/base/model/index.ts'
import { signRequests } from '../../../helpers/request-batch.ts'
import { signInput } from '../../../helpers/signed-input.ts'
import { SIGNERS } from '../../storage/ledger/chain.ts'

const signer = SIGNERS[0]!
const networkId = '0f'.repeat(32)
const BATCH = {
  networkId,
  expiryMs: 0x0102030405,
  nonce: new Uint8Array(16).fill(7),
  isRaw: false,
  messages: [Uint8Array.of(0x61), new Uint8Array(0)]
}
const BYTES = Buffer.from(encodeRequestBatch(BATCH))
const input = signRequests(signer, { networkId, expiryMs: 5 })
const altered = (at: number, byte: number): Buffer => Buffer.from(BYTES).fill(byte, at, at + 1)

it('a batch has the bytes that the protocol names', () => {
  const fields = ['ff', networkId, '0000000102030405', '07'.repeat(16), '00', '0000000161', '00000000']
  expect(BYTES.toString('hex')).toBe(Buffer.from('hp-p2p/request/1').toString('hex') + fields.join(''))
  expect(decodeRequestBatch(Uint8Array.from(BYTES))).toEqual(BATCH)
})

it.each([
  ['another beginning', altered(16, 0), 'does not begin'],
  ['a cut head', BYTES.subarray(0, 73), 'ends within its first'],
  ['no message', BYTES.subarray(0, 74), 'no message'],
  ['a cut length', BYTES.subarray(0, -1), 'ends within message 2'],
  ['a length beyond its end', altered(74, 0xff), 'ends within message 1'],
  ['an unknown flag', altered(73, 4), 'flags'],
  ['two raw messages', altered(73, 1), 'only one message'],
  ['an expiry that no number holds', altered(49, 1), 'expiry'],
  ['1,025 messages', Buffer.concat([BYTES, Buffer.alloc(4 * 1023)]), 'more than 1024']
])('a batch with %s is refused', (_, bytes, words) => {
  expect(() => decodeRequestBatch(bytes)).toThrow(words)
  expect(() => openBatch(input.user, bytes, input.batch.signature)).toThrow(words)
})

describe('a signature serves one purpose', () => {
  it('no batch is text, as every login challenge is', () => {
    const ascii = encodeRequestBatch({ ...BATCH, networkId: '61'.repeat(32), expiryMs: 0 })
    expect(isUtf8(ascii)).toBe(false)
  })

  it('no batch is a container, in JSON or BSON, and no container is a batch', () => {
    for (const bytes of [BYTES, input.content]) {
      expect(() => openSignedInput(bytes, input.batch.signature)).toThrow(CodecError)
    }
    const container = signInput(signer, 'pay 1', 1, 10)
    expect(() => openBatch(container.user, container.content, container.signed.signature)).toThrow(CodecError)
  })
})

describe('a ledger binds a batch', () => {
  const reread = (each: LedgerInput) =>
    decodeLedgerBody(encodeLedgerBody({ users: [each.user], inputs: [each] })).inputs
  const { batch, ...rest } = input
  const stripped = { ...rest, kind: 'unsigned' as const }

  it('with its user and its content', () => {
    expect(reread(input)).toMatchObject([{ id: input.id, batch: { expiryMs: 5, requests: 1, networkId } }])
    expect(() => reread({ ...input, content: BYTES })).toThrow('another signature or content')
    expect(() => reread({ ...input, user: SIGNERS[1]!.publicKey })).toThrow('another signature or content')
  })

  it('with its signature, which no peer can strip or replace', () => {
    const replaced = { ...input, batch: { ...batch, signature: Buffer.alloc(64) } }
    const disguised = { ...stripped, content: batch.signature }
    expect(new Set([input, stripped, replaced, disguised].map((each) => inputsHashOf([each]))).size).toBe(4)
  })

  it('and an unsigned input that looks like one stays unsigned', () => {
    expect(reread(stripped)[0]?.kind).toBe('unsigned')
  })
})

it('in a proposal, only a signed input may name its user by key', () => {
  const listed = { user: 0, ordinal: 0, content: BYTES, key: Buffer.alloc(32) }
  const signature = Buffer.alloc(64)
  expect(decodeInputList(encodeInputList([{ ...listed, signature }]), 0)).toHaveLength(1)
  for (const wrong of [listed, { ...listed, signature, ordinal: 1 }, { ...listed, signature, key: Buffer.alloc(31) }]) {
    expect(() => decodeInputList(encodeInputList([wrong]), 1)).toThrow(CodecError)
  }
})
