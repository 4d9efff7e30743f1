import { readdirSync } from 'node:fs'
import * as fc from 'fast-check'
import protobuf from 'protobufjs'
import { describe, expect, it } from 'vitest'
import { CodecError, decodeCanonical } from '../../../../src/base/codec/canonical.ts'
import { ConsensusMessage, Vote } from '../../../../src/base/codec/pb/consensus.ts'
import { DialBackResult, PeerList, Verdict } from '../../../../src/base/codec/pb/network.ts'
import type { MessageType } from '../../../../src/base/codec/protobuf/message-type.ts'
import { isDefault, type Message } from '../../../../src/base/codec/protobuf/schema.ts'

const SCALARS: Record<string, fc.Arbitrary<unknown>> = {
  bytes: fc.oneof(fc.uint8Array(), fc.constant(new Uint8Array(130))),
  string: fc.string({ unit: 'binary' }),
  uint32: fc.nat(2 ** 32 - 1),
  uint64: fc.maxSafeNat(),
  bool: fc.boolean()
}

/** The messages follow the .proto file, so that a stale generated schema fails too. */
function messagesOf({ fieldsArray, oneofsArray }: protobuf.Type): fc.Arbitrary<Message> {
  const entries = fieldsArray.map(({ name, type, resolvedType, repeated, partOf }) => {
    const value = SCALARS[type] ?? messagesOf(resolvedType as protobuf.Type)
    if (repeated) return [name, fc.array(value, { maxLength: 3 })] as const
    return [name, partOf ? value : value.filter((each) => !isDefault(each))] as const
  })
  if (oneofsArray.some(({ oneof }) => oneof.length > 1))
    return fc.oneof(...entries.map(([name, value]) => fc.record({ [name]: value })))
  return fc.record(Object.fromEntries(entries), { requiredKeys: [], noNullPrototype: true })
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')

function outcome<T extends object>(type: MessageType<T>, bytes: Uint8Array): string {
  try {
    decodeCanonical(type, bytes, { name: 'message', maxBytes: 1 << 20 })
    return 'canonical'
  } catch (error) {
    if (error instanceof CodecError) return error.code
    throw error
  }
}

describe.each(readdirSync('protocols').filter((name) => name.endsWith('.proto')))('%s', (file) => {
  it('is encoded as protobuf.js does, and only bytes that encode to themselves are canonical', async () => {
    const ours: Record<string, MessageType<Message>> = await import(
      `../../../../src/base/codec/pb/${file.slice(0, -6)}.ts`
    )
    const edits = await fc.sample(fc.tuple(fc.nat(), fc.nat(2), fc.array(fc.nat(255), { maxLength: 2 })), {
      seed: 1,
      numRuns: 12
    })
    const messages = protobuf.loadSync(`protocols/${file}`).resolveAll().lookup('hp_p2p') as protobuf.Namespace
    expect(messages.options).toEqual({ go_package: 'hp-p2p/pb' })
    for (const reference of messages.nestedArray as protobuf.Type[]) {
      const type = ours[reference.name]!
      for (const message of await fc.sample(messagesOf(reference), { seed: 1, numRuns: 20 })) {
        const bytes = type.encode(message)
        expect(hex(bytes), reference.name).toBe(hex(reference.encode({ ...message }).finish()))
        expect(type.decode(bytes)).toMatchObject(message)
        expect(outcome(type, bytes)).toBe('canonical')
        for (const [at, removed, added] of edits) {
          const edited = Uint8Array.from([...bytes].toSpliced(at % (bytes.length + 1), removed, ...added))
          const form = outcome(type, edited)
          if (form === 'malformed') continue
          expect(hex(type.encode(type.decode(edited))) === hex(edited), hex(edited)).toBe(form === 'canonical')
        }
      }
    }
  })
})

describe('the reader', () => {
  it.each([
    ['a default that is spelled out', Vote, '1000', 'not-canonical'],
    ['empty bytes that are spelled out', Vote, '0a00', 'not-canonical'],
    ['fields out of order', Vote, '18011001', 'not-canonical'],
    ['a field twice', Vote, '10011001', 'not-canonical'],
    ['a padded number', Vote, '108100', 'not-canonical'],
    ['a padded tag', Vote, '900001', 'not-canonical'],
    ['a padded length', Vote, '0a810007', 'not-canonical'],
    ['another wire type', Vote, '120101', 'not-canonical'],
    ['a packed list', DialBackResult, '0a020100', 'not-canonical'],
    ['a packed number that overruns its list', DialBackResult, '0a018001', 'malformed'],
    ['field 0', Vote, '0001', 'not-canonical'],
    ['a truth value of 2', Verdict, '0802', 'not-canonical'],
    ['a lone surrogate', Verdict, '1203eda080', 'not-canonical'],
    ['two choices of a oneof', ConsensusMessage, '0a001200', 'not-canonical'],
    ['2^32 as a uint32', Vote, '188080808010', 'malformed'],
    ['2^53 as a uint64', Vote, '108080808080808010', 'malformed'],
    ['an endless number', Vote, `10${'80'.repeat(10)}00`, 'malformed'],
    ['a field that overruns its message', ConsensusMessage, '2a020a0107', 'malformed'],
    ['a group', Vote, '3334', 'malformed']
  ])('refuses %s', (_, type, bytes, code) => {
    expect(outcome(type as MessageType<object>, Buffer.from(bytes, 'hex'))).toBe(code)
  })

  it('skips the fields of a later version', () => {
    const later = ['20ffffffffffffffffff01', '290102030405060708', '32020102', '3d01020304', '0801'].join('')
    expect(Verdict.decode(Buffer.from(later, 'hex'))).toEqual({ accepted: true, code: '', reason: '' })
  })

  it('reads packed lists, also in parts and between single elements, within their limit', () => {
    const bytes = Buffer.from(['0a020100', '0801', '0a00', '0a0100'].join(''), 'hex')
    expect(DialBackResult.decode(bytes).reached).toEqual([true, false, true, false])
    expect(() => DialBackResult.decode(bytes, { limits: { reached: 3 } })).toThrow('"reached" has too many')
  })

  it('bounds lists, and the lists within their elements', () => {
    const bytes = PeerList.encode({ peers: [{ publicKey: new Uint8Array(1), addresses: ['a', 'b'] }] })
    expect(PeerList.decode(bytes, { limits: { peers: 1, peers$: { addresses: 2 } } }).peers).toHaveLength(1)
    expect(() => PeerList.decode(bytes, { limits: { peers: 0 } })).toThrow('"peers" has too many')
    expect(() => PeerList.decode(bytes, { limits: { peers$: { addresses: 1 } } })).toThrow('"addresses" has too many')
  })
})
