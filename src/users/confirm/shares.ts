import { OriginShares } from '../../base/util/rates/origin-shares.ts'

/** An address may hold a third of what it leaves free, so one alone gets a quarter of the capacity. */
const FACTOR = 1 / 3

/** Shares for which an address can wait. */
export class Shares extends OriginShares {
  /** The addresses take turns. */
  readonly #waiting = new Map<string, Set<() => boolean>>()

  constructor(capacity: number) {
    super(() => capacity, FACTOR)
  }

  /** Returns a function that gives the amount back, or null if it does not fit. */
  tryTake(address: string, amount: number): (() => void) | null {
    if (this.headroom(address, amount) < 0) return null
    this.add(address, amount)
    return () => {
      this.add(address, -amount)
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
}
