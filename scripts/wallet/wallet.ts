import type { HotPocketClient } from '../../dist/client/node.js'
import type { Share } from './check.ts'

/** What `npm run wallet` needs to know of a wallet. A module's default export is such an object. */
export interface Wallet {
  /** How many signatures make a transaction valid. */
  quorum: number
  /** The topic of the events with signed transactions. */
  topic: string
  /** Makes the project in the empty folder `dir`. `treasurer` is the public key that sends all orders. */
  makeProject(dir: string, treasurer: string): Promise<void>
  /** Puts the keys into the four validators' directories, before they start. */
  placeKeys(validators: { dir: string; publicKey: string }[]): Promise<void>
  /** Makes the wallet ready for this many payments. All validators are up. It is called again if it throws. */
  open(treasurer: HotPocketClient, payments: number): Promise<void>
  /** Returns the message that orders payment number `index`, and the name by which the two calls below know it. */
  order(index: number): { payment: string; message: object | string }
  /** Verifies the transactions of the events since the last call, and returns their payments. Throws for one that is not valid. */
  verifySigned(events: unknown[]): Promise<string[]>
  /** Returns all valid signatures of transactions in the values that the validators have given to `collect`. */
  findShares(values: unknown[]): Promise<Share[]>
}
