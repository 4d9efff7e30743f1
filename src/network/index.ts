/**
 * The peer-to-peer layer, built on libp2p. It keeps the node connected to the validators, also through NAT and relays,
 * and offers broadcast (gossip) and request/response streams to the rest of the node. It knows nothing of consensus
 * beyond the validator list (UNL). Start with network.ts for the interface, and assemble.ts for the components.
 * protocols/network.md specifies the behaviour on the wire. Importing this file does not load the transports.
 */

export { PeerTimes } from '../base/util/rates/peer-rates.ts'
export { parseAddress } from './addresses/addresses.ts'
export { groupOf } from './addresses/eviction.ts'
export { toPeerId, toPublicKey } from './addresses/peer-id.ts'
export type { DialOutcome, FailedDial } from './dial-outcome.ts'
export { NetworkError, RequestError } from './errors.ts'
export { DEFAULT_LIMITS } from './limits.ts'
export type { Network } from './network.ts'
export type { NonVotingReason } from './non-voting-reasons.ts'
export { DUPLICATE_KEY_ADVICE } from './peers/duplicate-keys.ts'
export { OLD_RELEASE } from './peers/versions.ts'
export type { RequestOptions } from './requests/client.ts'
export type { RequestHandler } from './requests/server.ts'
export { HELD } from './requests/server.ts'
export type {
  GossipValidation,
  HelloInfo,
  NetworkOptions,
  PeerInfo,
  ReachabilityInfo,
  RelayUse,
  SelfDescription,
  Topic
} from './types.ts'
export { withDeadline } from './wire/deadline.ts'
