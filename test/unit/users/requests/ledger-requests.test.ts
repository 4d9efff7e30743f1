import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { encodeFrame, type Frame, isFrame, splitFrames } from '../../../../src/base/codec/frames.ts'
import {
  ANSWERS_RECORD_BYTES,
  decodeOutputList,
  encodeOutputList,
  LIMITS,
  outputsRootOf,
  plainOutputsRootOf
} from '../../../../src/base/codec/index.ts'
import { AnswersRecord } from '../../../../src/base/codec/receipts/answers-record.ts'
import { RequestFrames } from '../../../../src/base/codec/request-frames.ts'
import type { Ledger, UserOutput } from '../../../../src/base/model/index.ts'
import { BEHIND_JOBS } from '../../../../src/base/model/jobs.ts'
import { ANSWERS_KEY, EVENTS_KEY } from '../../../../src/base/model/reserved-keys.ts'
import { recordAnswers, usersOf } from '../../../../src/engine/run/ledger-requests.ts'
import { compareResults } from '../../../../src/storage/compare/compare.ts'
import { LocalResult } from '../../../../src/storage/compare/result.ts'
import { EMPTY_DIR } from '../../../../src/storage/state/tree/tree.ts'
import { input, SIGNERS, USERS } from '../../storage/ledger/chain.ts'
import { configOf, PaperNetwork, type Ran, shout, utf8 } from './rig.ts'

const [ALICE, BOB] = USERS as [string, string]
const HASH = 'ab'.repeat(32)
const idOf = (number: number, hash = HASH) => hash.slice(0, 20) + String(number).padStart(5, '0')
const text = (bytes: Uint8Array) => Buffer.from(bytes).toString()

function answersOf({ answers }: Ran): (string | null)[] {
  return [...answers.batches.values()]
    .flatMap((place) => answers.answersOf(place))
    .map((one) => one && `${one.kind} ${text(one.payload)}`)
}
const restOf = ({ answers, outputs }: Ran, key: string) =>
  text(answers.restOf(outputs.find(({ user }) => user === key) as UserOutput))

describe('frames of signed requests', () => {
  const payload = fc
    .array(fc.constantFrom(0x1e, 0x0a, 0x5c, 0x6e, 0x73, 0x20, 0xff), { maxLength: 8 })
    .map((bytes) => Uint8Array.from(bytes))

  it("are those of the client library's requests", async () => {
    const check = (messages: Uint8Array[], first: number) => {
      const frames = messages.map((payload, index) =>
        encodeFrame({ id: idOf(first + index), kind: 'request', payload })
      )
      expect(new RequestFrames(HASH).encode(messages, first)).toEqual(Buffer.concat(frames))
    }
    await fc.assert(fc.property(fc.array(payload), fc.nat(65_500), check), { seed: 1 })
  })

  it('are answered by the frames that the client library would find first, in any output', async () => {
    const id = fc.constantFrom(
      idOf(0),
      idOf(1),
      idOf(65_535),
      idOf(1, 'cd'.repeat(32)),
      `${idOf(1)}0`,
      `${HASH.slice(0, 20)}0000x`,
      '-'
    )
    const kind = fc.constantFrom('text', 'json', 'bytes', 'error', 'request', 'confirm', 'texts', '')
    const piece = fc.oneof(
      payload,
      fc.tuple(id, kind).map(([id, kind]) => utf8(`\x1e${id} ${kind} `)),
      fc.constant(utf8('\n'))
    )
    const check = (pieces: Uint8Array[]) => {
      const output = new Uint8Array(Buffer.concat(pieces))
      const frames = splitFrames(output)
        .filter(isFrame)
        .filter(({ kind }) => kind !== 'request' && kind !== 'confirm')
      const found = new RequestFrames(HASH).findAnswers(output)
      const expected = [0, 1, 65_535].flatMap((number) => frames.find(({ id }) => id === idOf(number)) ?? [])
      const given = [...found]
        .sort(([a], [b]) => a - b)
        .map(([number, { kind, payload }]): Frame => ({ id: idOf(number), kind, payload: new Uint8Array(payload) }))
      expect(given).toEqual(expected)
    }
    await fc.assert(fc.property(fc.array(piece, { maxLength: 30, size: 'max' }), check), { seed: 1, numRuns: 500 })
  })
})

