/**
 * Tells users which condition of the node breaks their requests or reads. They get its code and its fixed summary, and
 * never its cause. An HTTP error carries it. A WebSocket gets a notice ahead of time, because a request in a halted
 * network gets no reply at all, and its client must still name the reason when it gives up.
 */

import type { UserNotice } from '../../base/model/user-notice.ts'

const DUTIES = ['requests', 'reads'] as const
const POLL_MS = 2000

export type UserDuty = (typeof DUTIES)[number]
export type PublicConditions = Partial<Record<UserDuty, { code: string; summary: string }>>

export class UserConditions {
  /** The diagnosis sets this once the node runs. It must be cheap, because each failed call asks. */
  find: () => PublicConditions = () => ({})
  readonly #followers = new Set<() => void>()
  #timer: NodeJS.Timeout | undefined

  /** Sends a notice for each change until `signal` aborts. The returned function looks for one at once. */
  follow(send: (notice: UserNotice) => void, signal: AbortSignal): () => void {
    let told: PublicConditions = {}
    const update = (): void => {
      const before = told
      told = this.find()
      for (const duty of DUTIES)
        if (told[duty]?.code !== before[duty]?.code)
          send({ notice: 'condition', breaks: duty, code: null, ...told[duty] })
    }
    if (signal.aborted) return update
    this.#followers.add(update)
    this.#timer ??= setInterval(() => {
      for (const each of this.#followers) each()
    }, POLL_MS).unref()
    signal.addEventListener('abort', () => {
      this.#followers.delete(update)
      if (this.#followers.size > 0) return
      clearInterval(this.#timer)
      this.#timer = undefined
    })
    update()
    return update
  }
}
