// Slow: starts programs in three languages.
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { findProgramFaults } from '../../src/contract/run/program-faults.js'
import { makeTempDir } from '../helpers/cluster.js'
import { ContractDriver, installLibrarySuite, LIBRARIES } from '../helpers/library-suite.js'
import { MISSING_LANGUAGES, needsLanguage } from '../helpers/projects.js'
import { waitUntil } from '../helpers/wait.js'

const programs = await installLibrarySuite()
const faultsIn = (log: string) => findProgramFaults(log, 'f'.repeat(64))
const schedule = (name: string, at: number | null, every: number | null = null, thenRefuses = false) => [
  'schedule',
  name,
  [at, every, thenRefuses]
]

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
  return { contract, runAt }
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
      const { runAt } = start(library, await makeProject())
      await runAt(1000, schedule('ring/a', null, 100), schedule('ring/b', 30, 200), schedule('ring/last', 1010, 60))
      expect(await runAt(1350)).toEqual(['last 1010', 'b 1030', 'a 1100', 'a 1200', 'b 1230', 'a 1300'])
      expect(await runAt(1350, schedule('ring/again', 0))).toEqual([])
      expect([await runAt(1351), await runAt(1352)]).toEqual([['again 0'], ['again 1']])
      const backlog = [...(await runAt(101_300, ['unschedule', 'ring/again']))]
      expect(backlog).toHaveLength(1000)
      backlog.push(...(await runAt(101_300)))
      const times = Array.from({ length: 1000 }, (_, index) => `a ${1400 + 100 * index}`)
      expect(backlog.filter((run) => run.startsWith('a '))).toEqual(times)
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

    it('are marked together as a message of the sender, with a quarter of the budget', async () => {
      const { contract, runAt } = start(library, await makeProject())
      await runAt(1000, schedule('ring/a', 1100), schedule('ring/b', 1200), schedule('ring/c', 1200))
      // The marks go to the log, which has the descriptor 2.
      contract.facts = { marks: 2, budget: 4 * 0x7000 }
      await runAt(1100)
      await runAt(1200, ['keys', ''])
      const marks = ['000100004000000100007000', '000100000000000000000000', '000300000000000000000000'].join('')
      await waitUntil('the marks', () => contract.log.length >= marks.length / 2)
      expect(Buffer.from(contract.log).toString('hex').slice(0, marks.length)).toBe(marks)
    })

    it('that were stopped give way to the requests, and are spread until one is stopped alone', async () => {
      const { contract, runAt } = start(library, await makeProject())
      const stopAt = async (time: number, number: number): Promise<void> => {
        const index = 2 ** 30 + number
        contract.facts = { stopped: [{ user: contract.user, first: index, last: index, reason: 'stopped' }] }
        contract.time = time
        expect([await contract.run([['keys', '']]), contract.events]).toEqual([[[]], ''])
        contract.facts = {}
      }
      await runAt(1000, ...[...'abcdefg'].map((id) => schedule(`ring/${id}`, 1100)), schedule('ring/h', 1200, 60))
      await stopAt(1100, 0)
      await stopAt(1100, 0)
      expect([await runAt(1100), await runAt(1100)]).toEqual([['a 1100'], ['b 1100', 'c 1100']])
      await stopAt(1100, 3)
      await stopAt(1100, 4)
      expect([await runAt(1100), await runAt(1100)]).toEqual([['e 1100'], ['f 1100', 'g 1100']])
      await waitUntil('the warning', () => faultsIn(contract.log)[0]?.found.match(/ring\/d .* ten minutes/) != null)
      // Several missed runs are not one job, but a single due run is.
      await stopAt(1260, 7)
      expect([await runAt(1260), await runAt(1260)]).toEqual([['h 1200'], ['h 1260']])
      await stopAt(1320, 10)
      expect([await runAt(1699), await runAt(1700)]).toEqual([[], ['d 1100']])
    })

    it('that fail ledgers without requests are run alone, and only then blamed', async () => {
      const { contract, runAt } = start(library, await makeProject())
      const afterFailure = async (): Promise<void> => {
        contract.facts = { idleFailed: 1 }
        expect(await runAt(1100)).toEqual([])
        contract.facts = {}
      }
      await runAt(1000, schedule('ring/alone', 1100))
      await afterFailure()
      expect(await runAt(1100, ...[...'abc'].map((id) => schedule(`ring/${id}`, 1100)))).toEqual(['alone 1100'])
      await afterFailure()
      await afterFailure()
      expect([await runAt(1100), await runAt(1100)]).toEqual([['b 1100'], ['c 1100']])
      expect([await runAt(1699), await runAt(1700)]).toEqual([[], ['a 1100']])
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
      expect(await contract.run([schedule('ring', 1)], true)).toEqual(['! a read cannot change the state'])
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
