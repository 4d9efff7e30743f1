import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import type { FrameKind } from '../../../src/base/codec/frames.ts'
import { readLines } from '../../../src/cli/terminal/lines.ts'
import { answerOf } from '../../../src/cli/user/session.ts'
import { formatEvent } from '../../../src/cli/user/subscribe.ts'
import type { ContractEvent } from '../../../src/client/events/messages.ts'
import { decodeMessages } from '../../../src/client/events/messages.ts'
import { decodeAnswer, encodeMessage, type Message } from '../../../src/client/frames.ts'
import { parseExact, parseStored, toJson, toStored } from '../../../src/sdk/node/exact-json.ts'
import { requestOf } from '../../../src/sdk/node/request.ts'
import { Random } from '../../sim/random.ts'

const TEXTS = [
  '',
  '__proto__',
  'type',
  'Buffer',
  '0',
  '\\',
  '"',
  '\r',
  '\ud800',
  '9007199254740993',
  '{\r"type":"Buffer"'
]

function anyValue(random: Random, leaves: () => unknown[], depth = 0): unknown {
  const members = () => Array.from({ length: random.between(0, 4) }, () => anyValue(random, leaves, depth + 1))
  if (depth > 3 || random.chance(0.4)) return random.pick([null, true, random.pick(TEXTS), ...leaves()])
  return random.chance(0.5) ? members() : Object.fromEntries(members().map((member) => [random.pick(TEXTS), member]))
}

const anyNumber = (random: Random) => (random.between(-999_999, 999_999) / 7) * 10 ** random.between(-25, 25)

