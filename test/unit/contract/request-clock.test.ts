import { closeSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WIRE } from '../../../src/base/model/wire.ts'
import { DEFAULT_LIMITS } from '../../../src/contract/limits.ts'
import type { Processes } from '../../../src/contract/process/process-group.ts'
import { Watchdog } from '../../../src/contract/process/watchdog.ts'
import { budgetOf, RequestClock } from '../../../src/contract/run/marks.ts'
import { TempFiles } from '../../../src/contract/temp-files.ts'
import { makeConfig } from '../consensus/helpers.ts'

const USER = 'a'.repeat(64)
const [REQUEST, WAIT, END] = [1, 2, 3]

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }))
afterEach(() => void vi.useRealTimers())

function start(isSet = true, usesPartyLine = false, execTimeoutMs = 30_000) {
  const fd = new TempFiles(tmpdir()).openAppend()
  onTestFinished(() => closeSync(fd))
  const execution = {
    seq: 1,
    lcl: USER,
    timeMs: 0,
    config: { ...makeConfig(1), execTimeoutMs },
    unl: [],
    users: [{ key: USER, inputs: [] }]
  }
  const line = { sentMessages: Number(usesPartyLine), lacksMinority: false }
  const clock = new RequestClock(execution, { ms: 1000, isSet }, line)
  clock.follow(fd)
  return {
    clock,
    line,
    mark(kind: number, index: number, { place = 0, budgetMs = 0 } = {}): void {
      const bytes = Buffer.alloc(12)
      bytes.writeUInt16BE(kind)
      bytes.writeUInt16BE(place, 2)
      bytes.writeUInt32BE(index, 4)
      bytes.writeUInt32BE(budgetMs, 8)
      writeSync(fd, bytes)
    },
    /** Returns the first reason to end the execution within this time. */
    pass(ms: number, stepMs = 50): string | null {
      for (let left = ms; left > 0; left -= stepMs) {
        vi.advanceTimersByTime(stepMs)
        const reason = clock.poll()
        if (reason !== null) return reason
      }
      return null
    }
  }
}

