/** Checks whether a program that the node has stored is too old to come into force again. */

import { join, relative } from 'node:path'
import { checkAdapter } from '../../adapters/release.js'
import { checkLibraries } from '../../base/compat/old-libraries.js'
import type { Hash } from '../../base/model/index.js'
import { listFilesBelow } from '../../base/util/file-texts.js'
import { findOriginalRoot } from '../../config/index.js'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.js'
import { ProgramStore } from './store.js'

/** The folder whose bin/ holds a stored program. Its files must have been fetched. */
export const findStoredRoot = async (dir: string, hash: Hash): Promise<string> =>
  hash === ORIGINAL_PROGRAM ? await findOriginalRoot(dir) : new ProgramStore(dir).rootOf(hash)

/** Returns why the program must not be approved, or null. */
export async function checkStoredProgram(dir: string, hash: Hash): Promise<string | null> {
  const root = await findStoredRoot(dir, hash)
  const files = (await listFilesBelow(join(root, 'bin'))).sort()
  return (await checkAdapter(root)) ?? (await checkLibraries(files.map((file) => [relative(root, file), file])))
}
