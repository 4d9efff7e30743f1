/**
 * The one list of what is wrong with a running node. `status`, `doctor`, readiness, the console, the metrics and users'
 * errors all show it, so they cannot disagree.
 *
 * To add a condition, give it a code in catalogue.ts, and `raise` that in a check which `runChecks` reaches. These checks
 * run for every status, so they are synchronous and cheap: the part concerned keeps the facts, and the check words them.
 * Checks that load the disk or the network are in running.ts.
 */

import { contractPaths } from '../../config/index.ts'
import type { DoctorCheck, NodeStatus } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { describeOwnAbstention, examineChain, examineHolds, explainOwnHold } from './after-restore.ts'
import { examineBackups, examineCopies } from './backups.ts'
import { excuseBadInputs, markConsequences } from './causes.ts'
import { examineAgreedTime, examineClock } from './clock.ts'
import { examineFileSystem, examineWarnings, recheckSecret } from './files.ts'
import { examineGaps, examineOutputs } from './history.ts'
import { examineLost } from './ledgers.ts'
import { examineLimits } from './limits.ts'
import { examineLostFiles } from './lost-files.ts'
import { examineMachine } from './machine.ts'
import { examineCandidates, examineRemoval } from './membership.ts'
import { explainIsolation, explainMissing } from './missing-peers.ts'
import { examineNetwork } from './network.ts'
import { examineProgram, listBrokenByFailures } from './program.ts'
import { examineMembers, examineSync, withRefusedReads } from './progress.ts'
import { examineQuorum } from './quorum.ts'
import { examineRisks } from './risks.ts'
import { examineSurroundings } from './sandbox.ts'
import { examineSavedKeys } from './saved-keys.ts'
import { examineSetup } from './setup-warnings.ts'
import { findStandstill } from './standstill.ts'
import { examineDisturbance, examineOutsideChange, examineState } from './state.ts'
import { examineStrayErrors } from './stray-errors.ts'
import { examineSharing, examineWebhooks } from './webhooks.ts'

export function runChecks(node: NodeView, status: NodeStatus, standstill = findStandstill(node)): DoctorCheck[] {
  const { dir } = node.config
  const peers = node.network.peers()
  const isolation = explainOwnHold(node) ?? explainIsolation(peers, status.uptimeS)
  const chain = [...examineSync(status, standstill, isolation), ...examineChain(node)]
  // Seen from an abandoned chain, or after a removal, the other checks would blame healthy validators.
  if (node.engine.status.isAbandoned) return chain
  const removal = examineRemoval(node, status)
  if (removal !== null) return [removal]
  const checks = [
    ...chain,
    ...examineQuorum({ ...status, whyMissing: explainMissing(peers) }, describeOwnAbstention(node)[0]),
    ...examineMembers(node),
    ...examineCandidates(node, status),
    ...examineSetup(node),
    ...examineNetwork(node, status),
    ...examineClock(peers, node.engine.status.isValidator, node.clock.correctionMs),
    examineAgreedTime(status.timeAheadMs),
    ...examineWebhooks(dir, status.webhooks),
    ...examineSharing(dir, node.webhooks.sharing()),
    ...examineHolds(node),
    ...examineRisks(node),
    ...examineStrayErrors(node.strayErrors),
    ...(status.backup ? [examineBackups(status.backup), ...examineCopies(status.backup)] : []),
    examineState(node),
    ...examineDisturbance(node),
    ...examineOutsideChange(node),
    ...examineLimits(node, status.backup),
    ...excuseBadInputs(examineProgram(node, status), node.engine.status.failsOnInputsSince, status.lastDifference?.seq),
    ...examineLost(node.engine.status.lostSeq),
    ...examineLostFiles(node),
    ...examineSavedKeys(node.config, node.integrations.list()),
    ...examineOutputs(node.engine.status.history),
    ...examineGaps(node.ledgers),
    ...examineSurroundings(node.engine.status.contract, listBrokenByFailures(node, status)),
    ...examineWarnings(node.config),
    ...recheckSecret(node.config),
    ...examineFileSystem(node.state.shortcomings),
    ...examineMachine(contractPaths(dir).hist)
  ]
  const spare = status.quorum.validators - status.quorum.needed
  return markConsequences(withRefusedReads(checks, status), isolation !== null, spare)
}