describe('the clock of requests', () => {
  it('ends a request after its budget and no sooner, and blames it even if the next has begun', () => {
    const { clock, mark, pass } = start()
    expect(pass(5000)).toBeNull()
    mark(REQUEST, 0)
    expect(pass(1000)).toBeNull()
    expect(pass(50)).toMatch(/budget of 1000 ms/)
    mark(REQUEST, 1)
    clock.finish()
    expect(clock.report('limit')?.suspect).toEqual({ user: USER, index: 0, cause: 'time' })
  })

  it('sizes a retry alike for a default budget and for the same one that a project has set', () => {
    const fitsOf = (isSet: boolean) => {
      const { clock, mark, pass } = start(isSet)
      mark(REQUEST, 0)
      pass(150)
      return clock.report('limit')?.fits
    }
    expect([fitsOf(false), fitsOf(true)]).toEqual([10, 10])
  })

  it('stops scheduled jobs after the budget that they propose, and charges no user for them', () => {
    const { clock, mark, pass } = start(false)
    mark(REQUEST, 2 ** 30, { budgetMs: 250 })
    expect(pass(300)).toMatch(/scheduled jobs took longer than the budget of 250 ms/)
    expect(clock.report('limit')?.suspect).toEqual({ user: USER, index: 2 ** 30, cause: 'time' })
    expect(clock.costs.size).toBe(0)
  })

  it('counts neither waits, nor what follows the requests, nor a stall of the node', () => {
    const { mark, pass } = start()
    mark(REQUEST, 0)
    expect(pass(400) ?? pass(60_000, 60_000)).toBeNull()
    mark(WAIT, 0)
    expect(pass(5000)).toBeNull()
    mark(END, 0)
    expect(pass(5000)).toBeNull()
  })

  it('lets requests within their budgets go on, and blames none of them if the execution runs out of time', () => {
    const { clock, mark, pass } = start()
    for (let index = 0; index < 33; index++) {
      mark(REQUEST, index)
      expect(pass(900)).toBeNull()
      if (index === 3) expect(clock.report('limit')?.suspect?.cause).toBe('limit')
    }
    expect(clock.report('limit')).toEqual({ fits: 1, suspect: { user: USER, index: 32, cause: 'full' } })
    expect(clock.report('crash')?.suspect?.cause).toBe('crash')
  })

  it.each([
    ['the party line', true, 1950, 2],
    ["a server's start", false, 350, 11]
  ])('counts each request once, and a wait only if it will recur: %s', (_, usesPartyLine, ms, fits) => {
    const { clock, mark, pass } = start(true, usesPartyLine)
    for (const index of [0, 1, 2, 3]) {
      mark(REQUEST, index)
      pass(50)
      mark(WAIT, index)
      pass(400)
      mark(REQUEST, index)
      pass(50)
    }
    expect([clock.costs.get(USER), clock.report(null)?.fits]).toEqual([ms, fits])
  })

  it.each([
    ['not the pause for a validator that is down', { waits: [50, 500, 50, 50] }, 150],
    ['not a pause that the last poll saw', { waits: [500] }, 0],
    ['each further pause', { waits: [500, 500, 500] }, 1000],
    ['the rest of a long wait', { waits: [5000] }, 4250],
    ['a timeout after which the contract gives up', { waits: [500], goesOn: false }, 500],
    ['a wait on a healthy network', { waits: [500], lacksMinority: false }, 500],
    ['work', { waits: [500], kind: REQUEST }, 500]
  ])('charges a user %s', (_, changes, ms) => {
    const { waits, goesOn, lacksMinority, kind } = { goesOn: true, lacksMinority: true, kind: WAIT, ...changes }
    const { clock, line, mark, pass } = start(true, true)
    line.lacksMinority = lacksMinority
    mark(REQUEST, 0)
    pass(50)
    for (const waitMs of waits) {
      mark(kind, 0)
      pass(waitMs)
      if (goesOn) line.sentMessages++
    }
    clock.finish()
    expect(clock.costs.get(USER)).toBe(ms)
  })

  it.each([
    [true, /1000 ms/],
    [false, /3000 ms/]
  ])('takes the budget that a program proposes, unless the project has set one: %s', (isSet, words) => {
    const { mark, pass } = start(isSet)
    mark(REQUEST, 0, { budgetMs: 3000 })
    expect(pass(4000)).toMatch(words)
  })

  it('lets a retry fill only a quarter of an execution where the project has set no budget', () => {
    const [withBudget, without] = [true, false].map((isSet) => {
      const { clock, mark, pass } = start(isSet, false, 1000)
      mark(REQUEST, 0)
      pass(100)
      return clock.report('limit')?.fits ?? 0
    })
    expect(without).toBe(Math.floor((withBudget as number) / 4))
  })

  it('reports nothing without marks, and no suspect for a mark that makes no sense', () => {
    const { clock, mark, pass } = start()
    expect(clock.report('crash')).toBeUndefined()
    for (const write of [() => mark(REQUEST, 0, { place: 9 }), () => mark(77, 0), () => mark(REQUEST, 2 ** 32 - 1)]) {
      write()
      pass(50)
      expect(clock.report('crash')).toEqual({ fits: expect.any(Number) })
    }
  })
})

it('a request may take as long as an execution, unless the project sets a budget', () => {
  const config = { ...makeConfig(1), execTimeoutMs: 2000, wireVersion: WIRE.noDefaultBudget }
  expect([budgetOf(config)?.ms, budgetOf(config, ['budget=1500'])?.ms]).toEqual([2000, 1500])
  expect(budgetOf({ ...config, interface: 'hotpocket' })).toBeNull()
})

it('beside release 0.4, a request has the default budget of that release', () => {
  const at = (execTimeoutMs: number) => ({ ...makeConfig(1), execTimeoutMs, wireVersion: WIRE.retries })
  expect([budgetOf(at(30_000))?.ms, budgetOf(at(4000))?.ms]).toEqual([2000, 1000])
  expect(budgetOf(at(30_000), ['budget=5000'])?.ms).toBe(5000)
})

it("a pause of the machine does not count against an execution's wall time", () => {
  let nowMs = 0
  vi.useRealTimers()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const now = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => now.mockRestore())
  const onLimit = vi.fn()
  const measure = () => ({ pids: [], count: 0, residentBytes: 0, largestBytes: 0, cpuSeconds: 0 })
  new Watchdog({ processes: { measure } as unknown as Processes, limits: DEFAULT_LIMITS, check: () => null, onLimit })
  nowMs += 35_000
  while (onLimit.mock.calls.length === 0) {
    nowMs += 50
    vi.advanceTimersByTime(50)
  }
  expect(Math.round(nowMs / 1000)).toBe(64)
  expect(onLimit).toHaveBeenCalledWith('wall time limit of 30000 ms')
})
