/**
 * The strangers that wait at a closed node to be admitted. The list is only for the operator to read: admission goes by
 * the key, whether or not it is listed. So a flood can crowd the list, but it keeps nobody out.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { isNodeName } from '../../base/model/node-name.ts'
import { ipOf } from '../addresses/addresses.ts'
import { chooseEvicted } from '../addresses/eviction.ts'

export const KNOCKS_MAX = 64
/** A waiting node knocks every few seconds. */
const LISTED_MS = 30_000

export interface Knock {
  /** The handshake has proven that the node holds this key. */
  publicKey: PublicKey
  claimedName: string | undefined
  /** Where the last knock came from. */
  address: string
  sinceMs: number
  lastMs: number
  /** Two machines knock with this key by turns, as after one was cloned. */
  isDuplicate: boolean
}

interface Entry extends Omit<Knock, 'isDuplicate'> {
  /** The name and IP address of the last knock, and the ones that it has replaced. */
  senders: [last: string, former?: string | undefined]
  /** When the former sender last came back. A node that has moved or was renamed does not. */
  returnedMs: number
}

export class Knocks {
  readonly #waiting = new Map<PublicKey, Entry>()

  /** A full list takes a node only in place of one from an address that has more entries. */
  add(publicKey: PublicKey, name: string, address: string): void {
    const others = this.list()
    const known = this.#waiting.get(publicKey)
    if (known === undefined && others.length >= KNOCKS_MAX) {
      const evicted = chooseEvicted(others, (each) => each.address, address)
      if (evicted === null) return
      this.#waiting.delete(evicted.publicKey)
    }
    const lastMs = Date.now()
    const claimedName = isNodeName(name) ? name : undefined
    const sender = `${claimedName} ${ipOf(address)}`
    const [last, former] = known?.senders ?? []
    this.#waiting.set(publicKey, {
      ...{ publicKey, claimedName, address, sinceMs: known?.sinceMs ?? lastMs, lastMs },
      senders: [sender, sender === last ? former : last],
      returnedMs: sender === former ? lastMs : (known?.returnedMs ?? Number.NEGATIVE_INFINITY)
    })
  }

  /** Oldest first. */
  list(): Knock[] {
    for (const { publicKey, lastMs } of this.#waiting.values())
      if (Date.now() - lastMs > LISTED_MS) this.#waiting.delete(publicKey)
    return [...this.#waiting.values()].map(({ senders, returnedMs, ...knock }) => ({
      ...knock,
      isDuplicate: Date.now() - returnedMs <= LISTED_MS
    }))
  }
}
