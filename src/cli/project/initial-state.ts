/**
 * Lists and copies the folder of a project that becomes the initial state of a new network. Every node that
 * joins can fetch it, so files that may hold secrets are left out.
 */
import { cp, readdir, readlink } from 'node:fs/promises'
import { join } from 'node:path'
import { takeOverCopy } from '../../base/util/files.ts'
import { findOmission } from '../../governance/programs/left-out.ts'
import { checkLinkTarget } from '../../storage/state/index.ts'
import { CliError } from '../errors.ts'

export interface InitialState {
  folder: string
  /** The entries that are copied, by their paths in the state. */
  taken: Set<string>
  /** Likely secrets, sockets, pipes and devices. */
  leftOut: string[]
}

/** Lists the real path `folder`. Throws CliError for what no state can hold. */
export async function listInitialState(folder: string): Promise<InitialState> {
  const state: InitialState = { folder, taken: new Set(['state']), leftOut: [] }
  const folders = ['state']
  for (const parent of folders) {
    for (const entry of await readdir(placeOf(state, parent), { withFileTypes: true })) {
      const path = `${parent}/${entry.name}`
      const isOrdinary = entry.isFile() || entry.isDirectory() || entry.isSymbolicLink()
      const omission = isOrdinary ? findOmission(path) : 'secret'
      if (omission === 'secret') state.leftOut.push(path)
      if (omission !== null) continue
      if (entry.isSymbolicLink()) await checkLink(placeOf(state, path), parent.split('/').length - 1)
      if (entry.isDirectory()) folders.push(path)
      state.taken.add(path)
    }
  }
  return state
}

export const placeOf = ({ folder }: InitialState, path: string): string => folder + path.slice('state'.length)

async function checkLink(place: string, depth: number): Promise<void> {
  const fault = checkLinkTarget(await readlink(place), depth)
  if (fault !== undefined)
    throw new CliError(
      `the target of the link ${place} ${fault}: a state holds only relative links that stay inside it`
    )
}

export async function writeInitialState({ folder, taken }: InitialState, dir: string): Promise<void> {
  const filter = (place: string) => taken.has(`state${place.slice(folder.length)}`)
  await cp(folder, join(dir, 'state'), { recursive: true, verbatimSymlinks: true, filter })
  for (const path of taken) await takeOverCopy(join(dir, path))
}
