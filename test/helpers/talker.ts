import { setTimeout as delay } from 'node:timers/promises'
import type { User } from './user.ts'

/**
 * Sends distinct notes to the contract obedient.sh one by one, across reconnects. A note that is unanswered when its
 * connection ends may or may not be in a ledger.
 */
export class Talker {
  readonly user: User
  readonly name: string
  /** The pause between an answer and the next note. */
  pauseMs: number
  private readonly command: 'note' | 'slow'
  readonly sent: string[] = []
  readonly answered = new Set<string>()
  #stopped = false
  readonly #done: Promise<void>

  constructor(user: User, name: string, pauseMs = 0, command: 'note' | 'slow' = 'note') {
    this.user = user
    this.name = name
    this.pauseMs = pauseMs
    this.command = command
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
        this.user.send(`${this.command} ${note}\n`)
      } catch {
        await delay(20)
        continue
      }
      this.sent.push(note)
      while (this.user.closes.length === connections && !this.#isAnswered(note)) await this.user.waitForChange()
      if (this.pauseMs > 0 && !this.#stopped) await delay(this.pauseMs)
    }
    for (const note of this.sent) this.#isAnswered(note)
  }

  #isAnswered(note: string): boolean {
    if (this.user.text.includes(`noted ${note}\n`)) this.answered.add(note)
    return this.answered.has(note)
  }
}
