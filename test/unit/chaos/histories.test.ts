import { describe, expect, it } from 'vitest'
import { STOP_REASONS } from '../../../src/base/model/stop.ts'
import type { Call, History, Outcome } from '../../chaos/histories/history.ts'
import { checkHistory, type Rule, survivingCalls } from '../../chaos/histories/model.ts'
import {
  BURST,
  CELLS,
  type Command,
  type Ending,
  type JobKind,
  type Look,
  Register,
  type Write
} from '../../chaos/histories/register.ts'

const write = (id: string, ending: Ending = 'answer'): Write => ({
  ...{ verb: 'write', id, first: 0, count: 3, step: 1 },
  ...{ size: 10, ending, padding: 0 }
})
const look = (id: string): Look => ({ verb: 'look', id, first: 0, count: CELLS })
const [a, b, c] = [write('a'), write('b'), write('c')]

/** What a register says to `command` after these writes. */
function answerAfter(writes: Write[], command: Command): string {
  const register = new Register()
  for (const earlier of writes) register.apply(earlier)
  return register.answer(command)
}

type Span = [startMs: number, endMs: number]

/** A call that the contract replies to after `writes`, or that ends in another way. */
function request(command: Command, [startMs, endMs]: Span, end: Write[] | Outcome['kind'], more: Partial<Call> = {}) {
  const kind = command.verb === 'write' && command.ending === 'refuse' ? 'refused' : 'answered'
  const outcome: Outcome = Array.isArray(end) ? { kind, text: answerAfter(end, command) } : { kind: end, text: 'why' }
  return { user: 'ada', isRead: false, command, startMs, endMs, outcome, ...more }
}

const read = (id: string, span: Span, after: Write[], more: Partial<Call> = {}): Call =>
  request(look(id), span, after, { isRead: true, ...more })

const finalOf = (node: string, writes: Write[]) => ({
  ...{ node, command: look('final'), answer: answerAfter(writes, look('final')) },
  log: writes.map(({ id }) => id)
})

/** A history whose two nodes end with `writes`. */
const historyOf = (calls: Call[], writes: Write[]): History => ({
  calls,
  finals: [finalOf('node 0', writes), finalOf('node 1', writes)],
  order: writes.map(({ id }) => id)
})

const rulesOf = (history: History): Rule[] => [...new Set(checkHistory(history).map(({ rule }) => rule))]
const broken = (calls: Call[], writes: Write[]): Rule[] => rulesOf(historyOf(calls, writes))

describe('the model accepts', () => {
  it('overlapping requests in either order', () => {
    expect(broken([request(a, [0, 9], []), request(b, [1, 2], [a])], [a, b])).toEqual([])
    expect(broken([request(a, [0, 9], [b]), request(b, [1, 2], [])], [b, a])).toEqual([])
  })

  it('a request of unknown outcome that never runs, or runs long after its call', () => {
    expect(broken([request(a, [0, 1], 'unknown'), request(b, [2, 3], [])], [b])).toEqual([])
    expect(broken([request(a, [0, 1], 'unknown'), request(b, [2, 3], [])], [b, a])).toEqual([])
  })

  it('a repeated request that gets its first answer, although others have run since', () => {
    const calls = [request(a, [0, 1], 'not taken'), request(a, [2, 3], []), request(b, [4, 5], [a])]
    expect(broken([...calls, request(a, [6, 7], [])], [a, b])).toEqual([])
  })

  it('refusals, failures and void requests that leave no trace', () => {
    const calls = [
      request(write('r', 'refuse'), [0, 1], []),
      request(write('t', 'throw'), [2, 3], 'refused'),
      request(write('d', 'differ'), [4, 5], 'no effect'),
      request(b, [6, 7], 'refused', { isRead: true })
    ]
    expect(broken([...calls, request(a, [8, 9], [])], [a])).toEqual([])
  })

  it("a read that is behind another user's request at another node", () => {
    const calls = [
      request(a, [0, 1], [], { session: 's', node: 'n' }),
      read('r', [2, 3], [], { session: 't', node: 'm' })
    ]
    expect(broken(calls, [a])).toEqual([])
  })

  it('a volley of slow requests, of which one is not run and one is repeated after `busy`', () => {
    const [x, y, z] = [write('x', 'slow'), write('y', 'slow'), write('z', 'slow')]
    const volley = { volley: 'v' }
    const calls = [request(x, [0, 9], [], volley), request(y, [1, 9], 'no effect', volley)]
    expect(broken([...calls, request(z, [2, 3], 'not taken'), request(z, [4, 9], [x])], [x, z])).toEqual([])
  })

  it('a node that was asked before a request of unknown outcome arrived', () => {
    const history = historyOf([request(a, [0, 1], []), request(b, [2, 3], 'unknown')], [a, b])
    expect(rulesOf({ ...history, finals: [finalOf('node 0', [a])] })).toEqual([])
  })
})

