import { seedsToTry } from '../killers.ts'
import { Random } from '../random.ts'
import { BATCH_MUTANTS } from './batch-mutants.ts'
import { NO_BATCHES } from './batch-profile.ts'
import { DISK_MUTANTS } from './disk-mutants.ts'
import { LOAD_MUTANTS } from './load-mutants.ts'
import type { WholeMutant } from './mutant-profiles.ts'
import { OUTPUT_MUTANTS } from './output-mutants.ts'
import { PEER_MUTANTS } from './peer-mutants.ts'
import { drawWholeProfile } from './profile.ts'
import { loadProgram } from './program.ts'
import { RESIDENT_MUTANTS } from './resident-mutants.ts'
import { RETRY_MUTANTS } from './retry-mutants.ts'
import { ROLLOUT_MUTANTS } from './rollout-mutants.ts'
import { NO_ROLLOUT } from './rollout-profile.ts'
import { simulateWhole, type WholeOutcome } from './whole-world.ts'

export type { WholeMutant } from './mutant-profiles.ts'

/** Dropped outputs, resident contracts, batches, updates and deploys would hide many of the other faults, so only a mutant that asks for them gets them. */
export const WHOLE_MUTANTS: WholeMutant[] = [
  ...DISK_MUTANTS,
  ...PEER_MUTANTS,
  ...OUTPUT_MUTANTS,
  ...ROLLOUT_MUTANTS,
  ...RESIDENT_MUTANTS,
  ...BATCH_MUTANTS,
  ...RETRY_MUTANTS,
  ...LOAD_MUTANTS
].map((mutant) => ({
  ...mutant,
  override: { ownOutputsRate: 0, isResident: false, ...NO_ROLLOUT, ...NO_BATCHES, ...mutant.override }
}))

/** Seeds that are tried for one mutant. */
export const WHOLE_SEEDS_MAX = 60

/** Runs seeds until one finds the mutant's fault. @returns null when none of `seeds` did */
export async function huntWhole(mutant: WholeMutant, seeds: number): Promise<WholeOutcome | null> {
  const program = await loadProgram(mutant.replacements)
  const { name, needs, override = {}, expected, firstSeed = 1 } = mutant
  const suits = (seed: number): boolean => needs?.(drawWholeProfile(new Random(seed))) !== false
  for (const seed of seedsToTry(name, firstSeed, seeds, suits)) {
    const outcome = await simulateWhole(program, seed, { override })
    if (outcome.violation !== null && expected.includes(outcome.violation.kind)) return outcome
  }
  return null
}
