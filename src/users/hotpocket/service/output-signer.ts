/**
 * Makes this node's signatures for HotPocket's output proofs. It signs the Merkle root of an execution's outputs, and
 * only once that result is agreed or certain. The work is lazy: nothing is hashed or signed until a user or a peer
 * needs it.
 */

import { EMPTY_OUTPUTS_ROOT } from '../../../base/codec/index.ts'
import type { Signer } from '../../../base/crypto/index.ts'
import { usersOutputsOf } from '../../../base/model/reserved-keys.ts'
import { BoundedMap, Changes } from '../../../base/util/collections/index.ts'
import type { SettledOutputs } from '../../../engine/api/data.ts'
import type { AgreedChain } from '../../../engine/api/engine.ts'
import { orNull, type SharedLedgers } from '../../../storage/ledger/index.ts'
import { OutputTree } from './output-tree.ts'
import { KEPT_LEDGERS, type SignatureSource } from './wire.ts'

export interface OutputSignerOptions {
  signer: Signer
  ledgers: Pick<SharedLedgers, 'tip' | 'header' | 'getOutputs'>
  chain: Pick<AgreedChain, 'agreed'>
}

export class OutputSigner implements SignatureSource {
  readonly changes = new Changes()
  readonly isLive = true
  readonly #options: OutputSignerOptions
  /** The cache lets peers cause at most one read and one tree for each ledger. */
  readonly #signatures = new BoundedMap<number, Promise<Uint8Array | null>>(2 * KEPT_LEDGERS)
  /** The newest result may be certain before the store has the ledger that agrees on it. */
  #last: (SettledOutputs & { tree?: OutputTree }) | null = null
  #newest: number

  constructor(options: OutputSignerOptions) {
    this.#options = options
    this.#newest = Math.max(0, options.ledgers.tip().seq - 1)
  }

  get newest(): number {
    return this.#newest
  }

  settled(result: SettledOutputs): void {
    // An earlier request may have found the outputs missing.
    if (result.seq < this.#newest) this.#signatures.delete(result.seq)
    if (result.seq <= this.#newest) return
    this.#newest = result.seq
    this.#last = { ...result }
    this.changes.notify()
  }

  treeOf({ seq, outputs, stateRoot }: SettledOutputs): OutputTree {
    const last = this.#last?.seq === seq ? this.#last : null
    const tree = last?.tree ?? new OutputTree(outputs, stateRoot, this.#options.chain.agreed)
    if (last !== null) last.tree = tree
    return tree
  }

  /** @returns null if the execution is not settled, has no outputs, or its outputs are not here */
  async signatureOf(seq: number): Promise<Uint8Array | null> {
    return seq > this.#newest ? null : await this.#signatures.touch(seq, () => this.#sign(seq))
  }

  async #sign(seq: number): Promise<Uint8Array | null> {
    const result = this.#last?.seq === seq ? this.#last : await orNull(this.#read(seq))
    return result === null || result.outputs.length === 0 ? null : this.#options.signer.sign(this.treeOf(result).root)
  }

  async #read(seq: number): Promise<SettledOutputs | null> {
    const { ledgers } = this.#options
    const agreed = (await ledgers.header(seq + 1))?.result
    if (agreed?.status !== 'ok' || agreed.outputsRoot === EMPTY_OUTPUTS_ROOT) return null
    const outputs = await ledgers.getOutputs(seq)
    return outputs && { seq, stateRoot: agreed.stateRoot, outputs: usersOutputsOf(outputs) }
  }
}
