/** The liveness and readiness probes, /healthz and /readyz, for supervisors and load balancers. */

import { AdminError } from './errors.ts'
import type { AdminSource, NodeStatus } from './types.ts'

export interface Health {
  status: 'alive' | 'ready'
}

export type Probe = (path: string, query: URLSearchParams) => Promise<Health>

export const isProbe = (path: string): boolean => path === '/healthz' || path === '/readyz'

/** A node that has just started finds its peers well within this time. */
export const PATIENCE_S = 120

type Status = Pick<NodeStatus, 'sync' | 'publicKey' | 'notVoting' | 'quorum' | 'uptimeS' | 'role' | 'conditions'>

/** Says why the node cannot answer its users' inputs, or returns null. Scripts know the sync states. */
const findUnreadiness = ({ sync, conditions }: Status): string | null =>
  sync === 'synced' ? (conditions.find(({ unready }) => unready)?.code ?? null) : sync

/** An orchestrator also takes a node's readiness as permission to stop the next one. Says why it must wait, or returns null. */
export function findRolloutBlocker(status: Status): string | null {
  const { sync, publicKey, notVoting, quorum, uptimeS, role } = status
  // In a halted network no node would ever get ready, and the upgrade that fixes it would stop at the first one.
  // A node that reaches no other validator may be the only one that is broken, and must stop the upgrade.
  const isHalted = sync === 'waiting-for-quorum' || sync === 'stalled'
  const hasCompany = quorum.present > (role === 'validator' ? 1 : 0)
  if (isHalted && hasCompany && uptimeS >= PATIENCE_S) return null
  // With the next validator stopped, the network would miss two votes.
  return findUnreadiness(status) ?? (notVoting.some((each) => each.publicKey === publicKey) ? 'not-voting' : null)
}

/** The same with the cause and the remedy, which only the operator may see. */
export function explainRolloutBlocker(status: Status): string | null {
  const code = findRolloutBlocker(status)
  if (code === null || status.sync !== 'synced') return code
  const blocking = status.conditions.find(({ unready }) => unready)
  if (blocking !== undefined) return `${blocking.cause}: ${blocking.remedy}`
  return `it ${status.notVoting.find(({ publicKey }) => publicKey === status.publicKey)?.found}`
}

/**
 * A node is alive whenever it answers, because a restart fixes neither a lost quorum nor a backlog. Throws `AdminError`
 * 'not-ready'. `rollout` is a parameter and no route of its own, so that the probe survives a rollback to an older image.
 */
export function answerProbe(source: Pick<AdminSource, 'status'>, path: string, query?: URLSearchParams): Health {
  if (path === '/healthz') return { status: 'alive' }
  const reason = (query?.has('rollout') ? findRolloutBlocker : findUnreadiness)(source.status())
  if (reason !== null) throw new AdminError('not-ready', `the node is not ready: ${reason}`)
  return { status: 'ready' }
}
