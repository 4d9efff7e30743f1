/**
 * A node whose backup was made while it was open may return to a network that has been closed since. What the backup
 * holds was public, but no later ledger is. So the node stops as soon as enough validators say that they are closed, and
 * does not start again until its operator has decided. No single peer can stop it: for fewer, `network-open` only warns.
 *
 * A restore leaves an empty file, into which the node writes those validators' keys. If no validator knows of the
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
  readonly #closed = new Set<PublicKey>()
  readonly #path: string
  readonly #startMs = Date.now()
  #isInDoubt = false
  #stopping: Promise<never> | undefined

  private constructor(dir: string) {
    this.#path = contractPaths(dir).restoredOpen
  }

  /** @throws NodeError if an earlier run has met closed validators, and the node is still open */
  static async open(dir: string, isClosed: boolean): Promise<RestoredOpen> {
    const restored = new RestoredOpen(dir)
    const met = await ifThere(readFile(restored.#path, 'utf8'))
    if (typeof met !== 'string') return restored
    if (isClosed) await rm(restored.#path)
    else if (met !== '') throw restored.#refusal(met.trim())
    else restored.#isInDoubt = true
    return restored
  }

  /**
   * Call it when a peer asks for this node's guests. Closed nodes do, but so does `join`, so the peer is asked in turn.
   *
   * @throws NodeError if the node must stop
   */
  async check(peer: PublicKey, unl: readonly PublicKey[], ask: () => Promise<{ isClosed: boolean }>): Promise<void> {
    if (!this.#isInDoubt || !unl.includes(peer)) return
    if ((await ask().catch(() => null))?.isClosed) this.#closed.add(peer)
    const closed = unl.filter((key) => this.#closed.has(key))
    const faults = Math.floor((unl.length - 1) / 3)
    if (!this.#isInDoubt || closed.length <= Math.max(1, faults)) return
    const keys = closed.join(', ')
    this.#stopping ??= replaceFile(this.#path, `${keys}\n`).then(() => Promise.reject(this.#refusal(keys)))
    await this.#stopping
  }

  async ledgerClosed({ header }: { header: { timeMs: number } }): Promise<void> {
    await this.#stopping
    if (!this.#isInDoubt || header.timeMs < this.#startMs + DOUBT_MS) return
    this.#isInDoubt = false
    await rm(this.#path, { force: true })
  }

  #refusal(validators: string): NodeError {
    return new NodeError(
      `this node was restored from a backup that admits everybody, but the validators ${validators} are closed: set "restrict": true in hp.cfg, and start the node. If it is meant to stay open, delete ${this.#path} instead`
    )
  }
}
