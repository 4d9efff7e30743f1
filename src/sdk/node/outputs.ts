import { limits } from './api.js'

/** The users' outputs, held back so that those of a failed request can be withdrawn. */
export class Outputs {
  readonly #parts: { user: string; data: string }[] = []
  readonly #sizes = new Map<string, number>()
  #total = 0

  /** The number of additions so far, for `withdraw`. */
  get count(): number {
    return this.#parts.length
  }

  /** Adds the data if it fits within `share` of the limits. */
  add(user: string, data: string, share: number): boolean {
    const room = Math.min(
      share * limits.userOutputBytes - (this.#sizes.get(user) ?? 0),
      share * limits.outputBytes - this.#total
    )
    if (data.length > room) return false
    this.#parts.push({ user, data })
    this.#tally(user, data.length)
    return true
  }

  withdraw(from: number): void {
    for (const { user, data } of this.#parts.splice(from)) this.#tally(user, -data.length)
  }

  byUser(): Map<string, string> {
    const outputs = new Map<string, string>()
    for (const { user, data } of this.#parts) outputs.set(user, (outputs.get(user) ?? '') + data)
    return outputs
  }

  #tally(user: string, bytes: number): void {
    this.#sizes.set(user, (this.#sizes.get(user) ?? 0) + bytes)
    this.#total += bytes
  }
}

/** Unasked messages leave room for answers, and answers leave room for errors. */
export const SHARE = { send: 3 / 4, answer: 7 / 8, error: 1 }
