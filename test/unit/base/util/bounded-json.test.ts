import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { decodeInputContainer } from '../../../../src/base/codec/index.ts'
import { parseLogLine } from '../../../../src/base/logs/entry.ts'
import { fitsJsonBounds, isJson, JsonBoundsError, parseJson } from '../../../../src/base/util/json.ts'
import { decodeAnswer } from '../../../../src/client/frames.ts'
import { readChallenge, readNotice } from '../../../../src/client/messages.ts'
import { parseControlMessage } from '../../../../src/contract/hotpocket/control.ts'
import { jsonCodec } from '../../../../src/users/hotpocket/json-codec.ts'
import { Content } from '../../../../src/users/hotpocket/values.ts'

const nested = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth)
const TOKENS = [
  ...'[]{}",:\\ \n\t\r\x01-+.e0é\u2028',
  '1',
  '"a"',
  '"a":',
  '\\"',
  '\\u00e9',
  '\\u0',
  'true',
  'null',
  'nul'
]
const soup = fc.array(fc.constantFrom(...TOKENS), { maxLength: 8 }).map((tokens) => tokens.join(''))
const nearlyJson = fc
  .tuple(fc.jsonValue(), fc.constantFrom(0, 1), fc.nat(), fc.nat(2), fc.constantFrom('', ...TOKENS))
  .map(([value, indent, place, cut, token]) => {
    const text = JSON.stringify(value, null, indent)
    const at = place % (text.length + 1)
    return text.slice(0, at) + token + text.slice(at + cut)
  })

function isAccepted(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

describe('JSON of strangers', () => {
  it('is recognised exactly as JSON.parse would', async () => {
    const property = fc.property(fc.oneof(soup, nearlyJson), (text) => isJson(text) === isAccepted(text))
    await fc.assert(property, { numRuns: 3000 })
    const samples = [
      '[1,]',
      '{"a":1,}',
      '[}',
      '{]',
      '[1]]',
      '{"a"}',
      '{1:1}',
      '01',
      '"\\x"',
      '"\n"',
      '[ ]',
      ' {"a" : { } } '
    ]
    for (const text of [...samples, nested(100), `[${nested(100)}}`]) expect(isJson(text), text).toBe(isAccepted(text))
  })

  // Released validators count in this way, and their verdict on a signed input must stay ours.
  it('is measured as by a scan of each character', async () => {
    const outsideOf = (text: string): number => text.replace(/"(\\.?|[^"\\])*"?/gs, '"').length
    const fits = (text: string, structure: number) => fitsJsonBounds(text, { structure, depth: 1000 })
    const isExact = (text: string) => text === '' || (fits(text, outsideOf(text)) && !fits(text, outsideOf(text) - 1))
    await fc.assert(fc.property(fc.oneof(soup, nearlyJson), isExact), { numRuns: 2000 })
  })

  it('is parsed only within its bounds, which ignore the content of strings', () => {
    const bounds = { structure: 9, depth: 2 }
    expect(parseJson('[["[[[[[[[[[\\"[[["],[]]', bounds)).toEqual([['[[[[[[[[["[[['], []])
    for (const text of [nested(3), '[1,2,3,4,5]']) expect(() => parseJson(text, bounds)).toThrow(JsonBoundsError)
  })

  it('may nest as deeply in a signed input as older validators allow', () => {
    const container = `{"input":"a","nonce":1,"max_ledger_seq_no":2,"more":${nested(4000)}}`
    expect(decodeInputContainer(Buffer.from(container)).maxSeq).toBe(2)
  })

  it('is never built when it nests without end', () => {
    const deep = nested(60_000)
    const parse = vi.spyOn(JSON, 'parse')
    onTestFinished(() => parse.mockRestore())
    expect(String(jsonCodec.encode({ output: new Content(Buffer.from(deep)) }))).toBe(`{"output":${deep}}`)
    expect(jsonCodec.decode(Buffer.from(`{"type":${deep}}`))).toBeNull()
    expect(parseControlMessage(Buffer.from(`{"type":"peer_changeset","add":${deep}}`))).toBeNull()
    expect(parseLogLine(`{"level":30,"time":1,"field":${deep}}`).level).toBeNull()
    expect(readNotice(`{"hotpocket":0.1,"type":"notice","notice":"a","ids":${deep}}`)).toBeNull()
    expect(() => readChallenge(deep, 'ws://node')).toThrow('did not send a challenge')
    expect(() => decodeAnswer({ id: '1', kind: 'json', payload: Buffer.from(deep) })).toThrow('more than 1000 levels')
    expect(parse.mock.calls.filter(([text]) => text.includes(deep))).toHaveLength(0)
  })
})
