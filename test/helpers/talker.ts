import { setTimeout as delay } from 'node:timers/promises'
import type { User } from './user.js'

const REST_MAX_MS = 10_000

/**
 * Sends distinct notes to the contract obedient.sh one by one, across reconnects. A note that is unanswered when its
 * connection ends may or may not be in a ledger.
 */
export class Talker {
  readonly sent: string[] = []
  readonly answered = new Set<string>()
  #stopped = false
  readonly #done: Promise<void>

  constructor(
    readonly user: User,
    readonly name: string,
    /** The pause between an answer and the next note. */
    public pauseMs = 0,
    /** The pause is at least this many times as long as the answer has taken. */
    private readonly restFactor = 0
  ) {
    this.#done = this.#talk()
  }

  /** Ends after the current note. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#done
  }

  async #talk(): Promise<void> {
    for (let number = 0; !this.#stopped; number++) {
      const note = `${this.name}-${number}`
      const connections = this.user.closes.length
      try {
        this.user.send(`note ${note}\n`)
      } catch {
        await delay(20)
        continue
      }
      this.sent.push(note)
      const sentMs = performance.now()
      while (this.user.closes.length === connections && !this.#isAnswered(note)) await this.user.waitForChange()
      const pauseMs = Math.max(this.pauseMs, Math.min(this.restFactor * (performance.now() - sentMs), REST_MAX_MS))
      if (pauseMs > 0 && !this.#stopped) await delay(pauseMs)
    }
    for (const note of this.sent) this.#isAnswered(note)
  }

  #isAnswered(note: string): boolean {
    if (this.user.text.includes(`noted ${note}\n`)) this.answered.add(note)
    return this.answered.has(note)
  }
}
