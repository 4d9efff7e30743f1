/**
 * The reasons why this node cannot vote, such as a lost journal or a missing state. Peers receive them in every hello
 * and status, so that their operators see why a validator abstains, and do not add an observer that could not vote.
 * Their `FlowControl` also throttles for a validator that reports a backlog. No rule of consensus reads them.
 */

import type { History } from '../../base/model/history.ts'
import type { Network, NonVotingReason } from '../../network/index.ts'
import type { EngineStatus } from '../api/status.ts'

const POLL_MS = 1000
/** `join` of release 0.12 wrote this into every observer's hp.cfg, so it is no operator's choice for a validator. */
const OBSERVER_HISTORY = 5000

type Facts = Pick<
  EngineStatus,
  'abstentionCauses' | 'awaitedObservers' | 'diverged' | 'lag' | 'isValidator' | 'isInAgreement' | 'failureStreak'
> & { stateRepair: Pick<EngineStatus['stateRepair'], 'copy' | 'copyFailure' | 'isDisturbed'> }

/** Finds what keeps this node from voting, or would if it were a validator. */
export function findNonVotingReasons(status: Facts, hasProgram: boolean, history: History): NonVotingReason[] {
  const reasons: NonVotingReason[] = [...status.abstentionCauses]
  if (!status.isValidator && history === OBSERVER_HISTORY) reasons.push('observer-history')
  if (status.diverged !== null) reasons.push('no-state')
  if (!hasProgram) reasons.push('no-program')
  if (status.lag !== null) reasons.push(hasProgram && canExecute(status) ? 'backlog' : 'cannot-execute')
  // An observer whose contract fails, perhaps for lack of an interpreter, would void the executions of a small network.
  if (!status.isValidator && !status.isInAgreement) reasons.push('unconfirmed')
  if (status.awaitedObservers.length > 0) reasons.push('awaits-observers')
  return reasons
}

/** More time does not help a node that cannot get or keep the state, or whose contract keeps failing on it alone. */
function canExecute({ diverged, stateRepair, failureStreak, isInAgreement }: Facts): boolean {
  const cannotCopy = diverged !== null && stateRepair.copyFailure !== null && !stateRepair.copy?.running
  const failsAlone = (failureStreak?.count ?? 0) > 1 && !isInAgreement
  return !cannotCopy && !stateRepair.isDisturbed && !failsAlone
}

/** Sends peers a status when the reasons change. Each ledger sends one anyway, but they may be why no ledger closes. */
export function announceNonVotingReasons(
  status: Pick<EngineStatus, 'nonVotingReasons'>,
  network: Pick<Network, 'updateSelf'>,
  signal: AbortSignal
): void {
  if (signal.aborted) return
  let announced = ''
  const timer = setInterval(() => {
    const current = status.nonVotingReasons.join()
    if (current !== announced) network.updateSelf()
    announced = current
  }, POLL_MS)
  signal.addEventListener('abort', () => clearInterval(timer))
}
