/**
 * The nodes that a restored node admitted when its backup was made. Any of them may have been expelled since, and no
 * ledger records that. But one may also have the newest backup, without which a restored network would lose writes.
 *
 * So a held node may connect and give, and gets no ledger, state, program or gossip. Once a ledger has closed after the
 * restore, it has nothing to give, and is a stranger. The hold ends when a validator vouches for the node anew.
 */
import type { PublicKey } from '../../base/model/index.ts'
import type { AgreedChain } from '../../engine/api/engine.ts'
import { type Held, type MetaStore, readHeld, writeHeld } from '../../storage/ledger/index.ts'

export interface HeldGuestsOptions {
  ledgers: MetaStore & { tipLink(): { header: { timeMs: number } } }
  chain: Pick<AgreedChain, 'isValidator'>
}

export class HeldGuests {
  readonly #options: HeldGuestsOptions
  #held: Held

  private constructor(options: HeldGuestsOptions, held: Held) {
    this.#options = options
    this.#held = held
  }

  static async open(options: HeldGuestsOptions): Promise<HeldGuests> {
    return new HeldGuests(options, await readHeld(options.ledgers))
  }

  /** The nodes that this node's operator has yet to admit again, or to expel. */
  get own(): PublicKey[] {
    return this.#held.own.filter((key) => !this.#options.chain.isValidator(key))
  }

  has(key: PublicKey): boolean {
    return this.#held.own.includes(key) || this.#held.others.includes(key)
  }

  mayConnect(key: PublicKey): boolean {
    return this.has(key) && this.#options.ledgers.tipLink().header.timeMs < this.#held.sinceMs
  }

  /** Returns false if the node was not held. */
  async forget(key: PublicKey): Promise<boolean> {
    if (!this.has(key)) return false
    const { own, others, sinceMs } = this.#held
    this.#held = { own: own.filter((each) => each !== key), others: others.filter((each) => each !== key), sinceMs }
    await writeHeld(this.#options.ledgers, this.#held)
    return true
  }
}
