/**
 * Warnings about common mistakes in setting up a node, which the log shows at the start, and `status` and `doctor`
 * later.
 */

import { findWeakValidator } from '../../base/codec/index.ts'
import { BLAKE3_WARNINGS } from '../../base/crypto/index.ts'
import type { ConsensusConfig } from '../../base/model/index.ts'
import { LOG_EVENT } from '../../base/util/log-events.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { describeOwnAbstention, examineChain } from './after-restore.ts'
import { raise, toConditions, toSentence } from './check.ts'

/**
 * Finds signs that hp.cfg does not do what its operator meant. Its `unl` only sets the validators of a new network.
 * From then on, the validator list in the ledgers counts.
 */
export function examineSetup(
  node: Pick<NodeView, 'chain' | 'genesis' | 'publicKey' | 'config' | 'network'>
): DoctorCheck[] {
  const { genesis, publicKey, config, network } = node
  const { agreed } = node.chain
  const { peers } = config.network
  const isMember = agreed.unl.includes(publicKey)
  const hasOthers = agreed.unl.some((key) => key !== publicKey)
  // A node of the genesis UNL that is no member now was removed on purpose.
  const isMistaken = config.consensus.unl.includes(publicKey) && !genesis.config.unl.includes(publicKey)
  const notes = examineWeakKeys(agreed)
  if (!isMember && isMistaken) {
    notes.push(
      raise(
        'config-suspect',
        `\`unl\` in hp.cfg names this node, but the network's validator list does not: it is an observer and does not vote until a quorum of validators runs \`hp-p2p unl add <dir> ${publicKey}\``,
        'ask the validators to add it, or take it out of `unl`',
        { name: 'role' }
      )
    )
  }
  // A validator that is left alone by a recovery or a removal still names its former peers, and has made no mistake.
  const isFounder = genesis.config.unl.join() === publicKey && agreed.recoveredAt === undefined
  if (isFounder && isMember && !hasOthers && peers.length > 0 && network.connected().length === 0) {
    notes.push(
      raise(
        'no-peers',
        'this node is the only validator of its network, though `peers` in hp.cfg names others, none of which is connected. If they should form one network, run `hp-p2p invite` on the node that has your data, and let the others `hp-p2p join` in new directories'
      )
    )
  }
  if (hasOthers && peers.length === 0 && network.peers().every(({ address }) => address === null)) {
    notes.push(
      raise('no-peers', '`peers` in hp.cfg is empty, and no other node is known: this node waits for others to dial it')
    )
  }
  return notes
}

/** Only a network of the first release can have a validator with a weak key. */
function examineWeakKeys(agreed: ConsensusConfig): DoctorCheck[] {
  const weak = findWeakValidator(agreed)
  if (weak === null) return []
  return [
    raise(
      'weak-key',
      `the validator ${weak.key} has a key that ${weak.fault}. Its votes do not count: remove it with \`hp-p2p unl remove <dir> ${weak.key}\`. If the network began with this key, no new node can join`
    )
  ]
}

/** Logs the node's role and any setup warnings at its start. */
export function logStart(node: NodeView): void {
  const { engine, ledgers, log, networkId } = node
  const { agreed } = node.chain
  const { seq, hash } = ledgers.tip()
  const count = agreed.unl.length
  const role = engine.status.isValidator
    ? `validator, ${count === 1 ? 'the only one of its network' : `one of ${count}`}`
    : 'observer, which follows and serves users but does not vote'
  log.info({ event: LOG_EVENT.started, networkId, seq, lcl: hash }, `the node runs as ${role}`)
  if (engine.status.isValidator && engine.status.abstentionEndedBy === null) {
    log.warn('the journal (hist/journal) does not belong to these ledgers: earlier votes, if any, are forgotten')
  }
  for (const words of [...toConditions(examineChain(node)).map(toSentence), ...describeOwnAbstention(node)])
    log.warn(words)
  // An established validator gets no warning about absent peers, which may be down for good reasons.
  const isNew = seq === 0 || !engine.status.isValidator
  for (const { found } of isNew ? examineSetup(node) : examineWeakKeys(agreed)) log.warn(found)
  for (const words of BLAKE3_WARNINGS) log.warn(words)
}
