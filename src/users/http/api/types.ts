/** The interface between the HTTP API and the node. `src/users/http/service` implements it. */
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import type { Reads } from '../../reads/types.ts'
import type { Requests } from '../../requests/types.ts'

/** What may change from ledger to ledger. */
export interface NetworkFacts {
  fullNetworkId: string
  ledger: { seq: number; timeMs: number }
  wireVersion: number
  takesRequests: boolean
  signedOnly: boolean
  /** The largest batch that this node takes. */
  inputBytes: number
}

/** What the API needs of the node. */
export interface ApiNode {
  networkId: Hash
  nodeKey: PublicKey
  /** The recoveries that the node accepts, as its WebSocket's challenge names them. */
  recoveries: readonly Hash[]
  requests: Requests
  reads: Omit<Reads, 'toldSeq'>
  facts(): NetworkFacts
  /** True if the program in force asks for unsigned HTTP requests also where the network takes only signed inputs. */
  invitesOneTimeUsers(): boolean
  /** True if the program in force reads frames, as the contract libraries do. Rejects with an HttpError. */
  readsFrames(): Promise<boolean>
  /** The expiry for the one-time user of a key that has no time. Rejects with an HttpError. */
  expiryOf(user: PublicKey): Promise<number>
  /** The likely time of the next ledger, from which expiries count, ms. */
  now(): number
  /** The same by this machine's clock, which differs while `now` follows the validators' clocks. */
  ownNow?(): number
}
