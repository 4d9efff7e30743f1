/**
 * The peer-to-peer layer, built on libp2p. It keeps the node connected to the validators, also through NAT and relays,
 * and offers broadcast (gossip) and request/response streams to the rest of the node. It knows nothing of consensus
 * beyond the validator list (UNL). Start with network.ts for the interface, and assemble.ts for the components.
 * protocols/network.md specifies the behaviour on the wire. Importing this file does not load the transports.
 */

export { PeerTimes } from '../base/util/rates/peer-rates.js'
export { parseAddress } from './addresses/addresses.js'
export { groupOf } from './addresses/eviction.js'
export { toPeerId, toPublicKey } from './addresses/peer-id.js'
export type { DialOutcome, FailedDial } from './dial-outcome.js'
export { NetworkError, RequestError } from './errors.js'
export { DEFAULT_LIMITS } from './limits.js'
export type { Network } from './network.js'
export type { NonVotingReason } from './non-voting-reasons.js'
export { DUPLICATE_KEY_ADVICE } from './peers/duplicate-keys.js'
export { OLD_RELEASE } from './peers/versions.js'
export type { RequestOptions } from './requests/client.js'
export type { RequestHandler } from './requests/server.js'
export type {
  GossipValidation,
  HelloInfo,
  NetworkOptions,
  PeerInfo,
  ReachabilityInfo,
  RelayUse,
  SelfDescription,
  Topic
} from './types.js'
export { withDeadline } from './wire/deadline.js'
