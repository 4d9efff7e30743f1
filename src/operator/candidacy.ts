/**
 * Runs on a node that has joined with an invitation to become a validator. While the node is in sync and could vote, it
 * reports that to the connected validators every second. They then approve its addition (governance/invitations.ts).
 * The loop ends when the node is a validator or the invitation has expired.
 */

import type { PublicKey } from '../base/model/index.js'
import { pause } from '../base/util/pause.js'
import { USUAL_BACKLOG } from '../engine/replication/execution/backlog.js'
import { loadClaim, saveClaim, sendClaim } from '../governance/join/claims.js'
import type { NodeView } from './node-view.js'

const INTERVAL_MS = 1000

/** Resolves immediately on a node without an invitation. */
export async function seekAdmission(node: NodeView, isSynced: () => boolean): Promise<void> {
  const { ledgers, chain, network, peers, publicKey, signal, log } = node
  const claim = await loadClaim(ledgers)
  if (claim === null) return
  const asking = new Set<PublicKey>()
  while (!signal.aborted && !chain.isValidator(publicKey) && Date.now() < claim.expiresMs) {
    const isReady = isSynced() && couldVote(node)
    for (const peer of isReady ? peers.validators().filter((key) => !asking.has(key)) : []) {
      asking.add(peer)
      void sendClaim(network, peer, claim, 'ready', signal)
        .catch((error: unknown) => log.debug({ err: error, peer }, 'a validator has not taken the invitation'))
        .finally(() => asking.delete(peer))
    }
    await pause(INTERVAL_MS, signal)
  }
  if (signal.aborted) return
  const outcome = node.config.network.restrict
    ? `the closed network shuts this node out until a validator runs \`hp-p2p peers admit <dir> ${publicKey}\`. It then`
    : 'this node'
  if (!chain.isValidator(publicKey))
    log.warn(
      `the invitation has expired: ${outcome} stays an observer until a quorum of validators runs \`hp-p2p unl add <dir> ${publicKey}\``
    )
  await saveClaim(ledgers, null)
}

/** A node whose contract fails, perhaps for lack of an interpreter, would void the executions of a small network. */
function couldVote({ executor, backlog, programs, stateRepair }: NodeView): boolean {
  const isBusy = backlog.size > USUAL_BACKLOG || programs.problem !== null || stateRepair.copy?.running === true
  return !isBusy && executor.isInAgreement
}
