/**
 * Erases first data from the original program of a node that limits its history to a time. Releases up to 0.5 left it
 * there, although the adapter needs it only until the state lists the path as provided.
 */
import { join } from 'node:path'
import { FIRST_DATA, RECORD } from '../../adapters/data.js'
import { exists } from '../../base/files.js'
import { findOriginalRoot } from '../../config/index.js'
import { removeFirstContent } from '../../programs/first-data.js'
import type { StateStore } from '../../state/index.js'

/** The adapter writes far less, but the program itself could enlarge the file. */
const RECORD_BYTES_MAX = 1024 * 1024

/** Reads the committed state, because an execution that is under way may still be undone. */
async function listProvided(state: Pick<StateStore, 'pin'>): Promise<string[]> {
  const pinned = await state.pin()
  try {
    const file = pinned?.tree.children.get(RECORD)
    if (pinned === undefined || file?.kind !== 'file' || file.size > RECORD_BYTES_MAX) return []
    const pieces: Uint8Array[] = []
    for await (const piece of pinned.read(RECORD, file, RECORD_BYTES_MAX)) pieces.push(piece)
    return Buffer.concat(pieces).toString().split('\n').filter(Boolean)
  } finally {
    pinned?.release()
  }
}

/** @returns true if anything was removed */
export async function eraseOriginalData(dir: string, state: Pick<StateStore, 'pin'>): Promise<boolean> {
  const bin = join(await findOriginalRoot(dir), 'bin')
  return (await exists(join(bin, FIRST_DATA))) && (await removeFirstContent(bin, await listProvided(state)))
}
