/**
 * A read runs on a copy of the state, away from the node directory. It still needs the contract's other files, such
 * as bin/, so those appear beside the copy as symlinks.
 */

import { opendirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { NODE_FOLDERS, OWN_MAX } from '../sandbox/layout.ts'

/** Lists the entries of a node directory, except for the state and the node's folders. */
export function listOwnFiles(dir: string): string[] {
  const names: string[] = []
  // A contract may have made millions of entries, which readdir would read in one call.
  using open = opendirSync(dir)
  for (let entry = open.readSync(); entry !== null && names.length < OWN_MAX; entry = open.readSync()) {
    if (entry.name !== 'state' && !NODE_FOLDERS.includes(entry.name)) names.push(entry.name)
  }
  return names.sort()
}

/** Makes `folder` stand in for the node directory, where no sandbox can mount the copy in the state's place. */
export function linkOwnFiles(dir: string, folder: string): void {
  const present = new Set(listOwnFiles(folder))
  const missing = listOwnFiles(dir).filter((name) => !present.has(name))
  for (const name of missing.slice(0, OWN_MAX - present.size)) symlinkSync(join(dir, name), join(folder, name))
}
