/**
 * Keeps a query inside the state. A contract may put links there, and no sandbox confines this process, so a link could
 * lead to the node's secret key. The replica does not change during a query, so a path that was checked stays safe.
 */
import fs from 'node:fs'
import { join, resolve, sep } from 'node:path'
import { isAbsence } from '../../base/util/files.ts'
import type { Cell } from '../admin-api/query.ts'

export const STATE = 'state'

export interface Rows {
  columns: string[]
  rows: Iterable<Cell[]>
}

/** Returns the real path of an entry of the state, or null if there is none. Throws if it lies outside. */
export function locate(path: string): string | null {
  const root = fs.realpathSync.native(STATE)
  const requireInside = (place: string): string => {
    if (`${place}${sep}`.startsWith(root + sep)) return place
    throw new Error(`${path} leads out of the state, and a query reads only the state`)
  }
  try {
    return requireInside(fs.realpathSync.native(requireInside(resolve(root, path))))
  } catch (error) {
    if (isAbsence(error)) return null
    throw error
  }
}

/** Lists a folder of the state by name. A missing folder is empty. */
export function listFolder(path: string): fs.Dirent[] {
  const place = locate(path)
  if (place === null || !fs.statSync(place).isDirectory()) return []
  return fs.readdirSync(place, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** Throws if a folder has a link that leads outside, before code that follows links reads that folder. */
export function checkLinks(folder: string): void {
  for (const entry of listFolder(folder)) if (entry.isSymbolicLink()) locate(join(folder, entry.name))
}