it('agrees with JSON on everything that JavaScript could write before', () => {
  const random = new Random(1)
  const leaves = () => [
    anyNumber(random),
    2 ** random.between(50, 80),
    new Date(5),
    undefined,
    Buffer.from([1]),
    Object('a')
  ]
  for (let left = 1000; left > 0; left--) {
    const value = [anyValue(random, leaves)]
    const json = JSON.stringify(value)
    expect([toJson(value), toJson([value, 1n])]).toEqual([json, `[${json},1]`])
    for (const parsed of [parseExact(json), parseStored(json)]) {
      expect(JSON.stringify(parsed)).toBe(json)
      // JSON.parse is no measure for keys with escapes, as a test below shows.
      if (!/[\\][^"]*"+:/.test(json)) expect(parsed).toEqual(JSON.parse(json))
    }
  }
})

it('gives bigints, numbers and Buffers back from the state with their types', () => {
  const random = new Random(2)
  const leaves = () => [anyNumber(random), BigInt(Math.round(anyNumber(random))) + 1n, Buffer.from(random.pick(TEXTS))]
  for (let left = 1000; left > 0; left--) {
    const value = anyValue(random, leaves)
    expect(parseStored(toStored(value))).toEqual(value)
    expect(toJson(parseExact(toStored(value)))).toBe(toJson(value))
  }
})

class Money {
  cents = 5
}

it.each([
  ['a Date', new Date(5)],
  ['a URL', new URL('https://example.org')],
  ['an instance', new Money()],
  ['an object with toJSON', { toJSON: () => 'a' }],
  ['a String object', Object('a')]
])('the state refuses %s, which would come back as another type, but an answer may hold it', (_, part) => {
  for (const value of [part, [1n, part], { a: { part } }]) expect(() => toStored(value)).toThrow('cannot hold')
  expect(toJson([part])).toBe(JSON.stringify([part]))
})

it('the state refuses undefined where it would come back as null', () => {
  for (const value of [undefined, { list: [undefined] }, Array(1)]) expect(() => toStored(value)).toThrow('cannot hold')
  expect(toStored({ missing: undefined, row: Object.create(null) })).toBe('{"row":{}}')
})

it('the state takes a value as deep as an answer may be, also in a process that has not warmed up', () => {
  let value: object = { a: 1 }
  for (let depth = 0; depth < 20_000; depth++) value = { a: value }
  expect(toStored(value)).toBe(toJson(value))
})

it('gives a contract the very integer of a message, also where a number only prints alike', () => {
  const random = new Random(3)
  const idOf = (json: string) => requestOf('ann', `{"id":${json}}`, false)[0].json<{ id: number | bigint }>().id
  for (let left = 1000; left > 0; left--) {
    const id = `${random.between(-999_999_999, 999_999_999) || 1}${random.between(1e6, 9e6)}${random.pick(['', '0', '00', '000'])}`
    expect([BigInt(idOf(id)), `${idOf(id)}`]).toEqual([BigInt(id), id])
  }
  expect(['1234567890123456800', '1000000000000000000', '1.5e18'].map(idOf)).toEqual([
    1234567890123456800n,
    1e18,
    1.5e18
  ])
})

// JSON.parse fails this in some versions of V8.
it('keeps a key with an escape apart from one that was parsed before', () => {
  for (const parse of [parseExact, parseStored]) {
    expect(Object.keys(parse(String.raw`{"a":1,"x\\":2}`) as object)).toEqual(['a', 'x\\'])
    expect(Object.keys(parse(String.raw`{"a":1,"x\n" :2}`) as object)).toEqual(['a', 'x\n'])
  }
})

it('reads a text with millions of escapes', () => {
  const value = { '\n': '"'.repeat(4_000_000), big: 2n ** 64n }
  expect(parseStored(toStored(value))).toEqual(value)
})

it('still serves programs that make a Buffer of what they get', () => {
  const stored = parseStored(toStored(Buffer.from('ab'))) as Buffer & { data: number[] }
  expect([`${Buffer.from(stored)}`, `${Buffer.from(stored.data)}`]).toEqual(['ab', 'ab'])
})

const answer = (kind: FrameKind, text: string) => decodeAnswer({ id: 'a', kind, payload: Buffer.from(text, 'latin1') })

it('the client and the commands keep the digits of answers and events', () => {
  const json = '{"balance":1000000000000000001,"round":1000000000000000000}'
  expect(answer('json', json)).toEqual({ balance: 1000000000000000001n, round: 1e18 })
  expect(answerOf(answer('json', json) as Message).text).toBe(json)
  const line = `{"type":"event","topic":"t","value":${json},"seq":1,"index":0,"timeMs":0,"cursor":"1"}\n`
  expect(formatEvent(decodeMessages(Buffer.from(line))?.[0] as ContractEvent)).toBe(`t ${json}`)
})

it('the client replaces no letter of an answer', () => {
  expect(answer('text', 'Caf\xe9')).toEqual(Buffer.from('Caf\xe9', 'latin1'))
  expect(() => answer('json', '"Caf\xe9"')).toThrow('marked as JSON, but is not')
  expect(answerOf(answer('json', '"\\ud83d"') as Message).text).toBe('"\\ud83d"')
})

it('the client sends no message that would arrive as another', () => {
  const messages = [
    { amount: Number.NaN },
    { to: new Set(['a']) },
    [new Uint8Array(1)],
    new Error('a'),
    [() => 1],
    'a\ud83d'
  ]
  for (const message of messages) expect(() => encodeMessage(message)).toThrow(/cannot hold/)
})

it('piped lines lose their byte order mark, and stop at a line in another encoding', async () => {
  const chunks = ['\xef\xbb', '\xbfa\r\n\xc3', '\xa9\nCaf\xe9\nb\n'].map((text) => Buffer.from(text, 'latin1'))
  const lines: string[][] = []
  const read = async () => {
    for await (const line of readLines(Readable.from(chunks))) lines.push(line)
  }
  await expect(read()).rejects.toThrow('line 3 of the input is not UTF-8')
  expect(lines).toEqual([
    ['a', '\r\n'],
    ['é', '\n']
  ])
})
