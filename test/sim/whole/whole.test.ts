import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { importBundled, ROOT } from '../bundle.js'
import { FORGETTING, LYING, RIVALS } from './batch-mutants.js'
import type { WholeMark } from './marks.js'
import { QUIET, type WholeMutant } from './mutant-profiles.js'

const { huntWhole, loadProgram, simulateWhole, WHOLE_MUTANTS, WHOLE_SEEDS_MAX } =
  await importBundled<typeof import('./index.js')>('test/sim/whole/index.ts')

const PIECES = 4
const PIECE_SEEDS = 6
/** Reached by the seeds below; the rarer ones by longer runs. */
const MARKS: WholeMark[] = [
  'ledgers fetched',
  'proposals fetched',
  'killed',
  'power cut',
  'crash with calls to the disk under way',
  'stopped in order',
  'disk full',
  'failed result',
  'state agreed without outputs',
  'state restored at start',
  'input forwarded by an observer',
  'signed input accepted',
  'batch sent again after it ran',
  'batch answered with receipts',
  'config changed by the contract',
  'closed unanimously',
  'resident contract continued',
  'program fetched',
  'program switched',
  'message for an older release',
  'node updated',
  'wire version risen',
  'output delivered',
  'output before its ledger',
  'healed with a quorum alone'
]

const program = await loadProgram()
const marks = new Set<WholeMark>()

describe('whole nodes on simulated machines', () => {
  test.each(Array.from({ length: PIECES }, (_, piece) => 1 + piece * PIECE_SEEDS))(
    `${PIECE_SEEDS} seeds from %i keep every invariant and heal`,
    { timeout: 600_000 },
    async (first) => {
      for (let seed = first; seed < first + PIECE_SEEDS; seed++) {
        const { violation, ledgers, healingMs, marks: reached } = await simulateWhole(program, seed)
        expect(violation, `seed ${seed}; replay: npm run sim -- --whole --seed ${seed} --count 1 --trace`).toBeNull()
        expect(ledgers).toBeGreaterThanOrEqual(4)
        expect(healingMs).not.toBeNull()
        for (const mark of reached) marks.add(mark)
      }
    }
  )

  test('what is worth reaching is reached', () => {
    expect(MARKS.filter((mark) => !marks.has(mark))).toEqual([])
  })

  test('one seed gives one trace, in another process too; another seed another', { timeout: 600_000 }, async () => {
    const seeds = [3, 4]
    const run = async (): Promise<string[]> => {
      const hashes: string[] = []
      for (const seed of seeds) hashes.push((await simulateWhole(program, seed)).traceHash)
      return hashes
    }
    const hashes = await run()
    expect(await run()).toEqual(hashes)
    expect(new Set(hashes).size).toBe(seeds.length)
    const args = ['--import', 'tsx', 'scripts/sim.ts', '--whole', '--seed', '3', '--count', '1', '--trace']
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT, maxBuffer: 64 * 1024 * 1024 })
    expect(stdout).toContain(`trace ${hashes[0]}`)
  })

  test('outputs of what is agreed survive when all nodes lose power at once', { timeout: 600_000 }, async () => {
    const mutant = WHOLE_MUTANTS.find(({ name }) => name.startsWith('result proposed before its record')) as WholeMutant
    for (const seed of [1, 2, 3]) {
      const override = { ...mutant.override, faultMs: 3000 }
      const { violation } = await simulateWhole(program, seed, { override })
      expect(violation, `seed ${seed} with ${JSON.stringify(override)}`).toBeNull()
    }
  })

  test('a validator begins anew once a ledger that its start found damaged is mended', {
    timeout: 600_000
  }, async () => {
    const faults = { crashEveryMs: 2500, allShare: 0, powerShare: 0, downMs: 10, damageRate: 1, faultMs: 5000 }
    const override = { ...QUIET, n: 3, quorum: 3, roundtimeMs: 200, inputEveryMs: 200, ...faults }
    // Few seeds get there, and any change of the node's timing changes which. The search begins at one that did.
    for (let seed = 40; seed <= 40 + 2 * WHOLE_SEEDS_MAX; seed++) {
      const { violation, marks: reached } = await simulateWhole(program, seed, { override })
      expect(violation).toBeNull()
      if (reached.has('began anew with a mended ledger')) return
    }
    expect.fail('no seed restarts a validator for a repaired ledger')
  })

  test.each([
    ['loses the records of taken batches', FORGETTING, 'taken batches fetched'],
    ['repeats and falsifies batches', LYING, 'batch falsified by a liar'],
    ['repeats sole batches that have rivals', RIVALS, 'batch repeated by a liar']
  ] as const)('each batch runs once although a validator %s', { timeout: 600_000 }, async (_, override, mark) => {
    for (let seed = 1; seed <= WHOLE_SEEDS_MAX; seed++) {
      const { violation, marks: reached } = await simulateWhole(program, seed, { override })
      expect(violation).toBeNull()
      if (reached.has(mark)) return
    }
    expect.fail(`no seed reaches "${mark}"`)
  })

  // The others take longer: npm run sim mutants.
  test('a driver that goes on before a closed ledger is on disk is found', { timeout: 600_000 }, async () => {
    const mutant = WHOLE_MUTANTS.find(({ name }) => name.startsWith('driver goes on')) as WholeMutant
    const found = await huntWhole(mutant, WHOLE_SEEDS_MAX)
    expect(found?.violation?.kind).toBe('not-durable')
    expect((await simulateWhole(program, found!.seed, { override: mutant.override ?? {} })).violation).toBeNull()
  })
})
