/**
 * A node whose backup was made while it was open may return to a network that has been closed since. What the backup
 * holds was public, but no later ledger is. So the node stops as soon as it meets a closed validator, and does not start
 * again until its operator has decided.
 *
 * A restore leaves an empty file, into which the node writes that validator's key. If no validator knows of the
 * closing, as when all are restored, then neither can this node.
 */
import { readFile, rm } from 'node:fs/promises'
import type { PublicKey } from '../../base/model/index.ts'
import { replaceFile } from '../../base/util/durable-file.ts'
import { ifThere } from '../../base/util/files.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { contractPaths } from '../../config/index.ts'
import type { LedgerListener } from '../../engine/api/engine.ts'

/** A closed validator shows itself as soon as it connects. A node that has followed the network for this long has met none. */
const DOUBT_MS = 60_000

export class RestoredOpen implements LedgerListener {
  closedValidators: () => PublicKey[] = () => []
  readonly #path: string
  readonly #startMs = Date.now()
  #isInDoubt = false
  #recording: Promise<void> | undefined

  private constructor(dir: string) {
    this.#path = contractPaths(dir).restoredOpen
  }

  /** @throws NodeError if an earlier run has met a closed validator, and the node is still open */
  static async open(dir: string, isClosed: boolean): Promise<RestoredOpen> {
    const restored = new RestoredOpen(dir)
    const met = await ifThere(readFile(restored.#path, 'utf8'))
    if (typeof met !== 'string') return restored
    if (isClosed) await rm(restored.#path)
    else if (met !== '') throw restored.#refusal(met.trim())
    else restored.#isInDoubt = true
    return restored
  }

  /** @throws NodeError if the node must stop */
  async check(): Promise<void> {
    const [validator] = this.#isInDoubt ? this.closedValidators() : []
    if (validator === undefined) return
    this.#recording ??= replaceFile(this.#path, `${validator}\n`)
    await this.#recording
    throw this.#refusal(validator)
  }

  async ledgerClosed({ header }: { header: { timeMs: number } }): Promise<void> {
    await this.check()
    if (!this.#isInDoubt || this.#recording !== undefined || header.timeMs < this.#startMs + DOUBT_MS) return
    this.#isInDoubt = false
    await rm(this.#path, { force: true })
  }

  #refusal(validator: PublicKey): NodeError {
    return new NodeError(
      `this node was restored from a backup that admits everybody, but the validator ${validator} is closed: set "restrict": true in hp.cfg, and start the node. If it is meant to stay open, delete ${this.#path} instead`
    )
  }
}
