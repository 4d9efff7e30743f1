/** The end of an office's month, with many reminders due at once. Time is simulated, so the bounds are exact. */
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Job, Ledger } from '../../../src/sdk/node/api.ts'
import { type Harm, JobNetwork, START } from '../../unit/engine/replication/jobs/job-network.ts'

const BUDGET_MS = 2000
/** The simulated node looks at a hanging job only four times a second. */
const SLACK_MS = 600
const DUE = START + 10

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout'] })
  vi.spyOn(console, 'error').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

interface Burst {
  count: number
  ms: number
  /** The seconds between the times of two runs. */
  step?: number
  faultOf?: (id: number) => Harm | 'throws' | undefined
}

/** Schedules the runs of each function, and returns when the first are due. */
async function start(bursts: Record<string, Burst>, onLedger?: (ledger: Ledger) => unknown): Promise<JobNetwork> {
  const network: JobNetwork = new JobNetwork((harm) => {
    const functionOf = (kind: string, burst: Burst) => (job: Job, ledger: Ledger) => {
      const fault = burst.faultOf?.(Number(job.id))
      network.work(burst.ms)
      ledger.emit('log', `${kind}/${job.id}`)
      if (fault === 'throws') throw new Error('no address')
      if (fault !== undefined) harm(fault)
    }
    return {
      handle({ text }, ledger) {
        if (text !== 'plan') return ledger.emit('log', text)
        for (const [kind, { count, step = 0 }] of Object.entries(bursts))
          for (const [index, name] of namesOf(kind, count).entries()) ledger.schedule(name, { at: DUE + index * step })
      },
      jobs: Object.fromEntries(Object.entries(bursts).map(([kind, burst]) => [kind, functionOf(kind, burst)])),
      ...(onLedger && { onLedger })
    }
  })
  onTestFinished(() => network.stop())
  await timeRequest(network, 'plan')
  vi.advanceTimersByTime(DUE * 1000 - Date.now())
  return network
}

const namesOf = (kind: string, count: number): string[] =>
  Array.from({ length: count }, (_, id) => `${kind}/${String(id).padStart(4, '0')}`)

async function timeRequest(network: JobNetwork, text = 'hello'): Promise<number> {
  const startMs = Date.now()
  network.send(text)
  await network.settle()
  expect([network.failed, network.refused]).toEqual([[], []])
  return Date.now() - startMs
}

describe('a backlog of healthy jobs', { timeout: 120_000 }, () => {
  it.each<[string, Record<string, Burst>, number]>([
    ['5,000 reminders', { remind: { count: 5000, ms: 40 } }, 0],
    ['jobs just within their budget', { report: { count: 40, ms: 1900 } }, 0],
    ['slow jobs after many quick ones', { note: { count: 300, ms: 0 }, report: { count: 100, ms: 500 } }, 0],
    ['missed runs', { note: { count: 200, ms: 1 }, report: { count: 100, ms: 500 } }, 3600]
  ])('takes at most 1.25 times its work: %s', async (_, bursts, haltS) => {
    const network = await start(bursts)
    if (haltS > 0) network.halt(haltS)
    network.ledgerMs = 300
    const workMs = Object.values(bursts).reduce((sum, { count, ms }) => sum + count * ms, 0)
    expect(await timeRequest(network)).toBeLessThanOrEqual(1.25 * workMs)
    const runs = Object.entries(bursts).flatMap(([kind, { count }]) => namesOf(kind, count))
    expect([network.events, network.discarded]).toEqual([[...runs, 'hello'], 0])
  })

  it('refuses no request that shares a ledger with up to 1,000 due jobs', async () => {
    const network = await start({ remind: { count: 1000, ms: 0 } })
    network.holdsInputs = false
    await timeRequest(network)
    expect(network.events).toEqual([...namesOf('remind', 1000), 'hello'])
  })
})

