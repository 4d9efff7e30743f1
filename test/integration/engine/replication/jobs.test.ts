import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type Job, type Ledger, limits } from '../../../../src/sdk/node/api.ts'
import { IS_LONG } from '../../../helpers/long.ts'
import { type Harm, JobNetwork, START } from '../../../unit/engine/replication/jobs/job-network.ts'

const HARMS: Harm[] = ['hangs', 'crashes', 'differs']
const FAILURES = {
  throws: 'it ended with an error',
  hangs: 'it took longer than its budget',
  crashes: 'it crashed the program or broke a limit',
  differs: 'it is not deterministic'
}
const PAUSED = 'it waits, because other runs of its function have failed'
const usualLimit = limits.jobs

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout'] })
  vi.spyOn(console, 'error').mockImplementation(() => {})
})
afterEach(() => {
  limits.jobs = usualLimit
  vi.useRealTimers()
  vi.restoreAllMocks()
})

/**
 * A request is `<verb> <name> <seconds>`, and its event begins with the ledger's time. The first part of a job's name says
 * what it does. `each` has an interval, and `self` schedules its own next run, both of the length in the name's last part.
 */
function start(onLedger?: (ledger: Ledger, harm: (harm: Harm) => void) => void): JobNetwork {
  const stepOf = (name: string): number => Number(name.split('/').at(-1))
  return new JobNetwork((harm) => {
    const note = (kind: string) => (job: Job, ledger: Ledger) => ledger.emit('log', `${kind}/${job.id} ${job.time}`)
    const harmful = HARMS.map((kind) => [kind, (job: Job, ledger: Ledger) => [note(kind)(job, ledger), harm(kind)]])
    return {
      handle({ text }, ledger) {
        const [verb, name = '', seconds] = text.split(' ')
        const at = ledger.time + Number(seconds)
        if (verb === 'plan') ledger.schedule(name, name.startsWith('each') ? { at, every: stepOf(name) } : { at })
        if (verb === 'drop') ledger.unschedule(name)
        if (verb === 'harm') harm(name as Harm)
        ledger.emit('log', `${ledger.time} ${text}`)
      },
      jobs: {
        ...Object.fromEntries(harmful),
        once: note('once'),
        each: note('each'),
        self(job, ledger) {
          note('self')(job, ledger)
          ledger.schedule(`self/${job.id}`, { at: job.time + stepOf(job.id) })
        },
        throws(job, ledger) {
          note('throws')(job, ledger)
          throw new Error('no bell')
        },
        chain: (job, ledger) => ledger.schedule(`chain/${Number(job.id) + 1}`, { at: 0 })
      },
      ...(onLedger && { onLedger: (ledger: Ledger) => onLedger(ledger, harm) })
    }
  })
}

/** What a plain sorted queue does with the same requests at the same times. It knows neither ledgers nor failures. */
function runQueue(requests: string[]): { log: string[]; bad: Map<string, number> } {
  const log: string[] = []
  const queue = new Map<string, number>()
  const bad = new Map<string, number>()
  for (const request of requests) {
    const [now, verb, name = '', seconds] = request.split(' ')
    for (;;) {
      const [[next, time] = ['', Infinity]] = [...queue].sort(([a, x], [b, y]) => x - y || (a < b ? -1 : 1))
      if (time > Number(now)) break
      log.push(`${next} ${time}`)
      if (next.startsWith('once')) queue.delete(next)
      else queue.set(next, time + Number(next.split('/').at(-1)))
    }
    log.push(request)
    const target = /^(once|each|self)/.test(name) ? queue : bad
    if (verb === 'plan') target.set(name, Number(now) + Number(seconds))
    if (verb === 'drop') target.delete(name)
  }
  return { log, bad }
}

async function ask(network: JobNetwork, ...texts: string[]): Promise<void> {
  for (const text of texts) network.send(text)
  await network.settle()
}

const plans = (kind: string, count: number, seconds: number): string[] =>
  Array.from({ length: count }, (_, index) => `plan ${kind}/${index} ${seconds}`)
const runsIn = ({ events }: JobNetwork): string[] => events.filter((event) => !/^\d/.test(event))

