import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { importBundled, ROOT } from '../bundle.ts'
import { FORGETTING, LYING, RIVALS } from './batch-mutants.ts'
import type { WholeMutant } from './mutant-profiles.ts'

const { loadProgram, simulateWhole, WHOLE_MUTANTS, WHOLE_SEEDS_MAX } =
  await importBundled<typeof import('./index.ts')>('test/sim/whole/index.ts')

const program = await loadProgram()

describe('whole nodes on simulated machines', () => {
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
    const args = ['scripts/sim.ts', '--whole', '--seed', '3', '--count', '1', '--trace']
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
})
