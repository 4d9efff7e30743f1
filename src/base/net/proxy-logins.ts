/**
 * Keeps a refused proxy password from being sent again and again, because offices lock an account after a few failed
 * logins.
 *
 * A refusal pauses all logins with that password, for longer each time. Some proxies also answer 407 for a host that they
 * merely forbid, and any peer can name such hosts. So these must not lock the others out:
 * - A target that the proxy has once allowed pauses only for the refusals of such targets.
 * - The same holds for the targets that the operator has configured, since a restart forgets what was allowed.
 * - Refused targets wait longer than untried ones, so that each gets its turn.
 * - Any success ends the common pause, and none begins while that success is recent.
 */
import { BoundedMap } from '../util/collections/index.ts'

/** By the number of refusals in a row. After the first one, another target may try at once. */
const COMMON_PAUSES_MS = [0, 30_000, 300_000, 900_000]
const TARGET_PAUSES_MS = [30_000, 60_000, 600_000, 1_800_000]
/** A proxy refuses before it dials. Other logins wait this long for that answer, and not for a slow target. */
const ANSWER_MS = 1000
/** For this long after a success, a refusal of a new target is blamed on the target. */
const PROVEN_MS = 300_000
const TARGETS_MAX = 256

export class LoginRefused extends Error {}

/** Refusals in a row, and the last of them. */
interface Streak {
  count: number
  atMs: number
  error: LoginRefused
}

const extend = (streak: Streak | undefined, error: LoginRefused): Streak => ({
  count: (streak?.count ?? 0) + 1,
  atMs: performance.now(),
  error
})

function throwIfPaused(streak: Streak | undefined, pausesMs: number[]): void {
  if (streak === undefined) return
  const pauseMs = pausesMs[Math.min(streak.count, pausesMs.length) - 1] as number
  if (performance.now() < streak.atMs + pauseMs) throw streak.error
}

/** The logins with one password at one proxy. */
export class ProxyLogins {
  #common: Streak | undefined
  /** Counts only the targets in `#allowed`, whose refusal must be about the password. */
  #ofAllowed: Streak | undefined
  #ofConfigured: Streak | undefined
  #provenUntilMs = 0
  readonly #allowed = new BoundedMap<string, true>(TARGETS_MAX)
  readonly #targets = new BoundedMap<string, Streak>(TARGETS_MAX)
  /** Resolves with true if the login under way is refused. */
  #pending: Promise<boolean> | undefined

  /** The last refusal that puts the password in doubt, unless a login has succeeded since. */
  get refusal(): string | null {
    return (this.#allowed.size > 0 ? this.#ofAllowed : this.#common)?.error.message ?? null
  }

  /** @param login rejects with `LoginRefused` for a wrong password */
  async attempt<T>(target: string, login: () => Promise<T>, isConfigured = false): Promise<T> {
    while (this.#pending !== undefined) if (!(await this.#pending)) break
    const isAllowed = this.#allowed.get(target) === true
    const own = this.#targets.get(target)
    throwIfPaused(own, TARGET_PAUSES_MS)
    const shared = isAllowed ? this.#ofAllowed : isConfigured ? this.#ofConfigured : this.#common
    throwIfPaused(shared, own ? TARGET_PAUSES_MS : COMMON_PAUSES_MS)
    const release = this.#holdOthers()
    try {
      const result = await login()
      this.#common = this.#ofConfigured = this.#ofAllowed = undefined
      this.#provenUntilMs = performance.now() + PROVEN_MS
      this.#targets.delete(target)
      this.#allowed.set(target, true)
      return result
    } catch (error) {
      if (!(error instanceof LoginRefused)) throw error
      if (isAllowed) this.#provenUntilMs = 0
      if (performance.now() >= this.#provenUntilMs) {
        this.#common = extend(this.#common, error)
        if (isConfigured) this.#ofConfigured = extend(this.#ofConfigured, error)
      }
      if (isAllowed) this.#ofAllowed = extend(this.#ofAllowed, error)
      this.#targets.set(target, extend(own, error))
      release(true)
      throw error
    } finally {
      release(false)
    }
  }

  #holdOthers(): (isRefused: boolean) => void {
    let release = (_: boolean): void => {}
    const pending = new Promise<boolean>((resolve) => {
      release = (isRefused) => {
        clearTimeout(timer)
        if (this.#pending === pending) this.#pending = undefined
        resolve(isRefused)
      }
    })
    // A proxy that has refused before may just be slow to do so again.
    const timer = setTimeout(release, ANSWER_MS * (this.refusal === null ? 1 : 10), false)
    this.#pending = pending
    return release
  }
}
