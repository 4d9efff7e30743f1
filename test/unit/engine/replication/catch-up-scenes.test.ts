import { expect, it } from 'vitest'
import { copyLimitOf, type Event, INITIAL, step } from '../../../../src/engine/replication/execution/copy-or-replay.ts'

/**
 * Plays a script. Each line is `EVENT | BACKLOG | PHASE, CHOICE`: what happens, the ledgers that then wait, and what the
 * node makes of it. Times are in ms, and the network closes a ledger every 100 ms.
 */
function play(script: string): void {
  let [state, nowMs, copies] = [INITIAL, 0, 0]
  for (const line of script.trim().split('\n')) {
    const [what = '', backlog, expected] = line.split('|').map((part) => part.trim())
    const [first = 0, second = 0] = (what.match(/\d+/g) ?? []).map(Number)
    const verb = what.split(' ')[0] as string
    const moment = () => ({ size: Number(backlog), lagMs: 100 * Number(backlog), nowMs, copies })
    const happenings: Record<string, [count: number, tookMs: number, event: Event]> = {
      fetch: [first, 0, { type: 'arrived', inputs: second, intervalMs: 2500 }],
      start: [1, first, { type: 'executed', tookMs: first }],
      execute: [first, second, { type: 'executed', tookMs: second }],
      skip: [first, second, { type: 'executed', tookMs: second, isSkipped: true }],
      copy: [1, second, { type: 'copied', ledgers: first, tookMs: second }],
      abort: [1, first, { type: 'aborted', limitMs: first, neededMs: second }],
      refusal: [1, 0, { type: 'refused' }]
    }
    const [count, tookMs, event] = happenings[verb]!
    if (verb === 'copy') copies++
    for (let done = 0; done < count; done++) {
      nowMs += tookMs
      state = step(step(state, event, moment()), { type: 'due' }, moment())
    }
    const limitMs = copyLimitOf(state, moment())
    expect(`${state.phase}, ${limitMs === null ? 'executes' : `copies within ${Math.round(limitMs)}`}`, line).toBe(
      expected
    )
  }
}

it('a node replays a short absence, and copies after a long one', () =>
  play(`
    fetch 50 ledgers of 1 request   |  50 | starting, executes
    fetch 450 ledgers of 1 request  | 500 | starting, copies within 10000
    copy 499 ledgers in 1000        |  11 | restarting, executes
    start in 800                    |  18 | backoff, executes
    execute 40 ledgers of 50        |   3 | replaying, executes`))

it('a node guesses by the newest ledgers, and not by the idle ones before', () =>
  play(`
    fetch 1000 ledgers of 0 requests | 20 | starting, executes
    fetch 16 ledgers of 100 requests | 20 | starting, copies within 25899`))

it('the start of the program counts as a cost of the next copy, however few ledgers that would skip', () =>
  play(`
    copy 200 ledgers in 1000  | 11 | restarting, executes
    start in 4000             | 50 | backoff, executes
    execute 50 ledgers of 80  | 40 | replaying, executes
    execute 1 ledger of 80    | 80 | replaying, copies within 6400`))

it('a slow node follows by copies, and after the second lets its program warm up to a lag of 4 s', () =>
  play(`
    copy 100 ledgers in 200   |  3 | restarting, executes
    start in 300              |  5 | backoff, executes
    execute 10 ledgers of 200 | 17 | replaying, copies within 3400
    copy 16 ledgers in 200    |  3 | restarting, executes
    start in 300              |  5 | backoff, executes
    execute 10 ledgers of 200 | 17 | warming, executes
    execute 25 ledgers of 200 | 42 | warming, executes
    execute 1 ledger of 200   | 43 | replaying, copies within 8600`))

it('after an aborted copy, a node replays while it gains, and tries again once it has stalled', () =>
  play(`
    fetch 200 ledgers of 1 request    | 200 | starting, copies within 4000
    abort after 4000, with 9000 needed | 240 | restarting, executes
    start in 1000                     | 250 | backoff, executes
    execute 2000 ledgers of 20        |  90 | replaying, executes
    execute 1 ledger of 100           |  89 | replaying, executes
    execute 400 ledgers of 100        |  89 | replaying, executes
    execute 1 ledger of 100           |  89 | replaying, copies within 8900`))

it('a node tries again soon after a refusal, although no ledger starts its program', () =>
  play(`
    refusal                     | 90000 | restarting, executes
    skip 999 idle ledgers of 2  | 89001 | restarting, executes
    skip 1 idle ledger of 2     | 89000 | starting, copies within 1780000`))

it('a node whose peers have no state doubles its backoff, six times at most', () => {
  const refusal = (seconds: number) => `
    refusal                                   | 9000 | restarting, executes
    start in 300                              | 9000 | backoff, executes
    execute ${10 * seconds - 1} ledgers of 100 | 9000 | backoff, executes
    execute 1 ledger of 100                   | 9000 | replaying, copies within 900000`
  play([2, 4, 8, 16, 32, 64, 128, 128].map(refusal).join(''))
})
