/** One process of a SimPool. */
import { CORE, shrink, simulate } from '../../test/sim/index.ts'
import type { Profile } from '../../test/sim/profile.ts'
import { judgeMutant, MUTANT_NAMES } from '../../test/sim/verdicts.ts'
import { loadProgram, shrinkWhole, simulateWhole } from '../../test/sim/whole/index.ts'
import type { WholeProfile } from '../../test/sim/whole/profile.ts'
import type { WholeOptions } from '../../test/sim/whole/whole-world.ts'
import type { RunOptions } from '../../test/sim/world.ts'

const TASKS = {
  runCore: (seed: number, options: RunOptions) => simulate(CORE, seed, options),
  shrinkCore: (seed: number, override: Partial<Profile>) => shrink(CORE, seed, override, console.log),
  runWhole: async (seed: number, options: WholeOptions) => simulateWhole(await loadProgram(), seed, options),
  shrinkWhole: async (seed: number, override: Partial<WholeProfile>) =>
    shrinkWhole(await loadProgram(), seed, override, console.log),
  sourcesHash: async () => (await loadProgram()).sourcesHash,
  mutantNames: () => MUTANT_NAMES,
  judgeMutant
}

export type Tasks = typeof TASKS

export interface Answer {
  result: unknown
  /** Since the start of the process. */
  cpuSeconds: number
}

process.on('message', async ({ task, args }: { task: keyof Tasks; args: unknown[] }) => {
  try {
    const result: unknown = await Reflect.apply(TASKS[task], undefined, args)
    const { user, system } = process.cpuUsage()
    process.send?.({ result, cpuSeconds: (user + system) / 1e6 } satisfies Answer)
  } catch (error) {
    console.error(`${task} ${JSON.stringify(args)} failed:`, error)
    process.exit(1)
  }
})
process.on('disconnect', () => process.exit())
