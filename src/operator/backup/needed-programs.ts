/** A state is of use only with the program that its ledgers name, so a backup and a restore both look for that. */

import type { Hash } from '../../base/model/index.js'
import type { SharedLedgers } from '../../engine/ledger/index.js'

export interface ProgramCheck {
  /** Compares a deployed program of a node directory with its hash. Without it, programs are not checked. */
  isProgramWhole?: ((dir: string, hash: Hash) => Promise<boolean>) | undefined
}

/** Names the deployed programs that `dir` lacks for executing ledger `seq`, and for going back if that is a trial. */
export async function findProgramFaults(
  dir: string,
  ledgers: SharedLedgers,
  seq: number,
  { isProgramWhole }: ProgramCheck
): Promise<string[]> {
  const config = await ledgers.configAt(seq + 1)
  const faults: string[] = []
  for (const hash of new Set([config?.program, config?.fallback])) {
    if (hash === undefined || (await isProgramWhole?.(dir, hash)) !== false) continue
    faults.push(`program ${hash} is missing or damaged in the backup: the restored node needs a peer that has it`)
  }
  return faults
}
