/**
 * A thin facade over `Network` for the replication code. It lists the connected validators and the peers that have a
 * given ledger, publishes gossip, and updates the network layer after each closed ledger.
 */

import type { Logger } from 'pino'
import type { Hash, Ledger, PublicKey, UserOutput } from '../../../base/model/index.ts'
import { Demotions } from '../../../network/fetch/fetch.ts'
import type { Network } from '../../../network/index.ts'
import type { LedgerListener } from '../../api/engine.ts'
import type { Chain } from '../driver/chain.ts'
import { fetchOutputs } from './outputs.ts'

export class PeerChoice implements LedgerListener {
  readonly #network: Network
  readonly #chain: Chain
  readonly #log: Logger
  readonly #signal: AbortSignal
  readonly #demotions = new Demotions()

  constructor(network: Network, chain: Chain, log: Logger, signal: AbortSignal) {
    this.#network = network
    this.#chain = chain
    this.#log = log
    this.#signal = signal
  }

  /** True while this node relays gossip between validators that do not reach each other. */
  get relaysGossip(): boolean {
    return this.#network.hasCuts
  }

  validators(): PublicKey[] {
    return this.#network.connected().filter((key) => this.#chain.isValidator(key))
  }

  roundTripMs(peer: PublicKey): number | null {
    return this.#network.peer(peer).latencyMs
  }

  /** The peers that claim ledger `seq`. Validators come first, because anybody can connect as an observer and lie. */
  at(seq: number): PublicKey[] {
    const peers = this.#network.peers().filter((peer) => peer.connected && (peer.seq ?? 0) >= seq)
    return peers.sort((a, b) => Number(b.inUnl) - Number(a.inUnl)).map(({ publicKey }) => publicKey)
  }

  publish(topic: 'consensus' | 'npl', bytes: Uint8Array, resend: boolean): void {
    this.#network.publish(topic, bytes, { resend }).catch((error: unknown) => {
      if (!this.#signal.aborted) this.#log.warn({ err: error }, 'a message could not be sent')
    })
  }

  /** Sends a published consensus message to a peer that came too late for it. */
  repeatTo(peer: PublicKey, bytes: Uint8Array): void {
    this.#network.repeatTo(peer, 'consensus', bytes)
  }

  /** Asks every peer, because what a peer has claimed may be seconds old. */
  fetchOutputs(
    seq: number,
    root: Hash,
    signal: AbortSignal,
    onBytes?: (count: number) => void
  ): Promise<UserOutput[] | null> {
    return fetchOutputs(this.#network, seq, root, this.at(0), {
      log: this.#log,
      signal,
      onBytes,
      demotions: this.#demotions
    })
  }

  ledgerClosed({ config }: Ledger): void {
    if (config !== null) this.#network.setMembers(config.unl)
    // Queued consensus messages are withdrawn. A peer that missed this ledger fetches it whole, and early messages
    // about the next ledger are resent by their authors.
    this.#network.withdraw('consensus')
    this.#network.updateSelf()
  }
}
