import { activeNow } from '../../base/util/active-clock.ts'
import type { Context } from '../context.ts'
import type { ReachabilityInfo } from '../types.ts'

/** If no peer has answered a dial-back for this long, the node uses relays to be safe. */
const DIAL_BACK_WAIT_MS = 15_000

/**
 * Holds whether other nodes can dial this one (`public`) or not (`private`), and derives from that whether it needs
 * relays, offers to be one, or asks the router to forward ports. Unless hp.cfg sets the state, reachability.ts does.
 */
export class NatStatus {
  readonly #options: Context['options']
  readonly #startedMs = activeNow()
  readonly source: ReachabilityInfo['source']
  state: ReachabilityInfo['state']

  constructor({ options }: Context) {
    const { reachability, announce } = options
    this.#options = options
    if (reachability !== 'auto') {
      this.source = 'config'
      this.state = reachability
    } else if (announce.length > 0) {
      this.source = 'announce'
      this.state = 'public'
    } else {
      this.source = 'peers'
      this.state = 'unknown'
    }
  }

  /** Others reach this node through relays only, as far as we know. */
  get needsRelays(): boolean {
    if (this.state !== 'unknown') return this.state === 'private'
    return activeNow() - this.#startedMs > DIAL_BACK_WAIT_MS
  }

  get offersRelay(): boolean {
    const { relay } = this.#options
    return relay === 'on' || (relay === 'auto' && this.state === 'public')
  }

  get wantsPortMapping(): boolean {
    const { upnp, announce, listen } = this.#options
    if (upnp !== 'auto') return upnp === 'on'
    return announce.length === 0 && !listen.host.startsWith('127.') && this.needsRelays
  }
}
