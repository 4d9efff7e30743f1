import { access } from 'node:fs/promises'
import { errorCodeOf } from '../base/thrown.js'
import { contractPaths } from './paths.js'

/** True while bin/ belongs to a deployed program, and not to the original program that hp.cfg names. */
export async function isDeployed(dir: string): Promise<boolean> {
  try {
    await access(contractPaths(dir).deployedMark)
    return true
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return false
    throw error
  }
}

/** Returns the folder whose bin/ holds the original program. */
export async function findOriginalRoot(dir: string): Promise<string> {
  const paths = contractPaths(dir)
  return (await isDeployed(dir)) ? paths.originalProgram : paths.dir
}
