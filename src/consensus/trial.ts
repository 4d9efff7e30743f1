/**
 * A deployed program is on trial for one ledger, which takes no inputs. The agreed result of that ledger keeps the
 * program, or brings back the one before it. protocols/deploy.md has the argument.
 */
import type { AgreedResult, ConsensusConfig } from '../base/model/index.ts'
import { WIRE, wireOf } from '../base/model/wire.ts'
import { ORIGINAL_PROGRAM } from './approvals.ts'

/** True if the ledger that puts this config in force is the trial of its program. */
export function isOnTrial(config: Pick<ConsensusConfig, 'fallback'> | null): boolean {
  return config?.fallback !== undefined
}

/**
 * Begins a trial if `next` has another program, or ends the one under way. The ledger that ends a trial takes no new
 * program, since its proposals may still carry the approvals of the program that has failed.
 *
 * @param next the config that a ledger would otherwise put in force, or null if it would keep `inForce`
 * @param status of the result on which that ledger agrees
 */
export function applyTrial(
  inForce: ConsensusConfig,
  next: ConsensusConfig | null,
  status: AgreedResult['status']
): ConsensusConfig | null {
  if (isOnTrial(inForce)) {
    const { program: _approved, fallback: _ended, ...rest } = next ?? inForce
    const hasFailed = status === 'failed' || status === 'void'
    const program = hasFailed ? inForce.fallback : inForce.program
    return program === undefined || program === ORIGINAL_PROGRAM ? rest : { ...rest, program }
  }
  if (next === null || next.program === inForce.program || wireOf(inForce) < WIRE.trials) return next
  return { ...next, fallback: inForce.program ?? ORIGINAL_PROGRAM }
}
