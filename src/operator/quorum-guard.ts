/**
 * Prevents changes of the validator list (UNL) or of the threshold that would halt the network. Such a halt could not
 * be undone by another change, because that needs a quorum too. For example, adding a validator that is offline may
 * raise the quorum above the number of validators that vote.
 *
 * The check runs twice: when the operator gives an approval, and again for every proposal that would carry it, because
 * validators may fail while the approval waits for other operators. voters.ts judges who would vote, and
 * resilience/judge.ts whether they would hear each other: a removed validator may have been their only relay.
 */

import type { ConfigApproval, ConsensusConfig, PublicKey } from '../base/model/index.ts'
import { abbreviate } from '../base/util/format.ts'
import { applyApprovals, isFulfilled } from '../consensus/approvals.ts'
import { quorumOf } from '../consensus/quorum.ts'
import { SECOND_RELAY } from './admin-api/resilience-words.ts'
import { describeObstacle } from './diagnosis/absentees.ts'
import { type Obstacle, type UnlSize, Voters } from './diagnosis/voters.ts'
import { judgeChange, listRelays, type NetworkMap } from './resilience/judge.ts'
import { mapTopology, type TopologyView } from './resilience/topology.ts'

type Unl = Pick<ConsensusConfig, 'unl' | 'threshold'>

const NAMED_MAX = 5

function sizeOf(validators: number, threshold: number): UnlSize {
  return { validators, quorum: quorumOf(validators, threshold) }
}

function changesQuorum(approval: ConfigApproval): boolean {
  return 'key' in approval || (approval.kind === 'set' && approval.name === 'threshold')
}

/**
 * Returns why the operator should not approve this, or null. `next` is the config that would result. A new validator need
 * not be ready yet, because its approval is held back until it is.
 */
export function checkApprovalSafety(node: TopologyView, approval: ConfigApproval, next: Unl): string | null {
  const voters = new Voters(node)
  const obstacle = approval.kind === 'add-validator' ? findObstacle(voters, approval.key, next) : null
  if (obstacle === null || approval.kind !== 'add-validator') return checkQuorum(node, voters, next)
  if (obstacle.cause !== 'too-old' && obstacle.cause !== 'banned') return null
  // The last error may quote the peer. `checkProposalSafety` omits it, because the console shows its result to anybody.
  const { lastError } = node.network.peer(approval.key)
  const found = describeCandidate(approval.key, obstacle)
  return lastError === null ? found : `${found} (last error: ${lastError})`
}

/** True if the node would vote once it is added. */
export function isReadyToVote(node: TopologyView, key: PublicKey): boolean {
  const next = applyApprovals(node.chain.agreed, [{ kind: 'add-validator', key }])
  return findObstacle(new Voters(node), key, next) === null
}

/**
 * Returns why a proposal should not carry the approval now, or null. Other validators may approve other changes, so a ledger can
 * fulfil it together with any part of the `carried` approvals. A quorum must vote after each of these outcomes.
 */
export function checkProposalSafety(
  node: TopologyView,
  approval: ConfigApproval,
  carried: readonly ConfigApproval[]
): string | null {
  const { agreed } = node.chain
  if (!changesQuorum(approval) || isFulfilled(approval, agreed)) return null
  const voters = new Voters(node)
  const next = applyApprovals(agreed, [approval])
  if (approval.kind === 'add-validator') {
    const obstacle = findObstacle(voters, approval.key, next)
    if (obstacle !== null) return describeCandidate(approval.key, obstacle)
  }
  const open = carried.filter((other) => changesQuorum(other) && !isFulfilled(other, next))
  for (const outcome of listWorstOutcomes(voters, next, open, listRelays(mapTopology(node, voters)))) {
    const lost = checkQuorum(node, voters, outcome)
    if (lost !== null) return lost
  }
  return null
}

