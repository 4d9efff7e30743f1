import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { BEHIND_JOBS, CLOCK_KEY, JOB_INDEXES } from '../../src/base/model/jobs.ts'
import { STOP_REASONS } from '../../src/base/model/stop.ts'
import { findProgramFaults } from '../../src/contract/run/program-faults.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { ContractDriver, installLibrarySuite, LIBRARIES } from '../helpers/library-suite.ts'
import { MISSING_LANGUAGES, needsLanguage } from '../helpers/projects.ts'
import { waitUntil } from '../helpers/wait.ts'

const programs = await installLibrarySuite()
const faultsIn = (log: string) => findProgramFaults(log, 'f'.repeat(64))
const schedule = (name: string, at: number | null, every: number | null = null, thenRefuses = false) => [
  'schedule',
  name,
  [at, every, thenRefuses]
]
const skipping = (name: string, at: number | null, every: number | null, skipMissed: unknown = true) => [
  'schedule',
  name,
  [at, every, false, skipMissed]
]

/** The number of a run or function, as protocols/jobs.md defines it. */
const numberOf = (text: string) =>
  Number([...Buffer.from(text)].reduce((sum, byte) => 257n * sum + BigInt(byte), 0n) % 134_217_689n)
const RUN = numberOf('ring/a 1100')
const RING = numberOf('ring')
const stopOf = (user: string, index: number, reason = STOP_REASONS.time) => ({
  user,
  first: index,
  last: index,
  reason
})

/** What the library of release 0.5 has stored at the time 1000. */
const OLD_SCHEDULE = `kv1 1
0
due/000000001060/ring/failed\t0
due/000000001100/ring/each\t0
due/000000001200/ring/once\t0
failed/ring/failed\t60
job/ring/each\t[1100,100,1100]
job/ring/failed\t[900,0,1060]
job/ring/once\t[1200,0,1200]
pace\t[1000,1]
`

async function makeProject(): Promise<string> {
  const dir = await makeTempDir()
  mkdirSync(join(dir, 'state'))
  return dir
}

