import { BoundedMap } from '../../base/util/collections/index.ts'
import { TokenBucket } from '../../base/util/rates/token-bucket.ts'
import type { UserLimits } from '../../config/user-limits.ts'

/** Only the most recent addresses are remembered. The total rate still limits the others. */
const ADDRESSES_MAX = 65_536
/** Telling a client why it is refused costs as much as accepting it, so explanations are rate-limited too. */
const TOLD_OF_ADDRESS = { perSecond: 1, burst: 8 }
const TOLD_OF_ALL = { perSecond: 50, burst: 200 }

/** What happens to a new socket: it is accepted (`in`), refused with a reason (`told`), or silently dropped. */
export type Arrival = 'in' | 'told' | 'dropped'

interface Buckets {
  connections: TokenBucket
  told: TokenBucket
}

/** Limits the rate of new connections with token buckets, per address and in total. `Listener` consults it. */
export class ConnectionRates {
  readonly #all: Buckets
  readonly #byAddress = new BoundedMap<string, Buckets>(ADDRESSES_MAX)
  readonly #createForAddress: () => Buckets

  constructor(limits: UserLimits, now: () => number) {
    const create = (perSecond: number, connections: number, told: typeof TOLD_OF_ALL): Buckets => ({
      connections: new TokenBucket(perSecond, Math.max(perSecond, connections), now),
      told: new TokenBucket(told.perSecond, told.burst, now)
    })
    this.#all = create(limits.connectionsPerSecond, limits.connections, TOLD_OF_ALL)
    this.#createForAddress = () =>
      create(limits.addressConnectionsPerSecond, limits.connectionsPerAddress, TOLD_OF_ADDRESS)
  }

  /** Counts a new socket. An address's excess does not count against the total. */
  arrive(address: string): Arrival {
    const own = this.#byAddress.touch(address, this.#createForAddress)
    if (own.connections.take() && this.#all.connections.take()) return 'in'
    return own.told.take() && this.#all.told.take() ? 'told' : 'dropped'
  }
}
