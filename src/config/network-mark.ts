/**
 * Keeps a directory from founding a second network. An empty hist/ looks the same before the first start and after its
 * volume was lost or not mounted, so the directory records its network in cfg/, beside the key that has voted there.
 *
 * The mark is written only after the genesis is on disk. So a mark without a genesis always means a loss.
 * A read-only cfg/ gets no mark, and so founds no network at all.
 */

import { access, constants, readFile } from 'node:fs/promises'
import type { Hash } from '../base/model/index.ts'
import { isReadOnly, replaceFile } from '../base/util/durable-file.ts'
import { exists, listIfThere } from '../base/util/files.ts'
import { NodeError } from '../base/util/node-error.ts'
import { contractPaths } from './paths.ts'

/** Returns null if the directory has had no network, and '' if it is unknown which one it had. */
export async function readMark(dir: string): Promise<string | null> {
  const { networkMark, log } = contractPaths(dir)
  // Release 0.12 wrote no mark. But the first execution, which needs a genesis, creates this log even without output.
  if (!(await exists(networkMark))) return (await exists(`${log}/contract.stdout.log`)) ? '' : null
  // Configuration management may have given the file to root.
  const text = await readFile(networkMark, 'utf8').catch(() => '')
  return /^[0-9a-f]{64}$/.exec(text.trim())?.[0] ?? ''
}

export async function markNetwork(dir: string, networkId: Hash): Promise<void> {
  if ((await readMark(dir)) === networkId) return
  await replaceFile(contractPaths(dir).networkMark, `${networkId}\n`).catch((error: unknown) => {
    if (!isReadOnly(error)) throw error
  })
}

export const LOST_HISTORY_REMEDY =
  'mount its volume, or put it back. If it is lost, run `hp-p2p join` with this directory and the address of another node, and the node keeps its key. Without another node, see "A lost history" in docs/recovery.md'

const describeLoss = (dir: string): string =>
  `${contractPaths(dir).hist} has no ledgers, but this directory already belongs to a network, and would found a second one`

/** Other checks explain a directory that this user cannot read. */
async function lacksGenesis(dir: string): Promise<boolean> {
  const names = await listIfThere(contractPaths(dir).hist).catch(() => null)
  return names !== null && !names.includes('ledgers') && !names.includes('ledgers.genesis')
}

/** Returns the cause if hist/ has lost both the ledgers and the copy of the genesis. It opens no store. */
export async function findLostHistory(dir: string): Promise<string | null> {
  return (await lacksGenesis(dir)) && (await readMark(dir).catch(() => null)) !== null ? describeLoss(dir) : null
}

async function requireFirstFounding(dir: string): Promise<void> {
  if ((await readMark(dir)) !== null) throw new NodeError(`${describeLoss(dir)}: ${LOST_HISTORY_REMEDY}`)
  const { cfg, hist } = contractPaths(dir)
  if (await access(cfg, constants.W_OK).then(() => false, isReadOnly))
    throw new NodeError(
      `${hist} has no ledgers, and ${cfg} is read-only, so nothing shows whether this directory already belongs to a network. If it is new, make that folder writable for the first start. Otherwise the ledgers are missing: ${LOST_HISTORY_REMEDY}`
    )
}

/** Call this before anything is written into hist/, which may be the mount point of a missing volume. @throws NodeError */
export async function refuseLostHistory(dir: string): Promise<void> {
  if (await lacksGenesis(dir)) await requireFirstFounding(dir)
}

/**
 * @param stored the network of the ledger store, or null if that has no genesis
 * @throws NodeError if the directory is marked with another network
 */
export async function requireMarkedNetwork(dir: string, stored: Hash | null): Promise<void> {
  if (stored === null) return await requireFirstFounding(dir)
  const marked = await readMark(dir)
  if (!marked || marked === stored) return
  const { hist, networkMark } = contractPaths(dir)
  throw new NodeError(
    `${hist} has the ledgers of network ${stored}, but ${networkMark} names ${marked}: mount this node's own volume, or delete that file if these are its ledgers`
  )
}
