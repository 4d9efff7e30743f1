/**
 * Runs on a node that has joined with an invitation to become a validator. While the node is in sync and could vote, it
 * reports that to the connected validators every second. They then approve its addition (governance/invitations.ts).
 * Before that, it reports its progress, which renews the invitation.
 * The loop ends when the node is a validator or the invitation has expired.
 */

import type { PublicKey } from '../base/model/index.ts'
import { pause } from '../base/util/pause.ts'
import { USUAL_BACKLOG } from '../engine/api/status.ts'
import { loadClaim, renewExpiry, saveClaim, sendClaim } from '../governance/join/claims.ts'
import type { NodeView } from './node-view.ts'

const INTERVAL_MS = 1000

/** Resolves immediately on a node without an invitation. */
export async function seekAdmission(node: NodeView, isSynced: () => boolean): Promise<void> {
  const { ledgers, chain, network, engine, publicKey, signal, log } = node
  const claim = await loadClaim(ledgers)
  if (claim === null) return
  const asking = new Set<PublicKey>()
  let progress: string | null = null
  while (!signal.aborted && !chain.isValidator(publicKey) && Date.now() < claim.expiresMs) {
    const isReady = isSynced() && couldVote(node)
    const before: string | null = progress
    progress = describeProgress(node)
    const hasAdvanced = !isReady && progress !== before
    if (hasAdvanced && renewExpiry(claim.expiresMs) > claim.expiresMs) {
      claim.expiresMs = renewExpiry(claim.expiresMs)
      await saveClaim(ledgers, claim)
    }
    // A node that is behind does not know the present validators.
    const told = isReady ? engine.status.connectedValidators : hasAdvanced ? network.connected() : []
    for (const peer of told.filter((key) => !asking.has(key))) {
      asking.add(peer)
      void sendClaim(network, peer, claim, isReady ? 'ready' : 'take', signal)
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

/** Changes while the node catches up, but not while it merely follows the network. */
function describeProgress({ ledgers, engine }: NodeView): string {
  const { seq } = ledgers.tip()
  const { copy } = engine.status.stateRepair
  return [
    engine.status.targetSeq > seq + USUAL_BACKLOG && seq,
    engine.status.backlog > USUAL_BACKLOG && engine.status.nextToExecute,
    copy?.running === true && copy.progress?.doneBytes
  ].join()
}

/** A node whose contract fails, perhaps for lack of an interpreter, would void the executions of a small network. */
function couldVote({ engine, programs }: NodeView): boolean {
  const isBusy =
    engine.status.backlog > USUAL_BACKLOG ||
    programs.problem !== null ||
    engine.status.stateRepair.copy?.running === true
  return !isBusy && engine.status.isInAgreement
}
