/**
 * The access rule of a closed network. With `restrict` in hp.cfg, a node admits only validators, their guests and the
 * listed observers. Everybody else is a "stranger", and must learn nothing about the network or this node's addresses
 * from the protocols that run before admission.
 */

import type { Connection } from '@libp2p/interface'
import type { PublicKey } from '../../base/model/index.ts'
import { toPublicKey } from '../addresses/peer-id.ts'
import type { Context } from '../context.ts'
import type { HelloInfo } from '../types.ts'
import type { HelloDecision } from './hello.ts'

type Rules = Pick<Context, 'options' | 'members'>

export const RESTRICTED: HelloDecision = {
  accepted: false,
  code: 'restricted',
  reason:
    'this node takes only validators and the nodes that they admit: a validator can admit you with `hp-p2p peers admit`'
}

/** The same for a former validator, which has no other way to learn of it. Older releases know only this code. */
export const REMOVED: HelloDecision = { ...RESTRICTED, reason: 'the validators have removed this node' }

/** The reason in the goodbye to a connected peer that has become a stranger. All releases use these words. */
export const NO_LONGER_ADMITTED = 'no longer on the list of this node'

export function isRestricted({ options, members }: Rules, peer: PublicKey): boolean {
  if (!options.restrict || members.isValidator(peer)) return false
  return !options.observers.includes(peer) && options.node.isGuest?.(peer) !== true
}

export function refuseStranger({ options }: Rules, peer: PublicKey): HelloDecision {
  return options.node.wasRemoved?.(peer) === true ? REMOVED : RESTRICTED
}

/** For the protocols that are open before hello. */
export function isFromStranger(rules: Rules, connection: Connection): boolean {
  return isRestricted(rules, toPublicKey(connection.remotePeer) ?? '')
}

/**
 * Builds a hello that reveals nothing, by echoing the stranger's own description of the network. The protocol requires
 * a hello before the refusal, and an empty one would make the stranger report that the networks differ.
 */
export function helloForStranger({ publicKey, instance, timeMs }: HelloInfo, theirs: HelloInfo): HelloInfo {
  return { ...theirs, publicKey, instance, timeMs, agent: '', addresses: [], observed: '', alone: false, relay: false }
}
