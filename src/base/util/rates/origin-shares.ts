import { Counts } from '../collections/index.ts'

/**
 * Divides a capacity, such as waiters, bytes or time, among origins: client addresses or IPv6 networks. A limit per
 * user would not do, because keys cost nothing.
 *
 * An origin may hold only `factor` times what is still free. With a factor of 1, one origin alone thus gets half of the
 * capacity, and n busy origins settle at leaving 1 / (n + 1) of it free.
 */
export class OriginShares {
  readonly capacity: () => number
  readonly factor: number
  readonly held = new Counts<string>()
  #total = 0

  constructor(capacity: () => number, factor = 1) {
    this.capacity = capacity
    this.factor = factor
  }

  /** How far the origin is below its bound, once it has taken `more`. */
  headroom(origin: string, more = 0): number {
    return this.factor * (this.capacity() - this.#total - more) - (this.held.of(origin) + more)
  }

  /** A negative amount gives back. Sums must be exact, or an origin would never be forgotten. */
  add(origin: string, amount: number): void {
    this.held.add(origin, amount)
    this.#total += amount
  }
}
