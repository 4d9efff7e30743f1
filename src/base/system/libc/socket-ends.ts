import { closeSync } from 'node:fs'
import { type CLibrary, systemError } from './binding.ts'

export type Pair = [number, number]

export function openPair(c: CLibrary, open: (fds: number[]) => number): Pair {
  const fds: Pair = [-1, -1]
  if (open(fds) !== 0) throw systemError('no descriptors for the contract', c.errno())
  return fds
}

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
