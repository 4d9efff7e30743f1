import { expect, it } from 'vitest'
import { checkEvents } from '../../../../src/base/codec/events/list.ts'

const KEY = 'a'.repeat(64)
const nested = (depth: number) => `a ${'['.repeat(depth)}${']'.repeat(depth)}\n`
const sized = (bytes: number) => `a "${'x'.repeat(bytes - 5)}"\n`

it.for<[string, string, string | null]>([
  ['nothing', '', null],
  ['any JSON', 'a/b.c:D_-1 { "é": [1, null] }\nb "\\r"\n', null],
  ['events at their bounds', nested(128) + sized(65_536), null],
  ['private events', `~${KEY} a 1\n~${KEY},${KEY} b 2\n`, null],
  ['a private event without readers', '~ a 1\n', 'its event 1 does not begin with a topic and a space'],
  ['two lists of readers', `~${KEY} ~${KEY} a 1\n`, 'its event 1 does not begin with a topic and a space'],
  ['no line end', 'a 1\na 2', 'its last event lacks the line end'],
  ['an empty line', 'a 1\n\n', 'its event 2 does not begin with a topic and a space'],
  ['a quote in a topic', 'a" 1\n', 'its event 1 does not begin with a topic and a space'],
  ['a long topic', `${'a'.repeat(201)} 1\n`, 'its event 1 does not begin with a topic and a space'],
  ['a value that would forge a member', 'a 1,"topic":"b"\n', 'its event 1 has a value that is not JSON'],
  ['a carriage return', 'a [\r1]\n', 'its event 1 holds a carriage return'],
  ['deep nesting', nested(129), 'its event 1 is nested more than 128 deep'],
  ['a large event', sized(65_537), 'its event 1 has more than 65536 bytes'],
  ['too many events', 'a 1\n'.repeat(65_537), 'limit of 65536 events'],
  ['too many bytes', `${sized(65_536).repeat(64)}a 1\n`, 'limit of 4194304 bytes of events']
])('judges a list with %s', ([, text, fault]) => {
  expect(checkEvents(Buffer.from(text), true)).toBe(fault)
})

it('refuses bytes that are not UTF-8', () => {
  expect(checkEvents(Buffer.from('a "\xff"\n', 'latin1'), true)).toBe('its events are not UTF-8')
})