describe('the model rejects', () => {
  it('an answered write that is lost', () => {
    expect(broken([request(a, [0, 9], []), request(b, [1, 2], [])], [b])).toEqual(['lost write'])
  })

  it('a write that nobody sent', () => {
    expect(broken([request(a, [0, 1], [])], [a, b])).toEqual(['invented write'])
  })

  it('a write that took effect twice', () => {
    expect(broken([request(a, [0, 1], [])], [a, a])).toEqual(['ran twice'])
  })

  it('a repeated refusal that ran again', () => {
    const refused = write('r', 'refuse')
    const calls = [request(refused, [0, 1], []), request(a, [2, 3], []), request(refused, [4, 5], [a])]
    expect(broken(calls, [a])).toEqual(['ran twice'])
  })

  it.each(['no effect', 'not taken'] as const)('an effect of a request whose user was told "%s"', (kind) => {
    expect(broken([request(a, [0, 1], kind)], [a])).toEqual(['forbidden effect'])
  })

  it('an answer to the repeat of a request that was never to have an effect', () => {
    expect(broken([request(a, [0, 1], 'no effect'), request(a, [2, 3], [])], [a])).toEqual(['forbidden effect'])
  })

  it.each(['refuse', 'throw', 'exit', 'hang', 'differ'] as const)(
    'an effect of a write that ends with %s',
    (ending) => {
      const failing = write('f', ending)
      expect(broken([request(failing, [0, 1], 'unknown')], [failing])).toEqual(['forbidden effect'])
    }
  )

  it('an effect of a read', () => {
    expect(broken([request(a, [0, 1], 'unknown', { isRead: true })], [a])).toEqual(['forbidden effect'])
  })

  it('an order that the answers do not bear out, even if their positions do', () => {
    const calls = [request(a, [0, 9], 'unknown'), request(b, [0, 9], 'unknown'), request(c, [0, 9], [b, a])]
    expect(broken(calls, [a, b, c])).toEqual(['wrong answer'])
  })

  it('an answer that names another position than the order does', () => {
    expect(broken([request(a, [0, 9], []), request(b, [0, 9], [a])], [b, a])).toEqual(['wrong answer'])
  })

  it('a read or a refusal that has seen a write which did not stay', () => {
    const calls = [request(a, [0, 9], []), request(b, [0, 9], 'no effect')]
    expect(broken([...calls, read('r', [1, 2], [b])], [a])).toEqual(['wrong answer'])
    expect(broken([...calls, request(write('r', 'refuse'), [1, 2], [b])], [a])).toEqual(['wrong answer'])
    expect(broken([...calls, read('r', [1, 2], [a, b])], [a])).toContain('wrong answer')
  })

  it('a failure of a sound request, an answer from a void ledger, and nonsense', () => {
    expect(broken([request(a, [0, 1], 'refused')], [])).toEqual(['wrong answer'])
    expect(broken([request(write('d', 'differ'), [0, 1], [])], [])).toEqual(['wrong answer'])
    expect(broken([request(look('l'), [0, 1], 'answered')], [])).toEqual(['wrong answer'])
  })

  it('a request that runs before one which was answered before it began', () => {
    expect(broken([request(a, [0, 1], [b]), request(b, [2, 3], [])], [b, a])).toEqual(['real time'])
    expect(broken([request(a, [0, 1], [b]), request(b, [2, 3], 'unknown')], [b, a])).toEqual(['real time'])
    expect(broken([request(a, [0, 1], []), request(look('l'), [2, 3], [])], [a])).toEqual(['real time'])
  })

  it('a request that overtakes an earlier one of its volley', () => {
    const volley = { volley: 'v' }
    expect(broken([request(a, [0, 9], [b], volley), request(b, [1, 9], [], volley)], [b, a])).toEqual(['client order'])
  })

  it("a request that was not run, and looks like the contract's refusal", () => {
    const outcome: Outcome = { kind: 'refused', text: STOP_REASONS.full }
    expect(broken([request(a, [0, 1], [], { outcome })], [])).toEqual(['wrong answer'])
  })

  it('a read that sees a write before it is sent', () => {
    expect(broken([read('r', [0, 1], [a]), request(a, [2, 3], [])], [a])).toEqual(['real time'])
  })

  it('a session that misses its own write, or goes back behind its own read or refusal', () => {
    const session = { session: 's' }
    const stale = read('stale', [4, 5], [], session)
    const written = request(a, [0, 1], [])
    expect(broken([{ ...written, ...session }, stale], [a])).toEqual(['stale read'])
    expect(broken([written, read('r', [2, 3], [a], session), stale], [a])).toEqual(['stale read'])
    expect(broken([written, request(write('r', 'refuse'), [2, 3], [a], session), stale], [a])).toEqual(['stale read'])
  })

  it('a read that finds no database, but only after its session has seen a write', () => {
    const outcome: Outcome = {
      kind: 'refused',
      text: 'the state is not migrated yet: read again after the next ledger'
    }
    const written = request(a, [2, 3], [], { session: 's' })
    expect(broken([written, read('r', [0, 1], [], { session: 's', outcome })], [a])).toEqual([])
    expect(broken([written, read('r', [4, 5], [], { session: 's', outcome })], [a])).toEqual(['stale read'])
  })

  it('a read that misses what its node has answered', () => {
    const calls = [request(a, [0, 1], [], { node: 'n' }), read('r', [2, 3], [], { node: 'n', user: 'bob' })]
    expect(broken(calls, [a])).toEqual(['stale read'])
  })

  it('a node that ends behind, with other cells, or with another log', () => {
    const history = historyOf([request(a, [0, 1], []), request(b, [2, 3], [a])], [a, b])
    const right = finalOf('node 1', [a, b])
    const wrongs = [
      finalOf('node 1', [a]),
      { ...right, answer: finalOf('node 1', [a, { ...b, count: 2 }]).answer },
      { ...right, log: ['b', 'a'] },
      { ...right, log: ['a'] }
    ]
    for (const wrong of wrongs) expect(rulesOf({ ...history, finals: [right, wrong] })).toEqual(['final state'])
    expect(rulesOf({ ...history, finals: [] })).toEqual(['final state'])
  })
})

