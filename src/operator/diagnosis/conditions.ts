/**
 * The one list of what is wrong with a running node. `status`, `doctor`, readiness, the console, the metrics and users'
 * errors all show it, so they cannot disagree.
 *
 * To add a condition, give it a code in catalogue.ts, and `raise` that in a check which `runChecks` reaches. These checks
 * run for every status, so they are synchronous and cheap: the part concerned keeps the facts, and the check words them.
 * Checks that load the disk or the network are in running.ts.
 */

import { contractPaths } from '../../config/index.js'
import type { DoctorCheck, NodeStatus } from '../admin-api/index.js'
import type { NodeView } from '../node-view.js'
import { describeOwnAbstention, examineChain } from './after-restore.js'
import { examineBackups, examineCopies } from './backups.js'
import { excuseBadInputs, markConsequences } from './causes.js'
import { examineAgreedTime, examineClock } from './clock.js'
import { examineFileSystem, examineWarnings, recheckSecret } from './files.js'
import { examineGaps, examineOutputs } from './history.js'
import { examineLost } from './ledgers.js'
import { examineLimits } from './limits.js'
import { examineLostFiles } from './lost-files.js'
import { examineMachine } from './machine.js'
import { explainIsolation, explainMissing } from './missing-peers.js'
import { examineNetwork } from './network.js'
import { examineProgram } from './program.js'
import { examineMembers, examineSync } from './progress.js'
import { examineQuorum } from './quorum.js'
import { examineRisks } from './risks.js'
import { examineSurroundings } from './sandbox.js'
import { examineSavedKeys } from './saved-keys.js'
import { examineSetup } from './setup-warnings.js'
import { findStandstill } from './standstill.js'
import { examineDisturbance, examineOutsideChange, examineState } from './state.js'
import { examineStrayErrors } from './stray-errors.js'
import { examineSharing, examineWebhooks } from './webhooks.js'

export function runChecks(node: NodeView, status: NodeStatus, standstill = findStandstill(node)): DoctorCheck[] {
  const { dir } = node.config
  const peers = node.network.peers()
  const isolation = explainIsolation(peers, status.uptimeS)
  const chain = [...examineSync(status, standstill, isolation), ...examineChain(node)]
  // Seen from an abandoned chain, the other checks would blame healthy validators.
  if (node.engine.status.isAbandoned) return chain
  const checks = [
    ...chain,
    ...examineQuorum({ ...status, whyMissing: explainMissing(peers) }, describeOwnAbstention(node)[0]),
    ...examineMembers(node),
    ...examineSetup(node),
    ...examineNetwork(node, status),
    ...examineClock(peers, node.engine.status.isValidator, node.clock.correctionMs),
    examineAgreedTime(status.timeAheadMs),
    ...examineWebhooks(dir, status.webhooks),
    ...examineSharing(dir, node.webhooks.sharing()),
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
    ...examineSurroundings(node.engine.status.contract),
    ...examineWarnings(node.config),
    ...recheckSecret(node.config),
    ...examineFileSystem(node.state.shortcomings),
    ...examineMachine(contractPaths(dir).hist)
  ]
  return markConsequences(checks, isolation !== null, status.quorum.validators - status.quorum.needed)
}
