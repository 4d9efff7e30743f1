/** One address alone thus gets a quarter of the capacity. */
const FREE_PER_HELD = 3

/**
 * Divides a capacity among addresses: each may hold a third of what it leaves free. With a fixed share for each, a few
 * addresses could take everything. Here their shares shrink as they fill it, and room remains for those who hold little.
 */
export class Shares {
  readonly held = new Map<string, number>()
  /** The addresses take turns. */
  readonly #waiting = new Map<string, Set<() => boolean>>()
  #free: number

  constructor(capacity: number) {
    this.#free = capacity
  }

  /** Returns a function that gives the amount back, or null if it does not fit. */
  tryTake(address: string, amount: number): (() => void) | null {
    if (((this.held.get(address) ?? 0) + amount) * FREE_PER_HELD > this.#free - amount) return null
    this.#count(address, amount)
    return () => {
      this.#count(address, -amount)
      for (const [first] of [...this.#waiting.values()]) first?.()
    }
  }

  /** Waits for one unit. Rejects with the signal's reason. */
  take(address: string, signal: AbortSignal): Promise<() => void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      const line = this.#waiting.get(address) ?? new Set()
      const attempt = (): boolean => {
        const release = signal.aborted ? null : this.tryTake(address, 1)
        if (release === null && !signal.aborted) return false
        signal.removeEventListener('abort', attempt)
        line.delete(attempt)
        this.#waiting.delete(address)
        if (line.size > 0) this.#waiting.set(address, line)
        if (release === null) reject(signal.reason)
        else resolve(release)
        return true
      }
      if (line.size === 0 && attempt()) return
      this.#waiting.set(address, line.add(attempt))
      signal.addEventListener('abort', attempt)
    })
  }

  #count(address: string, change: number): void {
    const amount = (this.held.get(address) ?? 0) + change
    this.#free -= change
    if (amount === 0) this.held.delete(address)
    else this.held.set(address, amount)
  }
}
