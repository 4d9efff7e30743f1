/**
 * Explains to the operator which validators do not vote, why, and what to do about each. voters.ts finds the cause, and
 * this file turns it into text for `status` and `doctor`. The remedy depends on whether ledgers still close. No text
 * comes from a peer, so a hostile peer cannot give the operator instructions.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { explainAbstention, isAbstentionCause } from '../../consensus/abstention.ts'
import type { NonVotingReason } from '../../network/index.ts'
import type { Absentee } from '../admin-api/index.ts'
import { type NodeView, quorumNeeded } from '../node-view.ts'
import { canJudgePace } from './lateness.ts'
import { IF_MOVED, mayLackPath } from './missing-peers.ts'
import { type Obstacle, Voters, type VotersView } from './voters.ts'

/**
 * The reasons for which a validator abstains because it may have lost its earlier votes. `forget-votes` clears them.
 */
export const LOST_VOTES: readonly NonVotingReason[] = ['journal-lost', 'ledgers-lost', 'parent-replaced']

/** The causes of a validator that runs, and lacks only a connection. */
const APART: readonly Obstacle['cause'][] = ['unreachable', 'cut-off', 'banned', 'shut-out']

/** A saturated link drops healthy peers. Latencies do not show it, since pings fail too, but the node falls behind. */
const BEHIND_LEDGERS = 10
const OF_SLOW_LINK: readonly Obstacle['cause'][] = ['down', 'unreachable', 'frozen']
const CHECK_OWN_LINK = "this node is itself behind, so first check this machine's link and load; if they are fine: "

const NO_MORE_PAUSES =
  'it has been behind for so long that this node hardly slows down for it any more: give it a faster machine, or lower the load'

const ASK_IT = '`hp-p2p doctor` on that node'

/** Whether ledgers close without the absent validators. */
type Outlook = 'closes' | 'halted' | 'too-few-remember' | 'halted-until-votes-are-forgotten'

/**
 * @param isStalled true if no ledger has closed for a long time
 * @param mayLackLedgers true if another node may yet bring later ledgers
 */
export function findAbsentees(
  node: VotersView & Pick<NodeView, 'config' | 'startedAtMs' | 'engine'>,
  isStalled: boolean,
  mayLackLedgers = false
): Absentee[] {
  const { unl } = node.chain.agreed
  const size = { validators: unl.length, quorum: quorumNeeded(node) }
  const voters = new Voters(node, isStalled)
  const absent = unl.flatMap((publicKey) => {
    const obstacle = voters.findObstacle(publicKey, size)
    if (obstacle?.cause === 'unheard' && !isStalled && !canJudgePace(node)) return []
    return obstacle === null ? [] : [{ publicKey, obstacle }]
  })
  const spare = size.validators - size.quorum
  const withLostVotes = absent.filter(({ obstacle }) => hasLostVotes(obstacle))
  let outlook: Outlook = absent.length > spare ? 'halted' : 'closes'
  // Forgetting votes risks a fork, so it is advised only when no other validator's return would help.
  const isStuck = isStalled && !mayLackLedgers
  const isComplete = absent.every(({ obstacle }) => obstacle.cause === 'self-reported')
  if (withLostVotes.length > spare)
    outlook = isStuck && isComplete ? 'halted-until-votes-are-forgotten' : 'too-few-remember'
  // A restore or a recovery beside validators that still run may fork the chain, and a path would have been enough.
  const mayRun = ({ publicKey, obstacle }: (typeof absent)[number]): boolean =>
    obstacle.cause === 'down' ? mayLackPath(voters.peer(publicKey), node.network) : APART.includes(obstacle.cause)
  // A node that reaches no other validator may itself be the one that is cut off.
  const hasWitness = node.network.peers().some(({ inUnl, isResponsive }) => inUnl && isResponsive)
  const isHaltSure =
    isStuck && hasWitness && node.engine.status.isValidator && absent.filter((each) => !mayRun(each)).length > spare
  // A lone validator has no other to wait for, so a standstill would prove nothing more.
  const isAlone = size.validators === 1 && node.engine.status.isValidator && !mayLackLedgers
  const isBehind = node.network
    .peers()
    .some(({ inUnl, connected, seq }) => inUnl && connected && (seq ?? 0) > node.engine.status.tip.seq + BEHIND_LEDGERS)
  const advise = (key: PublicKey, obstacle: Obstacle): string => {
    const hasBacklog = obstacle.cause === 'self-reported' && obstacle.reason === 'backlog'
    if (hasBacklog && node.engine.status.hasSpentPauses(key)) return NO_MORE_PAUSES
    if (isAlone && hasLostVotes(obstacle)) return adviseAlone(node.config.dir)
    const first = isBehind && OF_SLOW_LINK.includes(obstacle.cause) ? CHECK_OWN_LINK : ''
    return first + adviseOn(obstacle, outlook, isHaltSure)
  }
  return absent.map(({ publicKey, obstacle }) => ({
    publicKey,
    cause: nameCause(obstacle),
    found: describeObstacle(obstacle),
    remedy: advise(publicKey, obstacle)
  }))
}

const adviseAlone = (dir: string): string =>
  `it is the only validator, so requests wait: if no node and no backup has later ledgers, run \`hp-p2p forget-votes ${shellWord(dir)}\``

function hasLostVotes(obstacle: Obstacle): boolean {
  return obstacle.cause === 'self-reported' && LOST_VOTES.includes(obstacle.reason)
}

