/**
 * `hp-p2p forget-votes` on a running node. A validator that has lost its votes may give them up only if no ledger can
 * close otherwise, and no node has a later ledger, which it may have voted on. An operator must check that for a stopped
 * node. A running one checks it against the nodes that it knows.
 */

import { formatCount } from '../base/util/format.ts'
import { explainAbstention } from '../consensus/abstention.ts'
import type { PeerInfo } from '../network/index.ts'
import { AdminError } from './admin-api/index.ts'
import type { VotesOutcome } from './admin-api/votes.ts'
import { LOST_VOTES } from './diagnosis/absentees.ts'
import type { NodeView } from './node-view.ts'

type View = Pick<NodeView, 'chain' | 'engine' | 'ledgers' | 'network' | 'publicKey' | 'startedAtMs'>

const NAMED_MAX = 8

function nameSome(keys: string[], kind: string): string[] {
  if (keys.length === 0) return []
  const more = keys.length > NAMED_MAX ? ', …' : ''
  return [`${formatCount(keys.length, kind)} (${keys.slice(0, NAMED_MAX).join(', ')}${more})`]
}

/**
 * Returns the missing nodes, which may have later ledgers. Perhaps only one validator's backup knows an observer, and
 * its wait ends once any validator has forgotten its votes. So all validators wait with it.
 */
function listMissing({ chain, engine, network, publicKey }: View): string[] {
  const { awaitedObservers } = engine.status
  const others = chain.agreed.unl.filter((key) => key !== publicKey).map((key) => network.peer(key))
  const keysOf = (isMeant: (peer: PeerInfo) => boolean) => others.filter(isMeant).map((peer) => peer.publicKey)
  const absent = keysOf(({ isResponsive, seq }) => !isResponsive || seq === null)
  const waiting = keysOf(({ nonVotingReasons }) => nonVotingReasons?.includes('awaits-observers') === true)
  return [
    ...nameSome(absent, 'validator'),
    ...nameSome(awaitedObservers, 'observer'),
    ...nameSome(waiting, 'validator').map((names) => `the observers that \`hp-p2p status\` names on ${names}`)
  ]
}

/** Returns what may still bring later ledgers. `force` gives up missing nodes, but never the ledgers of one that is here. */
function listAwaited(node: View, force: boolean): string[] {
  const { seq: tip } = node.ledgers.tip()
  const ahead = node.network.peers().filter(({ connected, seq }) => connected && seq !== null && seq > tip)
  const sources = nameSome(
    ahead.map((peer) => peer.publicKey),
    'node'
  )
  const later = sources.map((names) => `the ledgers after ${tip}, from ${names}`)
  if (force) return later
  if (later.length === 0 && node.engine.status.isCatchingUp) later.push(`the ledgers after ${tip}`)
  return [...listMissing(node), ...later]
}

function hasRememberingQuorum({ chain, engine, network, publicKey }: View): boolean {
  const remembering = chain.agreed.unl.filter((key) => {
    if (key === publicKey) return false
    const { isResponsive, nonVotingReasons } = network.peer(key)
    return isResponsive && nonVotingReasons?.some((reason) => LOST_VOTES.includes(reason)) === false
  })
  return remembering.length >= engine.status.quorum
}

/** @param force goes on without the nodes that are missing */
export function forgetVotes(node: View, force = false): VotesOutcome {
  const { engine, ledgers, startedAtMs } = node
  const place = { seq: ledgers.tip().seq, startedAtMs }
  if (!engine.status.isValidator) return { outcome: 'observer', ...place }
  if (!engine.status.isHeldByLostVotes) {
    const { abstention } = engine.status
    if (abstention === null) return { outcome: 'votes', ...place }
    const why = explainAbstention(abstention.cause)
    throw new AdminError('refused', `this validator abstains because ${why}: \`hp-p2p status\` has the remedy`)
  }
  // They may know its old votes, and their ledgers end its abstention safely.
  if (hasRememberingQuorum(node)) return { outcome: 'not-needed', ...place }
  const awaited = listAwaited(node, force)
  if (awaited.length > 0) return { outcome: 'waits', awaited, ...place }
  // The restart closes the admin socket, so the answer must go out first.
  setImmediate(() => engine.forgetVotes())
  return { outcome: 'forgets', ...place }
}
