import { Decimal128, Double, Long, ObjectId, serialize } from 'bson'
import { describe, expect, it } from 'vitest'
import {
  CodecError,
  configHashOf,
  decodeApprovals,
  decodeConsensusConfig,
  decodeInputContainer,
  decodeLedgerBody,
  encodeApprovals,
  encodeConsensusConfig,
  encodeLedgerBody,
  fromPbResult,
  inputsHashOf,
  LIMITS,
  splitOutput,
  toPbResult
} from '../../../../src/base/codec/index.ts'
import type { ConfigApproval, ConsensusConfig } from '../../../../src/base/model/index.ts'
import { decodeExecutionRecord, encodeExecutionRecord } from '../../../../src/storage/ledger/execution-record.ts'
import { signInput } from '../../../helpers/signed-input.ts'
import { hashOf, makeConfig, RESULT } from '../../consensus/helpers.ts'
import { makeSigner } from '../../engine/replication/forwarding/helpers.ts'

const FIELDS = { input: Buffer.of(0, 255), nonce: 7, max_ledger_seq_no: 9 }

describe('an input container', () => {
  it('may be JSON in any order and spacing', () => {
    const text = '{ "more": [{}],\r\n "max_ledger_seq_no": 9, "nonce": 7, "input": "\\u00fc" } '
    expect(decodeInputContainer(Buffer.from(text))).toEqual({ input: Buffer.from('ü'), nonce: 7n, maxSeq: 9 })
  })

  it('may be BSON with further fields, and a nonce of 63 bits', () => {
    const more = { a: 0.5, b: 'text', c: { nonce: 1 }, d: [1], e: new ObjectId(), f: true, g: new Date(), h: null }
    const bytes = serialize({ ...more, i: new Decimal128('1'), ...FIELDS, nonce: Long.MAX_VALUE })
    expect(decodeInputContainer(bytes)).toEqual({ input: FIELDS.input, nonce: 2n ** 63n - 1n, maxSeq: 9 })
  })

  it.each([{ nonce: 0 }, { nonce: -1 }, { nonce: new Double(7) }, { input: 'text' }, { max_ledger_seq_no: null }])(
    'is refused with %j',
    (change) => expect(() => decodeInputContainer(serialize({ ...FIELDS, ...change }))).toThrow(CodecError)
  )

  it.each([
    '',
    'null',
    '[]',
    '{"input":1,"nonce":1,"max_ledger_seq_no":1}',
    '{"input":"","nonce":1e30,"max_ledger_seq_no":1}'
  ])('is refused as %j', (text) => expect(() => decodeInputContainer(Buffer.from(text))).toThrow(CodecError))

  it('may have a large input, but not thousands of small values', () => {
    const input = '"[]'.repeat(10_000)
    const asJson = (more: object) => Buffer.from(JSON.stringify({ ...FIELDS, input, ...more }))
    const asBson = (more: object) => serialize({ ...FIELDS, input: Buffer.from(input), ...more })
    for (const encode of [asJson, asBson]) {
      expect(decodeInputContainer(encode({})).input).toHaveLength(input.length)
      expect(() => decodeInputContainer(encode(Array(3000).fill([])))).toThrow('outside its strings')
    }
  })

  it('is refused wherever it is cut, even with a matching length', () => {
    const whole = serialize(FIELDS)
    for (let length = 4; length < whole.length - 1; length++) {
      const cut = Buffer.concat([whole.subarray(0, length), Buffer.of(0)])
      cut.writeUInt32LE(cut.length)
      expect(() => decodeInputContainer(cut)).toThrow(CodecError)
    }
  })
})

describe('a ledger binds the signature of an input', () => {
  const input = signInput(makeSigner(), 'hello', 1, 5)
  const reread = (one: typeof input) => decodeLedgerBody(encodeLedgerBody({ users: [one.user], inputs: [one] })).inputs

  it('against removal', () => {
    const { signed: _, ...rest } = input
    const stripped = { ...rest, kind: 'unsigned' as const }
    expect(inputsHashOf(reread(input))).toBe(inputsHashOf([input]))
    expect(inputsHashOf([stripped])).not.toBe(inputsHashOf([input]))
  })

  it('against replacement', () => {
    const signed = { ...input.signed, signature: Buffer.alloc(64) }
    expect(() => reread({ ...input, signed })).toThrow('another signature')
  })
})

describe('the largest config', () => {
  const optional = { interface: 'hotpocket', signedOnly: true, program: hashOf('program'), wireVersion: 4 } as const
  const config: ConsensusConfig = { ...makeConfig(128), ...optional, patch: 'x'.repeat(LIMITS.patchBytes) }
  const { configHash, ...recorded } = { ...RESULT, config }

  it('is read back, alone and from an execution record', () => {
    const record = { ledgerHash: hashOf('ledger'), attempts: 0, result: recorded, told: [hashOf('user')] }
    expect(decodeConsensusConfig(encodeConsensusConfig(config))).toEqual(config)
    expect(decodeExecutionRecord(encodeExecutionRecord(record))).toEqual(record)
    expect(() => encodeConsensusConfig({ ...config, patch: `${config.patch}x` })).toThrow('bytes of patch')
  })

  it('travels in a result only under its own hash', () => {
    const result = { ...recorded, configHash: configHashOf(config) }
    expect(fromPbResult(toPbResult(result), 'proposal')).toEqual(result)
    expect(() => fromPbResult(toPbResult({ ...recorded, configHash }), 'proposal')).toThrow('another hash')
  })
})

it('a validator approves one program and one wire version', () => {
  const approvals: ConfigApproval[] = [
    { kind: 'program', hash: hashOf('a') },
    { kind: 'wire', version: 4 }
  ]
  expect(decodeApprovals(encodeApprovals(approvals))).toEqual(approvals)
  expect(() => encodeApprovals([...approvals, { kind: 'program', hash: hashOf('b') }])).toThrow('contrary')
})

it('an output splits into its whole frames under the hotpocket interface alone', () => {
  const content = Buffer.of(0, 0, 0, 1, 7, 0, 0, 0, 0, 0, 0, 0, 2, 8)
  expect(splitOutput(content, { interface: 'hotpocket' })).toEqual([Buffer.of(7), Buffer.of()])
  expect(splitOutput(content, {})).toEqual([content])
})