function nameCause(obstacle: Obstacle): Absentee['cause'] {
  if (obstacle.cause === 'cut-off') return 'unreachable'
  if (obstacle.cause === 'unheard') return 'silent'
  if (obstacle.cause === 'shut-out') return 'refused'
  if (obstacle.cause !== 'self-reported') return obstacle.cause
  return isAbstentionCause(obstacle.reason) || obstacle.reason === 'other' ? 'silent' : 'lagging'
}

/** Completes a sentence that begins with the node's name. */
export function describeObstacle(obstacle: Obstacle): string {
  switch (obstacle.cause) {
    case 'down':
      return 'is not connected to this node'
    case 'unreachable':
      return 'is not connected to this node, though other validators reach it'
    case 'cut-off':
      return 'is connected to this node, but reaches too few of the other validators'
    case 'banned':
      return 'is banned on this node'
    case 'refused': {
      const refusal = obstacle.by === 'us' ? 'this node refuses it' : 'it refuses this node'
      return `runs, but ${refusal}${obstacle.isOverRecovery ? ' because of a recovery' : ''}`
    }
    case 'shut-out':
      return 'runs, but takes only validators and the nodes that they admit, and counts this node as neither'
    case 'frozen':
      return 'is connected, but has stopped answering'
    case 'too-old':
      return 'runs a release that is too old for this network'
    case 'lagging':
      return `is not in sync yet${obstacle.seq === null ? '' : `: it is at ledger ${obstacle.seq} of ${obstacle.tip}`}`
    case 'unheard':
      return 'is connected, but sends no votes'
    case 'self-reported':
      return describeNonVotingReason(obstacle.reason)
  }
}

function describeNonVotingReason(reason: NonVotingReason): string {
  if (isAbstentionCause(reason)) return `abstains: ${explainAbstention(reason)}`
  return {
    'no-state': 'lacks the agreed state',
    'no-program': 'lacks the deployed program',
    backlog: 'is behind with its executions',
    'cannot-execute': 'is behind, and cannot execute',
    unconfirmed: 'has not shown that it computes the agreed results',
    'awaits-observers': 'waits for observers that may have a newer backup',
    'observer-history':
      'keeps only 5000 ledgers, as an observer does: set "history" in its hp.cfg to "full", or to another limit, and restart it',
    other: 'does not vote, for a reason that only a newer release knows'
  }[reason]
}

/** @param isHaltSure false while ledgers may soon close, while a missing path may explain the halt, and on an observer */
function adviseOn(obstacle: Obstacle, outlook: Outlook, isHaltSure: boolean): string {
  switch (obstacle.cause) {
    case 'down': {
      const start = 'start it with `hp-p2p run`; if it runs, check its address and firewall'
      if (outlook !== 'closes' && !isHaltSure) return `${start}; ${IF_MOVED}`
      const ifGone =
        outlook === 'closes'
          ? '`hp-p2p unl remove` it'
          : '`hp-p2p restore` its backup, or as a last resort `hp-p2p recover` the network'
      return `${start}; if it is gone for good, ${ifGone}`
    }
    case 'unreachable':
      return 'if it still runs, check firewalls and `restrict` between the two nodes; `hp-p2p peers` shows what was tried'
    case 'cut-off':
      return `check firewalls between the validators; ${ASK_IT} names the validators that it cannot reach`
    case 'banned':
      return '`hp-p2p peers` shows why, and `hp-p2p peers unban` lets it in again'
    case 'refused': {
      if (!obstacle.isOverRecovery) return '`hp-p2p peers` shows the reason'
      const refused = obstacle.by === 'us' ? 'that' : 'this'
      return `if the operators confirm the recovery, stop ${refused} node and run on it the \`hp-p2p recover --accept\` command that \`hp-p2p peers\` shows`
    }
    case 'shut-out':
      return "ask a validator's operator to run `hp-p2p peers admit` with this node's key, which `hp-p2p id` shows"
    case 'frozen':
      return 'check its machine and its link, and restart it if it hangs'
    case 'too-old':
      return 'install the current release of hp-p2p on it'
    case 'lagging':
      return `wait while it catches up; if it does not, run ${ASK_IT}`
    case 'unheard':
      return `run ${ASK_IT}, and read its log`
    case 'self-reported':
      return adviseOnNonVoting(obstacle.reason, outlook)
  }
}

function adviseOnNonVoting(reason: NonVotingReason, outlook: Outlook): string {
  if (LOST_VOTES.includes(reason)) {
    if (outlook === 'closes') return 'wait, and keep the other validators running: it votes again within about a minute'
    if (outlook === 'halted')
      return 'it votes again after ledgers have closed without it: bring back the other validators'
    if (outlook === 'too-few-remember')
      return 'too few validators remember their votes: start all nodes; if no ledger closes then, the next step appears here. If a node is lost, see "Lost votes" in docs/recovery.md'
    return 'too few validators remember their votes: start all nodes, the observers too, and run `hp-p2p forget-votes` on each validator that abstains'
  }
  if (isAbstentionCause(reason))
    return 'it repairs the ledger from peers; if no peer has that ledger, stop the node and give it an export with `hp-p2p ledger import`'
  if (reason === 'backlog')
    return 'wait, and stop no other validator; `hp-p2p status` on that node says whether it gains'
  if (reason === 'observer-history') return 'it then fetches the ledgers that it lacks'
  return reason === 'other' || reason === 'unconfirmed' || reason === 'cannot-execute'
    ? `run ${ASK_IT}`
    : `it fetches that from peers; if this persists, ${ASK_IT} says why`
}
