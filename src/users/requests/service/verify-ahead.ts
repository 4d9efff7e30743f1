/**
 * While submissions come in quick succession, this has their signatures verified on another thread before the intake
 * sees them. A lone submission passes straight through, because the way to the thread and back takes longer than a
 * verification.
 *
 * Submissions are passed on in the order of their arrival. One without a good verdict is passed on unchanged, so that
 * the intake alone refuses.
 */
import { isPublicKey, SIGNATURE_BYTES } from '../../../base/crypto/index.ts'
import type { VerifierThread } from '../../../base/crypto/verifier-thread.ts'
import type { Outcome, Requests, Submission } from '../types.ts'

export const AHEAD_LIMITS = {
  /** The thread is used once this many submissions have each followed the last within `gapMs`. */
  streak: 16,
  gapMs: 1,
  /** So many go to the thread in one message. */
  group: 16,
  /** Before a larger submission, all that wait are passed on without a verdict. */
  contentBytes: 4096
}

interface Waiting {
  submission: Submission
  resolve(outcome: Promise<Outcome>): void
}

export class VerifyAhead implements Requests {
  private readonly requests: Requests
  private readonly thread: Pick<VerifierThread, 'isUsable' | 'verify'>
  readonly #waiting = new Set<Waiting>()
  #unsent: Waiting[] = []
  #streak = 0
  #lastMs = Number.NEGATIVE_INFINITY

  constructor(requests: Requests, thread: Pick<VerifierThread, 'isUsable' | 'verify'>) {
    this.requests = requests
    this.thread = thread
  }

  submit(submission: Submission): Promise<Outcome> {
    // This node has signed it, and no earlier batch of its user can wait here.
    if (submission.isOneTime) return this.requests.submit(submission)
    const nowMs = performance.now()
    this.#streak = nowMs - this.#lastMs < AHEAD_LIMITS.gapMs ? this.#streak + 1 : 0
    this.#lastMs = nowMs
    const isCrowd = this.#waiting.size > 0 || this.#streak >= AHEAD_LIMITS.streak
    if (!isCrowd || !this.#fits(submission)) {
      this.#unsent = []
      for (const waiting of this.#waiting) this.#pass(waiting, false)
      return this.requests.submit(submission)
    }
    return new Promise((resolve) => {
      const waiting = { submission, resolve }
      this.#waiting.add(waiting)
      if (this.#unsent.push(waiting) === AHEAD_LIMITS.group) this.#send()
      else if (this.#unsent.length === 1) setImmediate(() => this.#send())
    })
  }

  #fits({ user, signature, content, isVerified }: Submission): boolean {
    if (isVerified || !this.thread.isUsable) return false
    return content.length <= AHEAD_LIMITS.contentBytes && signature.length === SIGNATURE_BYTES && isPublicKey(user)
  }

  #send(): void {
    const group = this.#unsent
    if (group.length === 0) return
    this.#unsent = []
    this.thread.verify(
      group.map(({ submission }) => submission),
      (verdicts) => {
        for (const [index, waiting] of group.entries()) this.#pass(waiting, verdicts[index] === true)
      }
    )
  }

  #pass(waiting: Waiting, isValid: boolean): void {
    if (!this.#waiting.delete(waiting)) return
    if (isValid) waiting.submission.isVerified = true
    try {
      waiting.resolve(this.requests.submit(waiting.submission))
    } catch (error) {
      // The rest of its group must still be passed on.
      waiting.resolve(Promise.reject(error))
    }
  }
}
