/** Checks whether a program that the node has stored is too old to come into force again. */

import type { Hash } from '../../base/model/index.ts'
import { findOriginalRoot } from '../../config/index.ts'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { checkCopies } from '../programs/outdated-copies.ts'
import { ProgramStore } from './store.ts'

/** The folder whose bin/ holds a stored program. Its files must have been fetched. */
export const findStoredRoot = async (dir: string, hash: Hash): Promise<string> =>
  hash === ORIGINAL_PROGRAM ? await findOriginalRoot(dir) : new ProgramStore(dir).rootOf(hash)

/** Returns why the program must not be approved, or null. */
export async function checkStoredProgram(dir: string, hash: Hash): Promise<string | null> {
  return await checkCopies(await findStoredRoot(dir, hash))
}