/** For each number of additions and removals, the worst outcome adds those that do not vote and removes those that do, relays first. */
function* listWorstOutcomes(
  voters: Voters,
  { unl, threshold }: Unl,
  approvals: ConfigApproval[],
  relays: PublicKey[]
): Generator<Unl> {
  const keysOf = (kind: ConfigApproval['kind']): PublicKey[] =>
    approvals.flatMap((approval) => (approval.kind === kind && 'key' in approval ? [approval.key] : []))
  const joining = keysOf('add-validator')
  const leaving = keysOf('remove-validator').sort((a, b) => Number(relays.includes(b)) - Number(relays.includes(a)))
  for (const percent of [
    threshold,
    ...approvals.flatMap((approval) => (approval.kind === 'set' ? [approval.value] : []))
  ]) {
    for (let added = 0; added <= joining.length; added++) {
      // No ledger removes the last validator.
      for (let removed = 0; removed <= leaving.length && removed < unl.length + added; removed++) {
        const size = sizeOf(unl.length + added - removed, percent)
        const votes = (key: PublicKey): number => Number(voters.findObstacle(key, size) === null)
        const dropped = [...leaving].sort((a, b) => votes(b) - votes(a)).slice(0, removed)
        const admitted = [...joining].sort((a, b) => votes(a) - votes(b)).slice(0, added)
        yield { unl: [...unl.filter((key) => !dropped.includes(key)), ...admitted], threshold: percent }
      }
    }
  }
}

function findObstacle(voters: Voters, candidate: PublicKey, { unl, threshold }: Unl): Obstacle | null {
  return voters.findObstacle(candidate, sizeOf(unl.length, threshold))
}

const describeCandidate = (key: PublicKey, obstacle: Obstacle): string =>
  `${abbreviate(key)} ${describeObstacle(obstacle)}`

/** Returns an error message if too few of these validators would vote and hear each other, or null. */
function checkQuorum(node: TopologyView, voters: Voters, next: Unl): string | null {
  const { unl, threshold } = next
  const map = topologyForChange(node, voters, next)
  const { closes, together } = judgeChange(map, next)
  if (closes !== false) return null
  const size = sizeOf(unl.length, threshold)
  const absent = unl.flatMap((key) => {
    const obstacle = voters.findObstacle(key, size)
    return obstacle === null ? [] : [`${abbreviate(key)} ${describeObstacle(obstacle)}`]
  })
  const voting = unl.length - absent.length
  const halt = `the network would halt: it would need ${size.quorum} of ${unl.length} validators to close a ledger`
  if (voting >= size.quorum) return `${halt}, and only ${together} would be in touch${explainLostPaths(map, next)}`
  const more = absent.length > NAMED_MAX ? [`and ${absent.length - NAMED_MAX} more`] : []
  return `${halt}, and only ${voting} would vote (${[...absent.slice(0, NAMED_MAX), ...more].join('; ')})`
}

/** A halt cannot be undone, so a validator counts only if it is known to vote. */
function topologyForChange(node: TopologyView, voters: Voters, { unl }: Unl): NetworkMap {
  const map = mapTopology(node, voters, unl)
  return { ...map, votes: (...question) => map.votes(...question) ?? false }
}

/** Finds a guest that would be shut out with its host, and whose relay would keep the validators in touch. */
function findGuestToKeep(map: NetworkMap, next: Unl, shutOut: PublicKey[]): PublicKey | undefined {
  const known = new Set([...map.reports.values()].flatMap(({ relays }) => relays ?? []).map(({ relay }) => relay))
  return shutOut
    .filter((key) => known.has(key) && !map.validators.includes(key))
    .find(
      (guest) => judgeChange({ ...map, shutOut: () => shutOut.filter((key) => key !== guest) }, next).closes !== false
    )
}

function explainLostPaths(map: NetworkMap, next: Unl): string {
  const shutOut = map.shutOut(next.unl)
  const relays = listRelays(map).filter((key) => shutOut.includes(key))
  const names = (keys: PublicKey[]): string =>
    keys
      .slice(0, NAMED_MAX)
      .map((key) => abbreviate(key))
      .join(', ')
  if (relays.length > 0) {
    const guest = findGuestToKeep(map, next, shutOut)
    const remedy =
      guest === undefined
        ? SECOND_RELAY
        : `keep an admitted node as their relay, with \`hp-p2p peers admit <dir> ${guest.slice(0, 16)}\` on a validator that stays`
    return `, because the closed network would shut out their relay ${names(relays)}: first ${remedy}`
  }
  return `, because they lack links to each other, and only validators forward messages: first ${SECOND_RELAY}`
}

/** Returns a note if it is not known whether the validators would still hear each other after a removal. */
export function describeUnknownPaths(node: TopologyView, next: Unl): string[] {
  const { closes } = judgeChange(topologyForChange(node, new Voters(node), next), next)
  if (closes !== null) return []
  return [
    'it is not known whether the other validators need this one as their relay: `hp-p2p peers` on each shows that'
  ]
}
