/**
 * Reconstructs the history of deploys from the milestones, which are the ledgers that changed the agreed config. The
 * admin API shows this history, and the node uses it to decide which stored programs to keep.
 *
 * The first execution of a new program is its trial. If that fails or is void (the validators agreed on no result), the
 * next ledger undoes the deploy. The return to the old program appears as a further entry in the history.
 */

import type { Hash } from '../../base/model/index.ts'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { isOnTrial } from '../../consensus/trial.ts'
import type { SharedLedgers } from '../../storage/ledger/index.ts'
import type { Deployment } from '../types.ts'

/** This many of the latest programs outlive their ledgers, so that operators can go back to them. */
const RECENT_KEPT = 8

/** Lists the programs that the chain has put in force, oldest first. Milestones are never pruned, so none is missing. */
export async function readDeployments(ledgers: SharedLedgers): Promise<Deployment[]> {
  const deployments: Deployment[] = [{ hash: ORIGINAL_PROGRAM, seq: 0 }]
  for await (const seq of ledgers.milestoneSeqs()) {
    const config = await ledgers.configAt(seq + 1)
    const hash = config?.program ?? ORIGINAL_PROGRAM
    const last = deployments.at(-1) as Deployment
    if (last.trial === 'running' && hash === last.hash) last.trial = 'passed'
    if (last.trial === 'running') last.trial = (await ledgers.header(seq))?.result.status === 'void' ? 'void' : 'failed'
    if (hash !== last.hash) deployments.push({ hash, seq, ...(isOnTrial(config) && { trial: 'running' as const }) })
  }
  return deployments
}

export function isUndone(deployment: Deployment | undefined): deployment is Deployment & { trial: 'failed' | 'void' } {
  return deployment?.trial === 'failed' || deployment?.trial === 'void'
}

/** Finds the last deploy that operators asked for, skipping the automatic return after a failed trial. */
export function findLastDeploy(deployments: Deployment[]): Deployment {
  return deployments.at(isUndone(deployments.at(-2)) ? -2 : -1) as Deployment
}

/** Leaves out the deploys that were undone, and the returns from them. */
export function withoutUndone(deployments: Deployment[]): Deployment[] {
  return deployments.filter((deployment, index) => !isUndone(deployment) && !isUndone(deployments[index - 1]))
}

/**
 * Follows the deploys that stayed. One that names an earlier program of the line goes back to it, and abandons those in
 * between. Any other extends the line.
 */
export function traceRollbacks(deployments: Deployment[]): {
  /** The program to go back to from the one in force. It is never one that the operators have abandoned. */
  before: Hash | undefined
  /** The ledger of the rollback from each program that has not been deployed again. */
  abandoned: Map<Hash, number>
} {
  const line: Hash[] = []
  const abandoned = new Map<Hash, number>()
  for (const { hash, seq } of withoutUndone(deployments)) {
    abandoned.delete(hash)
    if (!line.includes(hash)) line.push(hash)
    for (const left of line.splice(line.indexOf(hash) + 1)) abandoned.set(left, seq)
  }
  return { before: line.at(-2), abandoned }
}

/**
 * Selects the programs to keep: those that ran the ledgers from `firstSeq` on, and the latest ones. Undone deploys do
 * not count among the latest, so they cannot displace a program that worked.
 */
export function selectKept(deployments: Deployment[], firstSeq: number): Hash[] {
  const kept = [...withoutUndone(deployments).slice(-RECENT_KEPT), ...selectSince(deployments, firstSeq)]
  return [...new Set(kept.sort((a, b) => a.seq - b.seq).map(({ hash }) => hash))]
}

/** Selects the programs that ran only ledgers before `firstSeq`. */
export function selectOutlived(deployments: Deployment[], firstSeq: number): Hash[] {
  // The program before a trial comes back if that fails.
  const fromSeq = Math.min(firstSeq, ...deployments.flatMap(({ seq, trial }) => (trial === 'running' ? seq - 1 : [])))
  const needed = new Set(selectSince(deployments, fromSeq).map(({ hash }) => hash))
  return [...new Set(deployments.map(({ hash }) => hash))].filter((hash) => !needed.has(hash))
}

function selectSince(deployments: Deployment[], firstSeq: number): Deployment[] {
  const oldest = deployments.findLastIndex(({ seq }) => seq <= firstSeq)
  return deployments.slice(Math.max(0, oldest))
}

/** True if the program is in force or has been, so that a deploy of it only goes back. */
export function hasRun(deployments: Deployment[], hash: Hash): boolean {
  return withoutUndone(deployments).some((deployment) => deployment.hash === hash)
}
