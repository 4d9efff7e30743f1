/**
 * Divides a capacity, such as waiters, bytes or time, among origins: client addresses or IPv6 networks. A limit per
 * user would not do, because keys cost nothing.
 *
 * An origin may hold only `factor` times what is still free. With a factor of 1, one origin alone thus gets half of the
 * capacity, and n busy origins settle at leaving 1 / (n + 1) of it free.
 */
export class OriginShares {
  readonly held = new Map<string, number>()
  #total = 0

  constructor(
    readonly capacity: () => number,
    readonly factor = 1
  ) {}

  heldBy(origin: string): number {
    return this.held.get(origin) ?? 0
  }

  /** How far the origin is below its bound, once it has taken `more`. */
  headroom(origin: string, more = 0): number {
    return this.factor * (this.capacity() - this.#total - more) - (this.heldBy(origin) + more)
  }

  /** A negative amount gives back. Sums must be exact, or an origin would never be forgotten. */
  add(origin: string, amount: number): void {
    const held = this.heldBy(origin) + amount
    if (held === 0) this.held.delete(origin)
    else this.held.set(origin, held)
    this.#total += amount
  }
}
