/**
 * The bearer tokens of the web console. `ConsoleApi` keeps one set for one-time sign-in links, and one for sessions.
 */
import { createHash, randomBytes } from 'node:crypto'
import { BoundedMap } from '../../base/util/collections/index.ts'

export const LINK_MS = 10 * 60_000
export const SESSION_MS = 12 * 3600_000
const TOKENS_MAX = 64

/** Tokens are looked up by their hash, so the time of a lookup reveals nothing about them. */
const digest = (token: string): string => createHash('sha256').update(token).digest('hex')

/** Random secrets that expire. They live in memory, so a restart of the node revokes them all. */
export class Tokens {
  readonly #expiries = new BoundedMap<string, number>(TOKENS_MAX)
  readonly #lifeMs: number

  constructor(lifeMs: number) {
    this.#lifeMs = lifeMs
  }

  get isEmpty(): boolean {
    return this.#expiries.values().every((expiryMs) => expiryMs <= Date.now())
  }

  issue(): string {
    const token = randomBytes(24).toString('base64url')
    this.#expiries.set(digest(token), Date.now() + this.#lifeMs)
    return token
  }

  has(token: string): boolean {
    return (this.#expiries.get(digest(token)) ?? 0) > Date.now()
  }

  /** Returns true if the token was valid. */
  revoke(token: string): boolean {
    return this.has(token) && this.#expiries.delete(digest(token))
  }
}