describe('a program with onLedger', { timeout: 120_000 }, () => {
  const EXECUTION_MS = 30_000

  it.each([
    [5, 0],
    [1000, 0],
    [14, 1900]
  ])('runs %i jobs of %i ms in one ledger, as release 0.6 did', async (count, ms) => {
    const network = await start({ remind: { count, ms } }, (ledger) => ledger.emit('log', 'onLedger'))
    await timeRequest(network)
    expect(network.events.join()).toContain(namesOf('remind', count).join())
    expect(network.discarded).toBe(0)
  })

  it.each([
    [1200, 40, 0],
    [1000, 40, 1],
    [100, 1900, 1]
  ])('spreads %i jobs of %i ms, and loses %i executions', async (count, ms, lost) => {
    const network = await start({ remind: { count, ms } }, () => {})
    network.ledgerMs = 300
    expect(await timeRequest(network)).toBeLessThanOrEqual(1.25 * count * ms + lost * EXECUTION_MS)
    expect([network.events, network.discarded]).toEqual([[...namesOf('remind', count), 'hello'], lost])
  })

  it.each([
    ['hangs', 0, 0],
    ['crashes', 1500, 0],
    ['throws', 1900, 0],
    // Nothing shows this fault before all runs have ended.
    ['differs', 40, 40 * 40]
  ] as const)('pauses a function that %s', async (fault, ms, firstMs) => {
    const network = await start({ remind: { count: 40, ms, faultOf: () => fault } }, () => {})
    for (let minute = 0; minute < 12; minute++) {
      expect(await timeRequest(network)).toBeLessThanOrEqual(2 * BUDGET_MS + SLACK_MS + (minute === 0 ? firstMs : 0))
      vi.advanceTimersByTime(61_000)
    }
  })

  it('costs two budgets a minute once all runs that are not deterministic have been stopped', async () => {
    const network = await start({ remind: { count: 24, ms: 400, faultOf: () => 'differs' } }, () => {})
    await timeRequest(network)
    for (let minute = 0; minute < 28; minute++) {
      vi.advanceTimersByTime(61_000)
      expect(await timeRequest(network)).toBeLessThanOrEqual(2 * BUDGET_MS)
    }
  })
})

describe('a faulty function', { timeout: 120_000 }, () => {
  it.each([
    ['hangs', 0, 5000],
    ['hangs', 0, 40],
    ['crashes', 1500, 40],
    ['differs', 40, 500],
    ['throws', 40, 500],
    ['throws', 1900, 40]
  ] as const)('that %s after %i ms costs users two budgets with %i runs due', async (fault, ms, count) => {
    const network = await start({ remind: { count, ms, faultOf: () => fault }, send: { count: 10, ms: 0 } })
    for (let minute = 0; minute < 12; minute++) {
      expect(await timeRequest(network)).toBeLessThanOrEqual(2 * BUDGET_MS + SLACK_MS)
      expect(await timeRequest(network)).toBeLessThan(SLACK_MS)
      vi.advanceTimersByTime(61_000)
    }
    expect(network.events).toEqual([...namesOf('send', 10), ...Array(24).fill('hello')])
    expect(Object.keys(await network.failures())).toHaveLength(count)
  })

  it('runs each job once, and the untried ones in order, when it is mended', async () => {
    let fault: Harm | undefined = 'hangs'
    const network = await start({ remind: { count: 200, ms: 0, step: 1, faultOf: () => fault } })
    vi.advanceTimersByTime(300_000)
    await timeRequest(network)
    fault = undefined
    const names = namesOf('remind', 200)
    await network.idle(61)
    expect(network.events).toEqual(['hello', ...names.slice(2)])
    await network.idle(600)
    expect([network.events.slice(-2), await network.failures()]).toEqual([names.slice(0, 2), {}])
  })

  it.each(['hangs', 'throws'] as const)('gets to all its healthy runs, although every fifth %s', async (fault) => {
    const isBad = (id: number) => id % 5 === 0
    const network = await start({ remind: { count: 75, ms: 600, faultOf: (id) => (isBad(id) ? fault : undefined) } })
    await network.idle(1200)
    expect(network.events).toEqual(namesOf('remind', 75).filter((_, id) => !isBad(id)))
  })

  it.each([
    ['one run that hangs', 'hangs', 200],
    ['many quick errors', 'throws', 2]
  ] as const)('is not paused for %s', async (_, fault, every) => {
    const isBad = (id: number) => id % every === 1
    const network = await start({ remind: { count: 200, ms: 1, faultOf: (id) => (isBad(id) ? fault : undefined) } })
    await timeRequest(network)
    expect(network.events).toEqual([...namesOf('remind', 200).filter((_, id) => !isBad(id)), 'hello'])
  })
})
