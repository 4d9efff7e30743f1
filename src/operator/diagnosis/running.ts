/**
 * `hp-p2p doctor` for a running node: the checks of conditions.ts, and those that are too costly for every status.
 * stopped.ts is the counterpart for a node that does not answer.
 */

import { contractPaths } from '../../config/index.ts'
import type { DoctorReport, NodeStatus } from '../admin-api/index.ts'
import { adviseOnProgram, describeUnmetNeeds } from '../deploys.ts'
import type { NodeView } from '../node-view.ts'
import { examineClaimed } from './announced.ts'
import { withUnwritableState } from './causes.ts'
import { runChecks } from './conditions.ts'
import { ASK_DOCTOR } from './failing-calls.ts'
import {
  examineJournal,
  examineLinks,
  examineNextStart,
  examineSecret,
  examineSetAside,
  examineStateOwner
} from './files.ts'
import { examineLedgers } from './ledgers.ts'
import { examineDiskSpeed } from './machine.ts'
import { isClaimed } from './network.ts'
import { adviseOnRemovedNodejs, examineProgramFiles } from './program.ts'

export async function examineNode(node: NodeView, readStatus: () => NodeStatus): Promise<DoctorReport> {
  const { dir } = node.config
  await node.engine.status.contract.probeSandbox()
  const status = readStatus()
  // `examineSecret` looks closer.
  const checks = runChecks(node, status).filter(({ code }) => code !== 'key-exposed')
  if (status.sync === 'forked') return { running: true, checks }
  const failing = checks.find(({ code }) => code === 'contract-fails')
  if (failing !== undefined)
    failing.advice = describeUnmetNeeds(node) ?? adviseOnRemovedNodejs() ?? (await adviseOnProgram(node))
  for (const each of checks.filter(({ advice }) => advice?.endsWith(ASK_DOCTOR)))
    each.advice = `${each.advice?.replace(ASK_DOCTOR, '')}. If the last deploy is at fault, ${await adviseOnProgram(node)}`
  const reach = node.network.reachability()
  if (isClaimed(reach)) checks.push(await examineClaimed(reach))
  checks.push(...(await examineNextStart(dir)), await examineSecret(dir))
  checks.push(...(await examineLinks(dir)), ...(await examineSetAside(dir)))
  checks.push(...(await examineProgramFiles(node)))
  if (node.engine.status.lostSeq === null) checks.push(await examineLedgers(node.ledgers))
  checks.push(
    await examineJournal(dir, node.networkId, node.publicKey),
    await examineDiskSpeed(contractPaths(dir).hist)
  )
  return { running: true, checks: withUnwritableState(checks, await examineStateOwner(dir)) }
}
