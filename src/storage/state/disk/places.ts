/** Creates the state directory and the store's private directory, and checks that rename(2) works between them. */

import fs from 'node:fs'
import { StateError } from './errors.ts'

/** The advice for a state directory that is a symlink. That is refused, because a contract could redirect the link. */
export const LINKED_STATE =
  'is a symbolic link, and must be a real directory: move the folder into its place, or move the whole node directory and link to that'

/** Throws StateError if one directory contains the other, or if they are on different file systems. */
export function prepareDirs(stateDir: string, metaDir: string): void {
  const inside = (inner: string, outer: string) => `${inner}/`.startsWith(`${outer}/`)
  if (inside(metaDir, stateDir) || inside(stateDir, metaDir)) {
    throw new StateError('io', `${stateDir} and ${metaDir} must not be inside each other`)
  }
  fs.mkdirSync(stateDir, { recursive: true })
  fs.mkdirSync(metaDir, { recursive: true, mode: 0o700 })
  const { dev } = fs.statSync(metaDir)
  // A rollback replaces a link by a directory, so the place of the link counts too.
  const entry = fs.lstatSync(stateDir)
  if (entry.dev === dev && fs.statSync(stateDir).dev === dev) return
  const why = entry.isSymbolicLink() ? `; ${stateDir} ${LINKED_STATE}` : ''
  throw new StateError('io', `${stateDir} and ${metaDir} must be on the same file system${why}`)
}
