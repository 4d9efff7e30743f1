/**
 * A file or folder on the command line counts as the operator's own code: its build runs outside the sandbox, and a dry
 * run tries it even if the sandbox is off. But a node's directory also holds programs that peers have sent, and a dry run prints
 * their paths. A contract.json among their files would run another party's command with the operator's rights.
 */

import { realpath } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { exists } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { contractPaths, isContractDir } from '../../config/index.ts'
import { CliError } from '../errors.ts'
import { CONTRACT_JSON } from './contract-json.ts'

/** Throws CliError for a path in a node's store of programs, and for a project in its bin/ or state/. */
export async function refuseFetched(path: string): Promise<void> {
  const isProject = await exists(join(path, CONTRACT_JSON))
  // The path may be a link into a node's directory, or hist/ a link to another disk.
  const owner =
    (await findOwner(path, isProject)) ?? (await findOwner(await realpath(path).catch(() => path), isProject))
  if (owner === null) return
  throw new CliError(
    `${path} belongs to the node in ${owner}, so it may be another party's code, and a build would run outside the sandbox: give \`deploy\` the program's hash, or copy the files elsewhere if you trust them`
  )
}

async function findOwner(path: string, isProject: boolean): Promise<string | null> {
  for (let dir = dirname(path); dir !== dirname(dir); dir = dirname(dir)) {
    const { programs, bin, state } = contractPaths(dir)
    // A quorum has approved what is in bin/ and state/, but only to run in the sandbox.
    const foreign = isProject ? [programs, bin, state] : [programs]
    if (foreign.some((folder) => isWithin(path, folder)) && (await isContractDir(dir))) return dir
  }
  return null
}
