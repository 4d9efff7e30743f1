import { describe, expect, test } from 'vitest'
import { WIRE } from '../../../src/base/model/wire.ts'
import { importBundled } from '../../sim/bundle.ts'
import type { WholeMark } from '../../sim/whole/marks.ts'
import { QUIET } from '../../sim/whole/mutant-profiles.ts'

const { loadProgram, simulateWhole, WHOLE_SEEDS_MAX } =
  await importBundled<typeof import('../../sim/whole/index.ts')>('test/sim/whole/index.ts')

const PIECES = 4
const PIECE_SEEDS = 8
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

  describe('a backfill under power cuts', () => {
    const SHORT_RUNS = { file: 'storage/ledger/runs.ts', from: 'RUN = { ledgers: 256,', to: 'RUN = { ledgers: 4,' }
    const override = {
      ...{ ...QUIET, history: 1, raisesHistory: true, inputEveryMs: 500, downMs: 100, powerShare: 1 },
      ...{ firstWire: WIRE.newest, deployEveryMs: 0, faultMs: 120_000, faultLedgers: 400 }
    }

    test.each([1, 2])('loses no run, and is completed, seed %i', { timeout: 600_000 }, async (seed) => {
      const { violation, marks: reached } = await simulateWhole(await loadProgram([SHORT_RUNS]), seed, { override })
      expect(violation).toBeNull()
      expect(reached).toContain('power cut during a backfill')
    })

    test('is found out if it does not sync', { timeout: 600_000 }, async () => {
      const from = 'value: encodeSeq(first) }], { sync: true })'
      const unsynced = { file: 'storage/ledger/store.ts', from, to: from.replace('true', 'false') }
      const { violation } = await simulateWhole(await loadProgram([SHORT_RUNS, unsynced]), 1, { override })
      expect(violation).toMatchObject({ kind: 'not-durable', message: expect.stringContaining('has lost ledgers') })
    })
  })
})
