import type { Deployment } from '../../admin/index.js'
import { ORIGINAL_PROGRAM } from '../../consensus/wishes.js'
import type { LedgerStore } from '../../ledger/index.js'
import type { Hash } from '../../model/index.js'

/** This many of the latest programs outlive their ledgers, so that operators can go back to them. */
const RECENT_KEPT = 8

/** Lists the programs that the chain has put in force, oldest first. Milestones are never pruned, so none is missing. */
export async function readDeployments(ledgers: LedgerStore): Promise<Deployment[]> {
  const deployments = [{ hash: ORIGINAL_PROGRAM, seq: 0 }]
  for await (const seq of ledgers.milestoneSeqs()) {
    const hash = (await ledgers.configAt(seq + 1))?.program ?? ORIGINAL_PROGRAM
    if (hash !== deployments.at(-1)?.hash) deployments.push({ hash, seq })
  }
  return deployments
}

/** Selects the programs of the ledgers from `firstSeq` on, and the latest programs. */
export function selectKept(deployments: Deployment[], firstSeq: number): Hash[] {
  const oldest = deployments.findLastIndex(({ seq }) => seq <= firstSeq)
  return deployments.slice(Math.max(0, Math.min(oldest, deployments.length - RECENT_KEPT))).map(({ hash }) => hash)
}
