import { expect, it } from 'vitest'
import type { Rule } from '../../chaos/histories/model.ts'
import {
  checkWebhooks,
  type Delivery,
  type HookHistory,
  type Resumption,
  type WebhookHistory
} from '../../chaos/histories/webhook-model.ts'

const ORDER = [...'abcdefghi']

/** The write at each position has a ledger of its own. */
const sent = (position: number, more: Partial<Delivery> = {}): Delivery => ({
  ...{
    id: `evt_${position}`,
    topic: `${position % 8 ? 'write' : 'ask'}/${ORDER[position]}`,
    position,
    seq: 10 + position
  },
  ...{ isSigned: true, pid: 1, response: 'accepted', body: `to ${position}`, ...more }
})
const [a, b, c] = [sent(0), sent(1), sent(2)]
const failed = (position: number) => sent(position, { response: '500', body: 'failed' })
const again = (position: number) => sent(position, { pid: 2 })
const replyTo = ({ id, topic, position, body }: Delivery) => ({ key: 'key0', id, topic, value: position, body })
const rulesOf = (history: WebhookHistory) => [...new Set(checkWebhooks(history).map(({ rule }) => rule))]

function historyOf(...lists: HookHistory['steps'][]): WebhookHistory {
  const hooks = lists.map((steps, index) => ({ name: `hook${index}`, key: `key${index}`, replies: false, steps }))
  return { hooks, replies: [], order: ORDER, due: 3 }
}

it.each<[string, HookHistory['steps'], Rule[]]>([
  ['repeats what has failed, and a part after a restart', [a, failed(1), b, b, c, again(1), again(2)], []],
  ['goes on after a gap that it has told of', [a, { stop: 'pruned', after: 10, from: 12 }, c], []],
  ['leaves out more than that gap', [{ stop: 'pruned', after: 9, from: 11 }, c], ['lost event']],
  ['skips an event', [a, c], ['lost event']],
  ['goes on after a failure', [a, failed(1), c], ['lost event']],
  ['lacks the last event', [a, b, failed(2)], ['lost event']],
  ['goes back without a restart', [a, b, c, b], ['event order']],
  ['sends the event of a refused write', [a, sent(1, { topic: 'write/x', id: 'evt_x' }), b, c], ['wrong event']],
  ['signs wrongly', [a, b, sent(2, { isSigned: false })], ['wrong event']],
  ['has an id of its own', [a, b, sent(2, { id: 'evt_other' })], ['event id']],
  ['sees a fork without a restore', [a, b, { stop: 'forked', after: 11, from: 12 }, c], ['stuck webhook']]
])('a webhook that %s breaks the expected rules', (_, steps, rules) => {
  expect(rulesOf(historyOf(steps, [a, b, c]))).toEqual(rules)
})

it.each<[string, Delivery[], Rule[]]>([
  ['one for each event', [a, sent(8)], []],
  ['one too few', [a], ['lost reply']],
  ['two for an event that came twice', [a, sent(0, { body: 'again' }), sent(8)], ['replied twice']],
  ['one with the body of a failure', [failed(0), sent(8)], ['wrong reply']]
])('replies, %s, break the expected rules', (_, replied, rules) => {
  const steps = [failed(0), a, sent(0, { body: 'again' }), sent(8)]
  const hooks = [{ name: 'hook', key: 'key0', replies: true, steps }]
  expect(rulesOf({ hooks, replies: replied.map(replyTo), order: ORDER, due: 9 })).toEqual(rules)
})

it.each<[string, Resumption, Rule[]]>([
  ['within a reported gap', { stop: 'pruned', after: 9, from: 11 }, []],
  ['that it has called finished', { stop: 'pruned', after: 10, from: 12 }, ['lost reply']],
  ['after that gap', { stop: 'pruned', after: 8, from: 10 }, ['lost reply']]
])('a webhook that has not replied to an event %s breaks the expected rules', (_, resumption, rules) => {
  const hooks = [{ name: 'hook', key: 'key0', replies: true, steps: [a, resumption, sent(8)] }]
  expect(rulesOf({ hooks, replies: [replyTo(sent(8))], order: ORDER, due: 9 })).toEqual(rules)
})

it.each<[string, Delivery[], Rule[]]>([
  ['begins again', [again(0), again(1), sent(2, { topic: 'write/x', id: 'evt_x', pid: 2 })], []],
  ['keeps its place behind the undone event', [], ['lost event']],
  ['uses the id of the undone event', [sent(2, { topic: 'write/x' })], ['event id']]
])('after a restore, a webhook that %s breaks the expected rules', (_, steps, rules) => {
  const restored = { before: historyOf([a, b, c]), seq: 11 }
  expect(rulesOf({ ...historyOf(steps), order: [...'abx'], restored })).toEqual(rules)
})

it('a gap excuses only the reply to the last event before the stop', () => {
  const gap = { stop: 'pruned', after: 9, from: 20 }
  const rulesWith = (steps: HookHistory['steps'], replied: Delivery) =>
    rulesOf({
      hooks: [{ name: 'hook', key: 'key0', replies: true, steps }],
      replies: [replyTo(replied)],
      order: ORDER,
      due: 9
    })
  expect(rulesWith([a, sent(8), gap], a)).toEqual([])
  expect(rulesWith([a, sent(8), gap], sent(8))).toEqual(['lost reply'])
  expect(rulesWith([a, gap, sent(8)], a)).toEqual(['lost reply'])
})