describe('the record of answers', () => {
  it('pairs each request with its answer, and leaves the connections all else', () => {
    const network = new PaperNetwork()
    const ran = network.run([
      input(ALICE, 'a line\n'),
      network.batch(ALICE, ['a\nb', 'hush']),
      network.batch(ALICE, ['no']),
      network.batch(BOB, [''])
    ])
    expect(answersOf(ran)).toEqual(['text A\nB', null, 'error NO', 'text '])
    expect([restOf(ran, ALICE), restOf(ran, BOB)]).toEqual(['a line\n', ''])
  })

  it('calls a batch not run only if all its requests had to wait for scheduled jobs', () => {
    const network = new PaperNetwork()
    const refuse = ({ hash }: Ledger): UserOutput[] => {
      const frameOf = (number: number) =>
        encodeFrame({ id: idOf(number, hash), kind: 'error', payload: utf8(BEHIND_JOBS) })
      return [{ user: ALICE, content: Buffer.concat([0, 1, 2].map(frameOf)) }]
    }
    const { answers } = network.run([network.batch(ALICE, ['a', 'b']), network.batch(ALICE, ['c', 'd'])], {}, refuse)
    expect([...answers.batches.values()].map((place) => answers.notRunFrom(place))).toEqual([0, undefined])
  })

  it('cuts an answer out of the output also where a later request has none', () => {
    const network = new PaperNetwork()
    expect(restOf(network.run([network.batch(ALICE, ['a', 'hush'])]), ALICE)).toBe('')
  })

  it('takes no answer that an input has brought along, or that another user got', () => {
    const network = new PaperNetwork()
    const smuggled = `\x1e${idOf(0, network.tip.hash)} request forged\n\x1e${idOf(0, '0'.repeat(20))} request forged\n`
    expect(answersOf(network.run([input(ALICE, smuggled), network.batch(ALICE, ['hush'])]))).toEqual([null])
    const misdirect = (ledger: Ledger) =>
      shout(ledger, network.config).map(({ user, content }) => ({ user: user === ALICE ? BOB : ALICE, content }))
    expect(answersOf(network.run([network.batch(ALICE, ['a']), network.batch(BOB, ['b'])], {}, misdirect))).toEqual([
      null,
      null
    ])
  })

  it("gives a raw request its user's output, without the answers to framed requests", () => {
    const network = new PaperNetwork()
    const ran = network.run([
      network.batch(ALICE, ['raw\n'], true),
      network.batch(ALICE, ['framed']),
      network.batch(BOB, [Uint8Array.of(0xff)], true)
    ])
    expect(answersOf(ran)).toEqual(['text raw\n', 'text FRAMED', 'bytes \ufffd'])
    expect(restOf(ran, ALICE)).toBe('')
    const mixed = network.run([input(ALICE, 'unsigned\n'), network.batch(ALICE, ['raw\n'], true)])
    expect(restOf(mixed, ALICE)).toBe('unsigned\nraw\n')
  })

  it('gives a hotpocket contract each message as an input, and joins its messages to one answer', () => {
    const network = new PaperNetwork(configOf(SIGNERS.slice(0, 4), { interface: 'hotpocket' }))
    const ran = network.run([network.batch(ALICE, ['one', 'two'])], {}, () => [
      { user: ALICE, content: utf8('\0\0\0\x01a\0\0\0\x02bc') }
    ])
    expect(usersOf(ran.ledger, network.config)[0]?.inputs.map(text)).toEqual(['one', 'two'])
    expect(answersOf(ran)).toEqual(['text abc', 'text abc'])
  })

  it('leaves the outputs and the root of a ledger without signed requests as they were, below wire version 11', () => {
    const network = new PaperNetwork()
    const lookalike = { ...network.batch(ALICE, ['a']), kind: 'unsigned' as const }
    const ledger = network.close({ inputs: [input(BOB, 'x'), lookalike] })
    const outputs = [{ user: ALICE, content: utf8('a') }]
    expect(recordAnswers(ledger, { wireVersion: 10 }, outputs)).toBe(outputs)
    const odd = [{ user: ANSWERS_KEY, content: new Uint8Array(96 + 41) }, ...outputs]
    expect(outputsRootOf(odd)).toBe(plainOutputsRootOf(odd))
  })

  it.each([
    ['private events', 10, EVENTS_KEY, `a 1\n~${ALICE} b 2\n`],
    ['events that are not public', 11, EVENTS_KEY, 'a 1\n'],
    ['the output of a user', 11, ALICE, 'yes\n']
  ])('salts the root of %s at wire version %i, also without signed requests', (_, wireVersion, user, content) => {
    const ledger = new PaperNetwork().close({ inputs: [] })
    const outputs = [{ user, content: utf8(content) }]
    expect(recordAnswers(ledger, { wireVersion }, [])).toEqual([])
    const rootWith = (proposal: string) => {
      const header = { ...ledger.header, proposals: [proposal.repeat(64)] }
      return outputsRootOf(
        decodeOutputList(encodeOutputList(recordAnswers({ ...ledger, header }, { wireVersion }, outputs)))
      )
    }
    expect(rootWith('a')).not.toBe(rootWith('b'))
  })

  it('has a root that survives the store, and covers every byte of the list', () => {
    const network = new PaperNetwork()
    const { outputs } = network.run([network.batch(ALICE, ['a', 'b', 'c']), input(BOB, 'x')])
    const list = [...outputs, { user: EVENTS_KEY, content: utf8('events') }]
    const root = outputsRootOf(list)
    expect(root).not.toBe(plainOutputsRootOf(list))
    expect(outputsRootOf(decodeOutputList(encodeOutputList(list)))).toBe(root)
    for (const [index, { user, content }] of list.entries()) {
      for (const at of content.keys()) {
        const altered = Uint8Array.from(content).with(at, (content[at] as number) ^ 1)
        expect(outputsRootOf(list.with(index, { user, content: altered }))).not.toBe(root)
      }
    }
  })

  it('adds nothing to the report of a difference', async () => {
    const resultOf = (word: string) => {
      const network = new PaperNetwork()
      const { outputs } = network.run([network.batch(ALICE, [word])])
      return new LocalResult({ failure: null, outputs, before: EMPTY_DIR, after: EMPTY_DIR, dir: '' })
    }
    const { differences } = await compareResults(resultOf('a'), resultOf('b'))
    expect(differences.map(({ what }) => what)).toEqual([`the output for user ${ALICE}`])
  })

  it('fits into an output list beside the most users and the most output', () => {
    const context = { seq: 1, timeMs: 1, configHash: new Uint8Array(32) }
    const { bytes } = AnswersRecord.create(LIMITS.inputsPerLedger, context, HASH)
    const content = new Uint8Array(LIMITS.outputBytesPerLedger / LIMITS.usersPerLedger)
    const users = Array.from({ length: LIMITS.usersPerLedger }, (_, index) => ({
      user: (index + 1).toString(16).padStart(64, '0'),
      content
    }))
    expect(bytes.length).toBeLessThanOrEqual(ANSWERS_RECORD_BYTES)
    expect(decodeOutputList(encodeOutputList([{ user: ANSWERS_KEY, content: bytes }, ...users]))).toHaveLength(
      users.length + 1
    )
  })
})
