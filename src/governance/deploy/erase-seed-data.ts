/**
 * Erases seed data from the programs of a node that limits its history to a time. Releases up to 0.5 left it there,
 * although the adapter needs it only until the state lists the path as provided.
 */
import { join } from 'node:path'
import { RECORD, SEED_DATA } from '../../adapters/index.ts'
import type { Hash } from '../../base/model/index.ts'
import { exists } from '../../base/util/files.ts'
import { contractPaths, isDeployed } from '../../config/index.ts'
import type { SharedState } from '../../storage/state/index.ts'
import { removeSeedContent } from '../programs/seed-data.ts'
import type { Deployment } from '../types.ts'
import { selectOutlived } from './history.ts'
import type { ProgramStore } from './store.ts'

/** The adapter writes far less, but the program itself could enlarge the file. */
const RECORD_BYTES_MAX = 1024 * 1024

/** Reads the committed state, because an execution that is under way may still be undone. */
async function listProvided(state: Pick<SharedState, 'pin'>): Promise<string[]> {
  using pinned = await state.pin()
  const file = pinned?.tree.children.get(RECORD)
  if (pinned === undefined || file?.kind !== 'file' || file.size > RECORD_BYTES_MAX) return []
  const pieces = await Array.fromAsync(pinned.read(RECORD, file, RECORD_BYTES_MAX))
  return Buffer.concat(pieces).toString().split('\n').filter(Boolean)
}

/** @returns true if anything was removed */
export async function eraseOriginalData(dir: string, state: Pick<SharedState, 'pin'>): Promise<boolean> {
  const { bin, originalProgram } = contractPaths(dir)
  // The saved copy stays when the network returns to the original, as after a failed trial.
  const places = [join(originalProgram, 'bin'), ...((await isDeployed(dir)) ? [] : [bin])]
  let hasRemoved = false
  for (const place of places) {
    if ((await exists(join(place, SEED_DATA))) && (await removeSeedContent(place, await listProvided(state))))
      hasRemoved = true
  }
  return hasRemoved
}

/** What decides which stored programs a node still needs. */
export interface ProgramUse {
  deployments: Deployment[]
  approved: Hash | undefined
  /** The oldest kept ledger, and its time. */
  oldest: number
  oldestMs: number
  tipMs: number
}

/** Removes the stored programs that hold seed data and are older than the history. @returns their hashes */
export async function eraseStoredData(store: ProgramStore, use: ProgramUse): Promise<Hash[]> {
  const outlived = selectOutlived(use.deployments, use.oldest)
  const removed: Hash[] = []
  for (const hash of await store.list()) {
    const wasDeployed = use.deployments.some((each) => each.hash === hash)
    if (hash === use.approved || (wasDeployed && !outlived.includes(hash))) continue
    // One that never found its quorum has no ledger, so its age is that of its last use.
    if (await store.removeIfHoldsData(hash, wasDeployed ? use.tipMs : use.oldestMs)) removed.push(hash)
  }
  return removed
}
