import { findOriginalRoot } from '../../config/index.js'
import { ORIGINAL_PROGRAM } from '../../consensus/wishes.js'
import type { Hash } from '../../model/index.js'
import { ProgramStore } from '../../node/deploy/store.js'
import {
  type FaultyFile,
  findFaultRefusal,
  findFaultsBelow,
  formatFault,
  reportFaults
} from '../../node/program/known-faults.js'
import { CliError } from '../errors.js'
import { printable, printNote } from '../terminal/output.js'

/** Examines a node's copy of a program. A node that has yet to fetch the program examines it before its approval. */
export async function findStoredFaults(dir: string, hash: Hash): Promise<FaultyFile[]> {
  const root = hash === ORIGINAL_PROGRAM ? await findOriginalRoot(dir) : new ProgramStore(dir).rootOf(hash)
  return await findFaultsBelow(root)
}

export function refuseDestructive(faulty: FaultyFile[], dir: string): void {
  const refusal = findFaultRefusal(faulty, dir)
  if (refusal !== null) throw new CliError(refusal)
}

export function warnOfFaults(faulty: FaultyFile[], dir: string): void {
  for (const report of reportFaults(faulty, dir)) printNote(printable(`warning: ${formatFault(report)}`))
}
