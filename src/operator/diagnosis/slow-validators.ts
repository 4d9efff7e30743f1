/**
 * Explains to `status` and `doctor` why ledgers do not wait for a validator. Consensus calls it slow whenever its
 * messages come late, and takes it back only after a probation, which is counted in ledgers and so lasts minutes in a
 * quiet network. A warning is due only if neither distance nor a past outage explains that. Those two get a note.
 */

import type { PublicKey } from '../../base/model/index.ts'
import type { Absentee, SlowValidator } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { canJudgePace } from './lateness.ts'

type View = Pick<NodeView, 'chain' | 'engine' | 'network' | 'publicKey' | 'startedAtMs' | 'lateness'>

const TAKEN_BACK = 'the others wait for it again once it keeps up'
const SKIP_RELAY = 'forward its port for peers, so that it needs no relay'
const SPEED_UP = 'give it more CPU time, a faster disk or a better link'

/** A round trip makes a validator late if it exceeds the quorum's by about a tick of consensus. */
const FARTHER = { leastMs: 10, share: 1 / 4 }

/** Lists the slow validators, except those already reported as not voting for another reason than lag. */
export function findSlow(node: View, notVoting: readonly Absentee[]): SlowValidator[] {
  if (!canJudgePace(node)) return []
  return node.engine.status.slowValidators.flatMap((key) => {
    const absence = notVoting.find(({ publicKey }) => publicKey === key)
    if (absence !== undefined && absence.cause !== 'lagging') return []
    const persists = node.lateness.persists(key)
    const distanceMs = absence === undefined ? findDistanceMs(node, key) : null
    // A node cannot see how far the others are from each other, so it first waits whether it is taken back.
    if (distanceMs !== null && (persists || key !== node.publicKey)) return describeDistant(node, key, distanceMs)
    return persists ? describeSlow(node, key) : describeRecent(key, distanceMs)
  })
}

/**
 * Returns the validator's round trip if that can explain its lateness. For this node, it is that to the nearest quorum.
 * Only a link's shortest round trip counts, because an overloaded node also answers pings late.
 */
function findDistanceMs({ chain, engine, network, publicKey }: View, key: PublicKey): number | null {
  const trips = chain.agreed.unl.flatMap((each) => (each === publicKey ? [] : (network.peer(each).minLatencyMs ?? [])))
  const quorumMs = Math.max(0, ...trips.sort((a, b) => a - b).slice(0, engine.status.quorum - 1))
  const tripMs = key === publicKey ? quorumMs : (network.peer(key).minLatencyMs ?? 0)
  // Only a node that takes part in the ledgers knows the round trips among those that do.
  const usualMs = engine.status.isValidator && !engine.status.slowValidators.includes(publicKey) ? quorumMs : 0
  return tripMs - usualMs >= Math.max(FARTHER.leastMs, FARTHER.share * usualMs) ? Math.round(tripMs) : null
}

function describeDistant(node: View, publicKey: PublicKey, distanceMs: number): SlowValidator {
  const { relayed } = node.network.peer(publicKey)
  return {
    publicKey,
    explanation: 'distant',
    found: `is far away${formatLink(distanceMs, relayed)}: ledgers close without its proposals, and it still votes and serves its users`,
    remedy: relayed ? SKIP_RELAY : 'nothing needs repair, unless `hp-p2p status` on another validator warns of it'
  }
}

function describeRecent(publicKey: PublicKey, distanceMs: number | null): SlowValidator {
  const or = distanceMs === null ? '' : `, or is far away${formatLink(distanceMs, false)}`
  return {
    publicKey,
    explanation: 'recent',
    found: `has just returned or was held up${or}: for now, ledgers do not wait for it`,
    remedy: `nothing needs repair yet; ${TAKEN_BACK}`
  }
}

function describeSlow(node: View, publicKey: PublicKey): SlowValidator {
  if (publicKey === node.publicKey) {
    return {
      publicKey,
      found: 'is slow: ledgers close without its proposals, and its users wait longer',
      remedy: `compare the time of its executions and its round trips (\`hp-p2p peers\`) with those of the others, and ${SPEED_UP}; ${TAKEN_BACK}`
    }
  }
  const { relayed, latencyMs } = node.network.peer(publicKey)
  return {
    publicKey,
    found: `is slow: its proposals or votes keep coming late, so this node does not wait for it${formatLink(latencyMs, relayed)}`,
    remedy: `run \`hp-p2p doctor\` on that node, and ${relayed ? SKIP_RELAY : SPEED_UP}; ${TAKEN_BACK}`
  }
}

function formatLink(roundTripMs: number | null, relayed: boolean | null): string {
  return roundTripMs === null ? '' : ` (round trip ${Math.round(roundTripMs)} ms${relayed ? ', through a relay' : ''})`
}