describe('jobs and requests', () => {
  const name = fc
    .tuple(fc.constantFrom('once', 'each', 'self', 'once', 'each', 'self', ...Object.keys(FAILURES)), fc.nat(1))
    .map(([kind, number]) => `${kind}/${number}/${number === 0 ? 60 : 150}`)
  const request = fc.oneof(
    { weight: 5, arbitrary: fc.tuple(name, fc.integer({ min: 1, max: 200 })).map((both) => `plan ${both.join(' ')}`) },
    name.map((each) => `drop ${each}`),
    fc.constant('look')
  )
  const step = fc.record({
    requests: fc.array(request, { maxLength: 4 }),
    pause: fc.oneof(fc.record({ idle: fc.nat(120) }), fc.record({ halt: fc.nat(1500) })),
    holdsInputs: fc.boolean()
  })

  it('take effect as in a plain sorted queue, whatever halts and fails', { timeout: 3_600_000 }, async () => {
    limits.jobs = 20
    const seen = { runs: 0, refusals: 0, failures: 0 }
    const property = fc.property(fc.array(step, { minLength: 3, maxLength: 6 }), async (steps) => {
      const network = start()
      const sent = [...steps.flatMap(({ requests }) => requests), 'end']
      for (const { requests, pause, holdsInputs } of steps) {
        network.holdsInputs = holdsInputs
        const before = network.refused.length
        await ask(network, ...requests)
        if (holdsInputs) expect(network.refused.slice(before)).toEqual([])
        if ('halt' in pause) network.halt(pause.halt)
        else await network.idle(pause.idle)
      }
      await ask(network, 'end')
      network.stop()
      const requests = network.events.filter((event) => /^\d/.test(event))
      const { log, bad } = runQueue(requests)
      expect(network.failed).toEqual([])
      expect(requests.map((event) => event.replace(/^\d+ /, '')).sort()).toEqual(sent.sort())
      expect(network.events.slice(0, log.length)).toEqual(log)
      const due = [...bad].filter(([, time]) => time <= Number.parseInt(requests.at(-1) as string, 10))
      const failures = await network.failures()
      for (const [each] of due) expect([FAILURES[each.split('/')[0] as Harm], PAUSED]).toContain(failures[each])
      expect(Object.keys(failures).filter((each) => !bad.has(each))).toEqual([])
      seen.runs += runsIn(network).length
      seen.refusals += network.refused.length
      seen.failures += due.length
    })
    await fc.assert(property, IS_LONG ? { numRuns: 2000 } : { numRuns: 12, seed: 1 })
    expect(Math.min(...Object.values(seen))).toBeGreaterThan(0)
  })

  it('find the one job of many that is not deterministic, while requests wait', async () => {
    const network = start()
    await ask(network, ...plans('once', 150, 10), 'plan differs/0 11', ...plans('once/late', 150, 12))
    network.halt(60)
    await ask(network, 'look')
    expect([runsIn(network).length, network.events.at(-1)]).toEqual([300, expect.stringMatching(/look$/)])
    expect([network.failed, network.refused]).toEqual([[], []])
    expect(await network.failures()).toEqual({ 'differs/0': FAILURES.differs })
  })

  it.each(HARMS)('blame no job for a request that %s beside it', async (harm) => {
    const network = start()
    await ask(network, 'plan once/0 10')
    network.halt(60)
    network.holdsInputs = false
    await ask(network, 'look', `harm ${harm}`, 'look')
    expect([runsIn(network), await network.failures()]).toEqual([[`once/0 ${START + 10}`], {}])
    expect(network.events.filter((event) => event.endsWith('look'))).toHaveLength(2)
  })

  it('try at most one job a minute again that has hung', async () => {
    const network = start()
    await ask(network, ...plans('hangs', 5, 1))
    await network.idle(595)
    expect(Object.keys(await network.failures())).toHaveLength(5)
    vi.mocked(console.error).mockClear()
    await network.idle(55)
    expect(vi.mocked(console.error).mock.calls.filter(([line]) => /is undone/.test(line))).toHaveLength(1)
  })
})

describe('an idle network', () => {
  it('closes a ledger at the time of a job, and none before or after', async () => {
    const network = start()
    await ask(network, 'plan once/0 100')
    const { ledgers } = network
    await network.idle(98)
    expect([network.ledgers, runsIn(network)]).toEqual([ledgers, []])
    await network.idle(2.5)
    expect([Date.now() < (START + 101) * 1000, runsIn(network)]).toEqual([true, [`once/0 ${START + 100}`]])
    await network.idle(3600)
    expect(network.ledgers).toBe(ledgers + 2)
  })

  it('is not made to spin by jobs or an onLedger that always schedule more, and serves requests', async () => {
    const network = start((ledger) => ledger.schedule('once/0', { at: 0 }))
    await ask(network, 'plan chain/0 1')
    await network.idle(30)
    await ask(network, 'look')
    expect([network.ledgers <= 2 * 30 + 10, network.refused]).toEqual([true, []])
  })

  it('tries ever more rarely while no execution is kept', async () => {
    let isBroken = false
    const network = start((_, harm) => isBroken && harm('differs'))
    await ask(network, 'plan once/0 1')
    isBroken = true
    await network.idle(600)
    expect(network.ledgers).toBeLessThan(100)
    isBroken = false
    await network.idle(61)
    expect([runsIn(network), await network.failures()]).toEqual([[`once/0 ${START + 1}`], {}])
  })
})
