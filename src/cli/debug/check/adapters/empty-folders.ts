/**
 * A note of `hp-p2p check`. A deployed program consists only of files, so a node lacks an empty folder into which a
 * server expects to write, for example its uploads.
 */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { ifThere } from '../../../../base/util/files.ts'

/** Packages and tools leave empty folders that nobody writes to. */
const NOT_OWN = /^(\.|node_modules$|__pycache__$)/
const SHOWN_MAX = 8

/** Lists the empty folders of a project's bin/ that `data` does not cover. */
export async function listEmptyFolders(project: string, data: readonly string[]): Promise<string[]> {
  const empty: string[] = []
  const folders = ['bin/']
  for (const folder of folders) {
    if (data.some((path) => folder === path || folder === `${path}/`)) continue
    const entries = await ifThere(readdir(join(project, folder), { withFileTypes: true }))
    if (entries?.length === 0 && folder !== 'bin/') empty.push(folder)
    for (const entry of entries ?? [])
      if (entry.isDirectory() && !NOT_OWN.test(entry.name)) folders.push(`${folder}${entry.name}/`)
  }
  return empty.sort()
}

export async function describeEmptyFolders(project: string, data: readonly string[]): Promise<string[]> {
  const empty = await listEmptyFolders(project, data)
  if (empty.length === 0) return []
  const list = JSON.stringify(empty.slice(0, SHOWN_MAX))
  return [`nodes do not get empty folders: if the program writes into ${list}, add them to "data" in contract.json`]
}
