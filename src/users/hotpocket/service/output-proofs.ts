/**
 * HotPocket 0.6 clients can demand that an output is signed by most validators. This file assembles the parts that
 * provide those signatures for the users on `hpport`:
 * - `OutputSigner` signs the Merkle root of each execution's outputs.
 * - `SignatureExchange` streams such signatures between nodes.
 * - `OutputQueue` holds each output until enough signatures have arrived, and then sends it.
 *
 * Every node has these parts, because it signs for the users of other nodes too. No ledger or execution waits for them.
 */

import type { Ledger, PublicKey } from '../../../base/model/index.ts'
import type { SettledOutputs } from '../../../engine/api/data.ts'
import type { LedgerListener } from '../../../engine/api/engine.ts'
import type { Lifecycle } from '../../../engine/lifecycle/lifecycle.ts'
import { orNull, type SharedLedgers } from '../../../storage/ledger/index.ts'
import { Audience } from '../audience.ts'
import { NO_HASH } from './ledger-fields.ts'
import { OutputQueue } from './output-queue.ts'
import { OutputSigner, type OutputSignerOptions } from './output-signer.ts'
import { SignatureExchange, type SignatureExchangeOptions } from './signature-exchange.ts'

export type OutputProofsOptions = OutputSignerOptions &
  Pick<SignatureExchangeOptions, 'network' | 'chain' | 'signal' | 'log'> & {
    ledgers: Pick<SharedLedgers, 'link'>
    lifecycle: Pick<Lifecycle, 'fail'>
  }

export class OutputProofs implements LedgerListener {
  readonly audience = new Audience(() => this.#exchange.update())
  readonly #options: OutputProofsOptions
  readonly #signer: OutputSigner
  readonly #exchange: SignatureExchange
  readonly #queue: OutputQueue

  constructor(options: OutputProofsOptions) {
    this.#options = options
    this.#signer = new OutputSigner(options)
    this.#exchange = new SignatureExchange({
      ...options,
      self: options.signer.publicKey,
      own: this.#signer,
      hasUsers: () => !this.audience.isEmpty,
      onChange: () => this.#queue.sendReady()
    })
    this.#queue = new OutputQueue({ ...options, audience: this.audience, exchange: this.#exchange })
    options.signal.addEventListener('abort', () => this.#queue.stop())
  }

  /** True while outputs wait for their ledger or their signatures. */
  get isSending(): boolean {
    return !this.#queue.isEmpty
  }

  start(): Promise<void> {
    return this.#exchange.start()
  }

  /** Allows this node to sign the result. Callers may give the same ledger again, and in any order. */
  settled(result: SettledOutputs): void {
    this.#signer.settled(result)
  }

  /** Queues the outputs of the connected users, and returns those users. */
  deliver(result: SettledOutputs): PublicKey[] {
    const { ledgers, lifecycle, signal } = this.#options
    if (this.audience.isEmpty || signal.aborted) return []
    const { seq } = result
    const outputs = result.outputs.filter(({ user }) => this.audience.has(user))
    if (outputs.length === 0) return []
    this.#queue.add(seq, outputs, this.#signer.treeOf(result))
    const tip = ledgers.tip()
    if (tip.seq === seq + 1) this.#queue.agreed(seq, tip.hash)
    else if (tip.seq > seq) {
      // The proof does not cover the ledger's hash, so a pruned or damaged ledger need not cost the output.
      orNull(ledgers.link(seq + 1))
        .then((link) => this.#queue.agreed(seq, link?.hash ?? NO_HASH))
        .catch((error: unknown) => lifecycle.fail(error))
    }
    return outputs.map(({ user }) => user)
  }

  afterOutputs(action: () => void): void {
    this.#queue.after(action)
  }

  ledgerClosed({ header, hash, config }: Ledger): void {
    if (config !== null) this.#exchange.update()
    this.#queue.agreed(header.seq - 1, hash)
  }
}
