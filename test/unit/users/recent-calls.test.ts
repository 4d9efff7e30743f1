import { afterEach, expect, it, vi } from 'vitest'
import { ownResponse } from '../../../src/adapters/http/responses.ts'
import { Refusal } from '../../../src/sdk/node/api.ts'
import { encode } from '../../../src/sdk/node/framing.ts'
import { type CallEnd, judgeAnswer, RECENT_CALLS_MS, RecentCalls } from '../../../src/users/server/recent-calls.ts'

const CRASH = { error: 'the contract failed on this request' }

function setUp() {
  const agreed = { program: 'first' }
  const calls = new RecentCalls(() => agreed.program)
  const send = (address: string, end: CallEnd, count = 1) => {
    for (let sent = 0; sent < count; sent++) calls.note(address, end)
  }
  return { agreed, calls, send }
}

afterEach(() => void vi.restoreAllMocks())

it.each(['7', null])("tells a library's crash from its refusal, with the id %s", (id) => {
  const judge = (value: unknown) => judgeAnswer(Buffer.from(encode(id, value, false), 'latin1'))
  expect([new Refusal(CRASH.error), new Refusal('too low'), CRASH.error].map(judge)).toEqual([CRASH, 'refused', 'ok'])
  expect([302, 404, 500].map((status) => judge(ownResponse(status, 'text')))).toEqual([
    'ok',
    'refused',
    { error: expect.stringContaining('500') }
  ])
})

it('a stranger with both kinds of address confirms nothing, and is outvoted by others', () => {
  const { calls, send } = setUp()
  send('203.0.113.1', CRASH, 1000)
  for (let host = 1; host < 99; host++) send(`2001:db8:0:${host}::1`, CRASH)
  expect(calls.failures).toMatchObject({ isConfirmed: false })
  for (const host of [2, 3]) send(`203.0.113.${host}`, 'ok')
  expect(calls.failures).toBeNull()
})

it('three users confirm a fault after any number of successes, until it is old', () => {
  const { calls, send } = setUp()
  for (const end of ['ok', CRASH, 'refused'] as const)
    for (const host of [1, 2, 3]) send(`203.0.113.${host}`, end, end === CRASH ? 3 : 1000)
  expect(calls.failures).toMatchObject({ ...CRASH, isConfirmed: true, failed: 9, all: 15 })
  const laterMs = performance.now() + RECENT_CALLS_MS + 1
  vi.spyOn(performance, 'now').mockReturnValue(laterMs)
  expect(calls.failures).toMatchObject({ isConfirmed: false })
})

it.each(['::ffff:127.0.0.1', '::1'])('%s, which may be a proxy, confirms only that nothing works', (local) => {
  const { agreed, calls, send } = setUp()
  send(local, 'ok')
  send(local, CRASH, 100)
  expect(calls.failures).toMatchObject({ isConfirmed: false })
  agreed.program = 'second'
  expect(calls.failures).toBeNull()
  for (let sent = 0; sent < 3; sent++)
    calls.noteOutcome(local, { status: 'not_executed', code: 'failed', reason: 'exit code 1' })
  expect(calls.failures).toMatchObject({ isConfirmed: true, error: 'exit code 1' })
  send(local, 'ok', 3)
  expect(calls.failures).toBeNull()
})

it("an adapter's error for a crash of its server is a failure", () => {
  const failure = { error: 'the server responded with status 502' }
  expect(judgeAnswer(ownResponse(502, 'crashed'), 'error')).toEqual(failure)
  expect(judgeAnswer(Buffer.from('\x1e1 error HTTP 502\\n\n'))).toEqual(failure)
  expect(judgeAnswer(Buffer.from('HTTP 200'), 'error')).toBe('refused')
})

it('a server that is starting has not failed', () => {
  expect(judgeAnswer(ownResponse(503, 'starting'))).toBe('refused')
})

it("a lone back end's outage is confirmed once its last success is old", () => {
  const { calls, send } = setUp()
  send('10.0.0.7', 'ok')
  const laterMs = performance.now() + RECENT_CALLS_MS + 1
  vi.spyOn(performance, 'now').mockReturnValue(laterMs)
  send('10.0.0.7', CRASH, 3)
  expect(calls.failures).toMatchObject({ isConfirmed: true })
})

it('users who have left before an outage do not hide it', () => {
  const { calls, send } = setUp()
  for (let host = 1; host <= 16; host++) send(`203.0.113.${host}`, host <= 11 ? 'ok' : CRASH, 2)
  expect(calls.failures).toMatchObject({ isConfirmed: true })
})

it('rare calls that all fail are reported until one succeeds', () => {
  const { calls, send } = setUp()
  const now = vi.spyOn(performance, 'now')
  for (const [step, end] of (['ok', CRASH, CRASH, CRASH, 'ok'] as const).entries()) {
    now.mockReturnValue(2 * step * RECENT_CALLS_MS)
    send('10.0.0.7', end)
    expect(calls.failures?.isConfirmed).toBe(end === 'ok' ? undefined : step === 3)
  }
})
