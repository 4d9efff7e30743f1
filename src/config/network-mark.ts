/**
 * Keeps a directory from founding a second network. An empty hist/ looks the same before the first start and after its
 * volume was lost or not mounted, so the directory records its network in cfg/, beside the key that has voted there.
 *
 * The mark is written only after the genesis is on disk. So a mark without a genesis always means a loss.
 */

import { readFile } from 'node:fs/promises'
import type { Hash } from '../base/model/index.js'
import { replaceFile } from '../base/util/durable-file.js'
import { ifThere, listIfThere } from '../base/util/files.js'
import { NodeError } from '../base/util/node-error.js'
import { contractPaths } from './paths.js'

/** Returns null without a mark, and '' for a damaged one, which still shows that the directory has had a network. */
async function readMark(dir: string): Promise<string | null> {
  const text = await ifThere(readFile(contractPaths(dir).networkMark, 'utf8'))
  return text === null ? null : (/^[0-9a-f]{64}$/.exec(text.trim())?.[0] ?? '')
}

export async function markNetwork(dir: string, networkId: Hash): Promise<void> {
  if ((await readMark(dir)) !== networkId) await replaceFile(contractPaths(dir).networkMark, `${networkId}\n`)
}

export const LOST_HISTORY_REMEDY =
  'mount its volume, or put it back. If it is lost, restore a backup into a new directory, or see "A lost history" in docs/recovery.md'

const describeLoss = (dir: string): string =>
  `${contractPaths(dir).hist} has no ledgers, but this directory already belongs to a network, and would found a second one`

/** Returns the cause if hist/ has lost both the ledgers and the copy of the genesis. It opens no store. */
export async function findLostHistory(dir: string): Promise<string | null> {
  // Other checks explain a directory that this user cannot read.
  const names = await listIfThere(contractPaths(dir).hist).catch(() => null)
  if (names === null || names.includes('ledgers') || names.includes('ledgers.genesis')) return null
  return (await readMark(dir).catch(() => null)) === null ? null : describeLoss(dir)
}

/** Call this before anything is written into hist/, which may be the mount point of a missing volume. @throws NodeError */
export async function refuseLostHistory(dir: string): Promise<void> {
  const cause = await findLostHistory(dir)
  if (cause !== null) throw new NodeError(`${cause}: ${LOST_HISTORY_REMEDY}`)
}

/**
 * @param stored the network of the ledger store, or null if that has no genesis
 * @throws NodeError if the directory is marked with another network
 */
export async function requireMarkedNetwork(dir: string, stored: Hash | null): Promise<void> {
  const marked = await readMark(dir)
  if (marked === null) return
  if (stored === null) throw new NodeError(`${describeLoss(dir)}: ${LOST_HISTORY_REMEDY}`)
  if (marked === '' || marked === stored) return
  const { hist, networkMark } = contractPaths(dir)
  throw new NodeError(
    `${hist} has the ledgers of network ${stored}, but ${networkMark} names ${marked}: mount this node's own volume, or delete that file if these are its ledgers`
  )
}
