import fs from 'node:fs'
import { StateError } from './errors.js'

/** The contract's directory is the unit that an operator may move. A contract could redirect a link inside it. */
export const LINKED_STATE =
  'is a symbolic link, and must be a real directory: move the folder into its place, or move the whole contract directory and link to that'

/** Makes the state directory and the node's private directory, between which files must be able to move. */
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
