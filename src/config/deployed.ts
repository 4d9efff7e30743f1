/**
 * A node starts with the original program that its hp.cfg names. The validators can later deploy another, which then
 * takes over bin/ while the original is kept under hist/programs. These functions tell which is the case.
 */

import { access } from 'node:fs/promises'
import { nullOn } from '../base/util/thrown.ts'
import { contractPaths } from './paths.ts'

/** True while bin/ belongs to a deployed program, and not to the original program that hp.cfg names. */
export async function isDeployed(dir: string): Promise<boolean> {
  return (await access(contractPaths(dir).deployedMark).catch(nullOn('ENOENT'))) !== null
}

/** Returns the folder whose bin/ holds the original program. */
export async function findOriginalRoot(dir: string): Promise<string> {
  const paths = contractPaths(dir)
  return (await isDeployed(dir)) ? paths.originalProgram : paths.dir
}
