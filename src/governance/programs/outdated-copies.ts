/** A program carries its own copy of the adapter or of a contract library. This finds one that is too old to be deployed. */

import { join, relative } from 'node:path'
import { checkAdapter } from '../../adapters/index.ts'
import { checkLibraries } from '../../base/compat/old-libraries.ts'
import { listFilesBelow } from '../../base/util/file-texts.ts'

/** Returns why the program in `root`/bin must not be deployed, or null. */
export async function checkCopies(root: string): Promise<string | null> {
  const files = (await listFilesBelow(join(root, 'bin'))).sort()
  return (await checkAdapter(root)) ?? (await checkLibraries(files.map((file) => [relative(root, file), file])))
}
