/**
 * The entry point of src/operator, which holds what a node offers its operator: status, diagnosis, metrics and
 * administrative operations. node.ts calls `serveOperator` once the node's components are built.
 */

import type { NodeLock } from '../base/system/directory-lock.ts'
import type { Users } from '../users/open.ts'
import type { CutOff } from '../users/reads/types.ts'
import type { AdminSource, createAdminServer } from './admin-api/index.ts'
import { seekAdmission } from './candidacy.ts'
import { toConditions, toSentence } from './diagnosis/check.ts'
import { TimeWatch } from './diagnosis/clock.ts'
import { CutOffWatch } from './diagnosis/cut-off.ts'
import { cacheForUsers } from './diagnosis/for-users.ts'
import { examineRisks } from './diagnosis/risks.ts'
import { SandboxWatch } from './diagnosis/sandbox.ts'
import { examineSavedKeys } from './diagnosis/saved-keys.ts'
import { logStart } from './diagnosis/setup-warnings.ts'
import { StandstillWatch } from './diagnosis/standstill.ts'
import { Gathering } from './gathering.ts'
import { rescueKeys } from './key-rescue.ts'
import type { Monitoring } from './monitoring/index.ts'
import type { NodeView } from './node-view.ts'
import { checkProposalSafety } from './quorum-guard.ts'
import { ServerRehearsals } from './server-rehearsals.ts'
import { createAdminSource } from './status.ts'

const WATCH_MS = 1000
const RISKS_MS = 60_000

type QuorumView = Omit<NodeView, keyof Users | 'lateness'>

/** Has approvals judged before they are proposed. Returns what users are told: whether the node is cut off. */
export function watchQuorum(node: QuorumView): () => CutOff | null {
  const gathering = new Gathering(node)
  node.approvals.guardWith(
    (approval, carried) =>
      (approval.kind === 'program' ? node.programs.checkApproval(approval.hash) : null) ??
      gathering.check(approval) ??
      checkProposalSafety(node, approval, carried)
  )
  const cutOff = new CutOffWatch(node)
  node.chain.follow('adopt', cutOff)
  return cutOff.find
}

/** Opens the admin socket, and starts the watches that warn the operator in the log. */
export async function serveOperator(
  node: NodeView,
  lock: NodeLock,
  listen: typeof createAdminServer
): Promise<AdminSource> {
  const { config, lifecycle, log, signal } = node
  lifecycle.directory.watch((problem) => lifecycle.fail(problem))
  const watches = [new StandstillWatch(node), new TimeWatch(node), new SandboxWatch(node.engine.status)]
  const rehearsals = new ServerRehearsals(node)
  node.engine.attachRehearsals(rehearsals)
  const timer = setInterval(() => {
    for (const watch of watches) watch.poll()
    node.lateness.poll(node)
    void rehearsals.poll()
  }, WATCH_MS)
  signal.addEventListener('abort', () => {
    clearInterval(timer)
    lifecycle.directory.stop()
  })
  // A node without `adminport` neither loads nor runs any monitoring until its operator asks for the console.
  let monitoring: Promise<Monitoring> | undefined
  const monitor = (): Promise<Monitoring> => {
    monitoring ??= import('./monitoring/index.ts').then((loaded) => loaded.Monitoring.start(node, source))
    return monitoring
  }
  const source = createAdminSource(node, async (port) => (await monitor()).createLink(port))
  node.gateway.conditions.find = cacheForUsers(node, () => source.status().conditions)
  if (config.admin !== undefined) await monitor()
  lifecycle.onStop('console', () => monitoring?.then((started) => started.stop()))
  const server = await listen({ dir: config.dir, source, log: log.child({ part: 'admin' }), lock })
  lifecycle.onStop('admin server', () => server.stop())
  seekAdmission(node, () => source.status().sync === 'synced').catch((error: unknown) => lifecycle.fail(error))
  logStart(node)
  logRisks(node)
  rescueKeys(node)
  return source
}

/** Logs each risk once, when it appears. */
function logRisks(node: NodeView): void {
  let known: string[] = []
  const poll = (): void => {
    // Who keeps the history is for the validators to decide, and would only puzzle somebody who has just joined.
    const risks = toConditions([...examineRisks(node), ...examineSavedKeys(node.config, node.integrations.list())])
      .filter(
        ({ code, severity }) => code !== 'history-at-risk' || (node.engine.status.isValidator && severity !== 'note')
      )
      .map(toSentence)
    for (const risk of risks) if (!known.includes(risk)) node.log.warn(risk)
    known = risks
  }
  poll()
  const timer = setInterval(poll, RISKS_MS)
  node.signal.addEventListener('abort', () => clearInterval(timer))
}
