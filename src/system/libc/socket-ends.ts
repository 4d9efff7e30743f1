import { closeSync } from 'node:fs'

export type Pair = [number, number]

/** Owns both ends of a socket pair, and closes each only once: a closed descriptor's number may be another file's. */
export class SocketEnds {
  readonly ours: number
  readonly theirs: number
  readonly #open: Set<number>

  constructor(pair: Pair) {
    ;[this.ours, this.theirs] = pair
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
