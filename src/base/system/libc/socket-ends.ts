import { closeSync } from 'node:fs'

export type Pair = [number, number]

/** Owns both ends of a socket pair, and closes each only once: a closed descriptor's number may have been reused. */
export class SocketEnds {
  readonly ours: number
  readonly theirs: number
  readonly #open: Set<number>

  constructor(pair: Pair) {
    this.ours = pair[0]
    this.theirs = pair[1]
    this.#open = new Set(pair)
  }

  closeTheirs(): void {
    if (this.#open.delete(this.theirs)) closeSync(this.theirs)
  }

  close(): void {
    this.closeTheirs()
    if (this.#open.delete(this.ours)) closeSync(this.ours)
  }
}