/** Starts the suite's program at the time 1000. */
function start({ interpreter, program }: (typeof LIBRARIES)[number], dir: string, ...words: string[]) {
  const contract = new ContractDriver(dir, [...interpreter, join(programs, program), ...words], true)
  contract.time = 1000
  /** Runs a ledger, and returns the id and time of each job that has taken effect in it. */
  const runAt = async (time: number, ...requests: unknown[]): Promise<string[]> => {
    contract.time = time
    await contract.run(requests)
    return contract.events.match(/(?<=^rung ").*(?=")/gm) ?? []
  }
  /** Runs a ledger whose only input is this text of the clock, and returns the ids of its jobs. */
  const tick = async (time: number, text: string): Promise<string> => {
    const { user } = contract
    Object.assign(contract, { user: CLOCK_KEY, time })
    await contract.output(Buffer.from(text), false)
    contract.user = user
    return contract.events.match(/(?<=^rung ")\S*/gm)?.join('') ?? ''
  }
  return { contract, runAt, tick }
}

for (const library of LIBRARIES) {
  describe(`jobs in ${library.language} (${library.interpreter.join(' ')})`, needsLanguage(library.language), () => {
    it('run once and in order, unless they were moved, removed or undone', async () => {
      const dir = await makeProject()
      const { contract, runAt } = start(library, dir)
      await runAt(1000)
      expect(existsSync(join(dir, 'state/hp-jobs'))).toBe(false)
      const kept = [schedule('ring/a', 1101), schedule('ring/b/c', 1100), schedule('ring', 5)]
      const others = [
        schedule('ring/moved', 1050),
        schedule('ring/gone', 1050),
        schedule('ring/undone', 1050, null, true)
      ]
      expect(await runAt(1000, ...kept, ...others)).toEqual([])
      const changes = [schedule('ring/moved', 2000), ['unschedule', 'ring/gone'], ['unschedule', 'ring/never']]
      expect(await runAt(1001, ...changes)).toEqual([' 5'])
      expect(await runAt(1099)).toEqual([])
      expect(await runAt(1101)).toEqual(['b/c 1100', 'a 1101'])
      expect([await runAt(2000), await runAt(9000)]).toEqual([['moved 2000'], []])
      expect(await contract.run([['keys', '']])).toEqual([[]])
    })

    it('repeat, make up for a halt, and may replace or remove themselves', async () => {
      const { contract, runAt } = start(library, await makeProject())
      await runAt(1000, schedule('ring/a', null, 100), schedule('ring/b', 30, 200), schedule('ring/last', 1010, 60))
      expect(await runAt(1350)).toEqual(['last 1010', 'b 1030', 'a 1100', 'a 1200', 'b 1230', 'a 1300'])
      expect(await runAt(1350, schedule('ring/again', 0))).toEqual([])
      expect([await runAt(1351), await runAt(1352)]).toEqual([['again 0'], ['again 1']])
      await runAt(1352, ['unschedule', 'ring/again'])
      contract.time = 101_300
      expect(await contract.run([['set', 'late', 1]])).toEqual([`! ${BEHIND_JOBS}`])
      const backlog = [...(contract.events.match(/(?<=^rung ").*(?=")/gm) ?? [])]
      expect(backlog).toHaveLength(1000)
      backlog.push(...(await runAt(101_300)))
      const times = Array.from({ length: 1000 }, (_, index) => `a ${1400 + 100 * index}`)
      expect(backlog.filter((run) => run.startsWith('a '))).toEqual(times)
    })

    // The Go library lacks this option.
    if (library.language !== 'go')
      describe('that skip missed runs', () => {
        it('run once for the last of their times, until they are scheduled without the option', async () => {
          const dir = await makeProject()
          const { runAt } = start(library, dir)
          await runAt(1000, skipping('ring/a', 30, 100), schedule('ring/b', 1250, 100), skipping('ring/last', 1010, 60))
          expect(await runAt(1030)).toEqual(['last 1010', 'a 1030'])
          expect(await runAt(1429)).toEqual(['a 1330', 'b 1250', 'b 1350'])
          expect(await runAt(1430, ['unschedule', 'ring/b'])).toEqual(['a 1430'])
          expect([await runAt(1_000_030), await runAt(1_000_129)]).toEqual([['a 1000030'], []])
          expect(readFileSync(join(dir, 'state/hp-jobs/root'), 'utf8').match(/^(job|skip).*/gm)).toEqual([
            'job/ring/a\t[1000130,100,1000130]',
            'skip-missed/ring/a\ttrue'
          ])
          await runAt(1_000_129, skipping('ring/a', 30, 100, false))
          expect(await runAt(1_000_230)).toEqual(['a 1000130', 'a 1000230'])
        })

        it('skip those that a failure has held up, and obey a stop from an earlier ledger', async () => {
          const { contract, runAt } = start(library, await makeProject())
          await runAt(1000, skipping('ring/a', null, 100))
          contract.facts = { stopped: [stopOf(contract.user, JOB_INDEXES.run + RUN)] }
          expect(await runAt(1250, ['set', 'broken', 'a'])).toEqual([])
          contract.facts = {}
          expect(await runAt(1850, ['set', 'broken', 'none'])).toEqual([])
          expect([await runAt(1909), await runAt(1910), await runAt(2300)]).toEqual([[], ['a 1900'], ['a 2300']])
        })

        it('need an interval, and an option that is true or false', async () => {
          const { contract } = start(library, await makeProject())
          expect(await contract.run([skipping('ring', 2000, null), skipping('ring', null, 60, 'no')])).toEqual([
            '! only a job with an interval can skip missed runs',
            '! the option to skip missed runs must be true or false'
          ])
        })
      })

    it('that fail are undone, reported by every ledger, and tried again a minute later', async () => {
      const dir = await makeProject()
      const { contract, runAt } = start(library, dir)
      await runAt(1000, ['set', 'broken', 'a'], schedule('ring/a', null, 100), schedule('ring/b', 1100))
      expect(await runAt(1100)).toEqual(['b 1100'])
      expect(await runAt(1159, ['set', 'broken', 'none'])).toEqual([])
      await waitUntil('both warnings', () => contract.log.match(/has failed/g)?.length === 2)
      expect(contract.log).toContain('no bell')
      expect(faultsIn(contract.log)).toMatchObject([{ found: expect.stringContaining('job ring/a has failed') }])
      expect(await runAt(1200, schedule('ring/c', 1300))).toEqual(['a 1100', 'a 1200'])
      expect(readFileSync(join(dir, 'state/hp-jobs/root'), 'utf8')).not.toContain('failed')

      const jobless = start(library, dir, 'jobless')
      expect(await jobless.runAt(1300)).toEqual([])
      await waitUntil('the warning', () => faultsIn(jobless.contract.log)[0]?.found.includes('as have others'))
      expect(await start(library, dir).runAt(1360)).toEqual(['a 1300', 'c 1300'])
    })

    it('keep their order if jobs schedule them, but cannot fill a ledger', async () => {
      const { runAt } = start(library, await makeProject())
      await runAt(1000, schedule('ring/self', 1100), schedule('ring/fan', 1150), schedule('ring/z', 1250))
      expect(await runAt(1300)).toEqual(['self 1100', 'fan 1150', 'fann 1150', 'self 1200', 'z 1250', 'self 1300'])
      expect(await runAt(1301)).toEqual(['fannn 1150', 'fannnn 1150'])
    })

    it('are marked one by one, tell the node when the next is due, and hide the clock', async () => {
      const dir = await makeProject()
      const { contract, runAt } = start(library, dir)
      await runAt(1000, schedule('ring/a', 1100), schedule('ring/b', 1150))
      const ticked = new ContractDriver(dir, [...library.interpreter, join(programs, library.program)], false)
      // The marks go to a file, which has the descriptor 4.
      Object.assign(ticked, { user: CLOCK_KEY, time: 1100, facts: { marks: 4, budget: 2000 } })
      contract.signal('SIGKILL')
      expect([await ticked.run([['keys', '']]), ticked.events]).toEqual([[], 'rung "a 1100"\n'])
      const marks = readFileSync(join(dir, 'said'))
      const all = [0, 12, 24, 36].map((at) => [marks.readUInt16BE(at), marks.readUInt32BE(at + 4)])
      expect(all).toEqual([
        [6, JOB_INDEXES.function + RING],
        [1, JOB_INDEXES.run + RUN],
        [3, JOB_INDEXES.run + RUN],
        [5, 50]
      ])
    })

    it.each([
      ['run', STOP_REASONS.time, 'it took longer than its budget'],
      ['run', STOP_REASONS.crash, 'it crashed the program or broke a limit'],
      ['differed', STOP_REASONS.time, 'it is not deterministic']
    ] as const)('that are stopped (%s, %s) fail alone, for ten minutes', async (range, reason, cause) => {
      const { contract, runAt } = start(library, await makeProject())
      await runAt(1000, schedule('ring/a', 1100), schedule('ring/b', 1100))
      contract.facts = { stopped: [stopOf(contract.user, JOB_INDEXES[range] + RUN, reason)] }
      contract.time = 1100
      expect([await contract.run([['keys', '']]), contract.events]).toEqual([[[]], 'rung "b 1100"\n'])
      contract.facts = {}
      await waitUntil('the warning', () => faultsIn(contract.log)[0]?.found.includes(`ten minutes (${cause})`))
      expect([await runAt(1699), await runAt(1700)]).toEqual([[], ['a 1100']])
    })

    it('run without requests, and only up to the limit that the nodes have set', async () => {
      const { contract, runAt } = start(library, await makeProject())
      await runAt(1000, schedule('ring/a', 1100), schedule('ring/b', 1100))
      contract.facts = { stopped: [4, 1].map((limit) => stopOf(contract.user, JOB_INDEXES.limit + limit)) }
      contract.time = 1100
      for (const id of 'ab')
        expect([await contract.run([['keys', '']]), contract.events]).toEqual([
          [`! ${BEHIND_JOBS}`],
          `rung "${id} 1100"\n`
        ])
      expect(await contract.run([['keys', '']])).toEqual([[]])
    })

    it('fill a ledger by the lowest estimate of its ticks', async () => {
      const { runAt, tick } = start(library, await makeProject(), 'hookless')
      await runAt(1000, ...[...'abcdefghijklmnopqrstuv'].map((id) => schedule(`ring/${id}`, 1100)))
      expect(await tick(1100, '\npace\n')).toBe('abcd')
      expect(await tick(1100, `\npace 7:1:0 ${RING}:99999:0\n`)).toBe('e')
      expect(await tick(1100, `pace ${RING}:9999:0\n\npace ${RING}:2000:0\n`)).toBe('fghij')
      expect(await tick(1100, `pace ${RING}:-1:x ${RING}:٣:0 ${RING}:1234567:0`)).toBe('klmn')
      // This is the tick of release 0.6.
      expect(await tick(1100, '\n')).toBe('opqrstuv')
    })

    it.each([
      ['up to 12, whose budgets fit', 12, ['hookless']],
      ['all, if onLedger would run between them', 26, []],
      ['all, if the program has lifted their limit', 26, ['unlimited']]
    ])('share a ledger whatever the estimates say: %s', async (_, count, words) => {
      const { runAt, tick } = start(library, await makeProject(), ...words)
      const ids = 'abcdefghijklmnopqrstuvwxyz'.slice(0, count)
      const plans = [...ids].map((id) => schedule(`ring/${id}`, 1100))
      for (const text of ['\npace\n', `\npace ${RING}:9999:0\n`]) {
        await runAt(1100, ...plans)
        expect(await tick(1100, text)).toBe(ids)
      }
    })

    it('go by the estimates from a ledger that leaves some, until none is left', async () => {
      const { contract, runAt, tick } = start(library, await makeProject())
      const plans = [...'abcdefghij'].map((id) => schedule(`ring/${id}`, 1100))
      await runAt(1100, ...plans)
      contract.facts = { stopped: [stopOf(CLOCK_KEY, JOB_INDEXES.limit + 1)] }
      const parts = [await tick(1100, '\npace\n')]
      contract.facts = {}
      while (parts.length < 4) parts.push(await tick(1100, '\npace\n'))
      await runAt(1100, ...plans)
      expect([...parts, await tick(1100, '\npace\n')]).toEqual(['a', 'bcde', 'fghi', 'j', 'abcdefghij'])
    })

    it('go by the estimates while the nodes look for a bad one among missed runs', async () => {
      const { contract, runAt, tick } = start(library, await makeProject())
      await runAt(1000, schedule('ring/a', 1100, 60))
      contract.facts = { stopped: [stopOf(CLOCK_KEY, JOB_INDEXES.limit + 16)] }
      expect(await tick(9000, '\npace\n')).toBe('aaaa')
    })

    it('go by the estimates from one that was stopped before', async () => {
      const { contract, runAt, tick } = start(library, await makeProject())
      await runAt(1000, schedule('ring/a', 1100))
      contract.facts = { stopped: [stopOf(CLOCK_KEY, JOB_INDEXES.run + RUN)] }
      expect(await tick(1100, '\npace\n')).toBe('')
      contract.facts = {}
      await runAt(1100, ...[...'bcdef'].map((id) => schedule(`ring/${id}`, 1700)))
      expect(await tick(1700, '\npace\n')).toBe('abcd')
    })

    it('share a ledger again after a paused backlog was unscheduled', async () => {
      const { runAt, tick } = start(library, await makeProject())
      const plans = [...'abcdef'].map((id) => schedule(`ring/${id}`, 1100))
      await runAt(1000, ['set', 'broken', 'a'], ...plans)
      expect(await tick(1100, `pace ${RING}:1:2000`)).toBe('')
      await runAt(1101, ['set', 'broken', 'none'], ...plans.map(([, name]) => ['unschedule', name]))
      await runAt(1200, ...plans)
      expect(await tick(1200, '\npace\n')).toBe('abcdef')
    })

    it('go on after an error if any tick has measured one', async () => {
      const { runAt, tick } = start(library, await makeProject())
      const plans = [...'abc'].map((id) => schedule(`ring/${id}`, 1100))
      const [unmeasured, measured] = ['pace\n', `pace ${RING}:1:999999\n`]
      await runAt(1000, ['set', 'broken', 'b'], ...plans)
      expect(await tick(1100, unmeasured + measured + unmeasured)).toBe('ac')
      await runAt(1100, ...plans)
      expect(await tick(1100, unmeasured + unmeasured)).toBe('a')
    })

    it('pause their function for a minute after two stops, or errors that have taken a budget', async () => {
      const dir = await makeProject()
      const { contract, runAt, tick } = start(library, dir)
      const notes = () => readFileSync(join(dir, 'state/hp-jobs/root'), 'utf8').match(/^(faults|paused|skipped).*/gm)
      const plans = [...'abcde'].map((id) => schedule(`ring/${id}`, 1100))
      await runAt(1000, ['set', 'broken', 'd'], ...plans, schedule('ring', 1101), schedule('ring/f', 1101))
      const stopped = [...'ab'].map((id) => stopOf(contract.user, JOB_INDEXES.run + numberOf(`ring/${id} 1100`)))
      Object.assign(contract, { facts: { stopped }, time: 1105 })
      expect([await contract.run([['keys', 'x']]), contract.events]).toEqual([[[]], ''])
      contract.facts = {}
      expect(await runAt(1164)).toEqual([])
      expect(notes()).toEqual(['faults/ring\t[1165,1,0]', 'paused/ring\t1165', 'skipped\t[1165,1101]'])
      expect(await tick(1300, `pace ${RING}:1:2000`)).toBe('c')
      expect(await runAt(1359, ['set', 'broken', 'none'])).toEqual([])
      expect(await runAt(1360)).toEqual(['e 1100', ' 1101', 'f 1101', 'd 1100'])
      expect(notes()).toEqual(['faults/ring\t[1360,0,0]', 'paused/ring\t1360'])
    })

    it('that release 0.5 has stored go on', async () => {
      const dir = await makeProject()
      mkdirSync(join(dir, 'state/hp-jobs'))
      writeFileSync(join(dir, 'state/hp-jobs/root'), OLD_SCHEDULE)
      const { contract, runAt } = start(library, dir)
      expect(await runAt(1059)).toEqual([])
      await waitUntil('the warning', () => faultsIn(contract.log)[0]?.found.includes('ring/failed has failed'))
      expect(await runAt(1200)).toEqual(['failed 900', 'each 1100', 'each 1200', 'once 1200'])
    })

    it('are refused with a bad name, time or interval, and in a read', async () => {
      const { contract } = start(library, await makeProject())
      const cases: [unknown, string][] = [
        [schedule('ring/a b', 1), "a job's name must be"],
        [schedule(`ring/${'x'.repeat(196)}`, 1), "a job's name must be"],
        [schedule('constructor', 1), 'no function for the job constructor'],
        [schedule('ring', null), 'a job needs an interval, or a time'],
        [schedule('ring', 1_800_000_000_000), 'in whole seconds since 1970'],
        [schedule('ring', -1), 'in whole seconds since 1970'],
        [schedule('ring', 1, 59), 'at least 60'],
        [schedule('ring', 1, 60.5), 'whole seconds']
      ]
      expect(await contract.run(cases.map(([request]) => request))).toEqual(
        cases.map(([, words]) => expect.stringContaining(words))
      )
      contract.time = 2_000_000_000
      const answers = await contract.run([
        schedule('ring', 3600),
        schedule('ring/now', 0),
        schedule('ring/a', 3600, 86_400)
      ])
      expect(answers.map((answer) => /no delay/.test(`${answer}`))).toEqual([true, false, false])
      expect(await contract.run([schedule('ring', 0)], true)).toEqual(['! a read cannot change the state'])
    })
  })
}

it('all libraries write the same schedule, also one of several files', async () => {
  const schedules = new Set<string>()
  for (const library of LIBRARIES.filter(({ language }) => !MISSING_LANGUAGES.has(language))) {
    const dir = await makeProject()
    const { runAt } = start(library, dir)
    const idOf = (index: number) => `${index}`.padEnd(150, 'x')
    await runAt(1000, ...Array.from({ length: 600 }, (_, index) => schedule(`ring/${idOf(index)}`, 2000 + index)))
    expect(await runAt(2299)).toEqual(Array.from({ length: 300 }, (_, index) => `${idOf(index)} ${2000 + index}`))
    const folder = join(dir, 'state/hp-jobs')
    const names = readdirSync(folder).sort()
    expect(names.length).toBeGreaterThan(1)
    schedules.add(names.map((name) => name + readFileSync(join(folder, name), 'latin1')).join())
  }
  expect(schedules.size).toBe(1)
})