describe('the model of jobs', () => {
  const scheduling = (id: string, kind: JobKind, delayS: number): Write => ({ ...write(id), job: { kind, delayS } })
  const writes = [scheduling('a', 'chain', 3), scheduling('b', 'once', 4), scheduling('c', 'throw', 1), write('d')]
  /** The first three writes run at time 100, so `a` is due at 103 and 105, and `b` at 104. */
  const rulesAfter = (...events: string[]): Rule[] => {
    const calls = writes.map((each) => request(each, [0, 1], 'unknown'))
    return rulesOf({ ...historyOf(calls, writes), events: ['write:a:100', 'write:b:100', 'write:c:100', ...events] })
  }

  it('accepts missed runs in their order, and a request beside a job that fails', () => {
    expect(rulesAfter('job:a:103:200', 'job:b:104:200', 'job:a:105:201', 'write:d:201')).toEqual([])
    expect(rulesAfter('write:d:102')).toEqual([])
  })

  it('rejects a request before a job that is due, also if that has scheduled itself', () => {
    expect(rulesAfter('write:d:103')).toEqual(['late job'])
    expect(rulesAfter('job:a:103:200', 'job:b:104:200', 'write:d:200')).toEqual(['late job'])
  })

  it('demands every run of a burst before a request, and none of a bad burst', () => {
    const bursts = [scheduling('a', 'burst', 1), scheduling('b', 'badburst', 1), write('c')]
    const history = historyOf(
      bursts.map((each) => request(each, [0, 1], 'unknown')),
      bursts
    )
    const runs = Array.from({ length: BURST }, (_, index) => `job:a-${index}:101:101`)
    const rulesWith = (jobs: string[]) =>
      rulesOf({ ...history, events: ['write:a:100', 'write:b:100', ...jobs, 'write:c:102'] })
    expect([runs, runs.slice(1), [...runs, 'job:b-0:101:101']].map(rulesWith)).toEqual([
      [],
      ['late job'],
      ['wrong job']
    ])
  })

  it('rejects runs out of their order', () => {
    expect(rulesAfter('job:a:103:200', 'job:a:105:200', 'job:b:104:200')).toEqual(['job order'])
  })

  it('rejects a run that is early, repeated or failed', () => {
    expect(rulesAfter('job:a:103:102')).toEqual(['wrong job'])
    expect(rulesAfter('job:a:103:103', 'job:a:103:103')).toEqual(['wrong job'])
    expect(rulesAfter('job:c:101:101')).toEqual(['wrong job'])
  })
})

it('a restored network may lose only what no node had answered before its backup', () => {
  const [first, second] = [{ node: 'node 0 (pid 7)' }, { node: 'node 1 (pid 8)' }]
  const calls = [request(a, [0, 1], [], first), request(b, [2, 3], [a], second), request(c, [4, 6], [a, b], first)]
  const held = survivingCalls(calls, [{ node: 0, startMs: 5 }])
  expect([[a, b, c], [a], [b]].map((writes) => broken(held, writes).includes('lost write'))).toEqual([
    false,
    false,
    true
  ])
})
