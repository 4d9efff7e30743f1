/**
 * Keeps reads from the stale state of a node that is cut off. See protocols/users.md, "A node that is cut off".
 *
 * Every node is cut off for a moment after its start, and in a small network also while a peer restarts. So reads wait
 * at first. Once the node has been cut off at one ledger for longer, they are refused at once, and clients can move on.
 */
import { CUT_OFF_GRACE_MS, describeCutOff } from '../../../base/model/cut-off.ts'
import type { CutOff } from '../types.ts'

const POLL_MS = 100

export class CutOffGate {
  private readonly find: () => CutOff | null
  private readonly wake: () => void
  #first: { seq: number; atMs: number } | null = null
  #poll: NodeJS.Timeout | undefined

  /** @param wake makes the waiting reads call `check` again */
  constructor(find: () => CutOff | null, wake: () => void) {
    this.find = find
    this.wake = wake
  }

  /** Returns why a read cannot run now, or null. */
  check(): string | null {
    const cutOff = this.find()
    if (cutOff === null) {
      this.#first = null
      return null
    }
    if (this.#first?.seq !== cutOff.seq) this.#first = { seq: cutOff.seq, atMs: performance.now() }
    this.#poll ??= setTimeout(() => {
      this.#poll = undefined
      this.wake()
    }, POLL_MS).unref()
    return `${describeCutOff(cutOff.ageMs)}: ask another node, or accept stale data`
  }

  /** Returns why a new read need not wait, or null. */
  checkLasting(): string | null {
    const reason = this.check()
    return this.#first !== null && performance.now() - this.#first.atMs >= CUT_OFF_GRACE_MS ? reason : null
  }
}
