import { expect, it } from 'vitest'
import { checkStreams, type Stream } from '../../chaos/histories/twins/stream-model.ts'

const ORDER = ['a', 'b', 'c', 'd']
const event = (value: number) => ({ topic: `write/${ORDER[value]}`, value, seq: value, index: 0, timeMs: 1000 * value })
const WHOLE: Stream = { name: 'whole', from: 1, events: [1, 2, 3].map(event) }

it.each([
  ['is still under way', [event(1)], []],
  ['skips the first event after its snapshot', [event(2)], ['lost event']],
  ['omits an event', [event(1), event(3)], ['lost event']],
  ['repeats an event', [event(1), event(1)], ['event order']],
  ['alters a value', [{ ...event(1), value: 2 }], ['wrong event']],
  ['alters a topic', [{ ...event(1), topic: 'write/x' }], ['wrong event']],
  ['alters a time', [{ ...event(1), timeMs: 1 }], ['wrong event']],
  ['invents an event', [...WHOLE.events, { ...event(4), topic: 'write/e' }], ['wrong event']]
])('judges a stream that %s', (_name, events, rules) => {
  expect(checkStreams([WHOLE, { name: 'other', from: 1, events }], ORDER).map(({ rule }) => rule)).toEqual(rules)
})
