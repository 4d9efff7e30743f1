/** What an operator has put into state/ by hand becomes the network's initial state, which every peer can fetch. */
import type { Logger } from 'pino'
import { isReachable } from '../../base/util/files.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { contractPaths, type NodeConfig } from '../../config/index.ts'
import { forEachFile } from './files.ts'
import { findSecretKey, HOLDS_INTEGRATIONS, HOLDS_NODE_KEY, listFilesBelow } from './secret-keys.ts'

/**
 * Searches the state of a node that has never run for secret keys. Another node's key gets only a warning, because a
 * founder must begin with the same state as the others.
 *
 * @throws NodeError if the state holds this node's key
 */
export async function checkStateBeforeFirstStart({ dir, keys }: NodeConfig, log: Logger): Promise<void> {
  const { state, ledgers, snapshot } = contractPaths(dir)
  if ((await isReachable(ledgers)) || (await isReachable(snapshot))) return
  // A state that cannot be read does not start either, and its scan names the remedy.
  const files = await listFilesBelow(state).catch(() => [])
  await forEachFile(files, async (place) => {
    const owner = await findSecretKey(place, [keys.secretKey]).catch(() => null)
    if (owner === 'known')
      throw new NodeError(`${place} holds this node's secret key, and every peer could fetch it: move it out of state/`)
    if (owner === 'node') log.warn(`${place} ${HOLDS_NODE_KEY}, and every peer can fetch it: give that node a new key`)
    if (owner === 'integration')
      log.warn(`${place} ${HOLDS_INTEGRATIONS}, and every peer can fetch it: remove them, and add new ones`)
  })
}
