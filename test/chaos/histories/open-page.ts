/** A client that reads and subscribes, as a page does, and stays open while the whole network is restored. */
import { waitUntil } from '../../helpers/wait.ts'
import type { Caller, LibraryCaller } from './callers.ts'
import { type Dialect, speaking } from './dialects.ts'
import type { Finding } from './model.ts'
import { messageOf } from './register.ts'

/** A node's heartbeat is due several times within this. */
const RECOVERY_MS = 120_000

export class OpenPage {
  readonly caller: Caller
  readonly #client: LibraryCaller['client']
  #seenSeq = 0
  #isForked = false

  constructor(caller: LibraryCaller, dialect: Dialect) {
    this.caller = speaking(dialect, caller)
    this.#client = caller.client
  }

  async load(timeoutMs: number): Promise<void> {
    await waitUntil(`a read of ${this.caller.name}`, () => this.#reads(), { timeoutMs })
    this.#seenSeq = this.#client.seenSeq
    const onGap = ({ code }: { code: string }): void => {
      this.#isForked ||= code === 'forked'
    }
    const events = await this.#client.subscribe('*', { onGap })
    const drain = async (): Promise<void> => {
      for await (const _ of events);
    }
    // A subscription that fails too early shows in `check`.
    drain().catch(() => {})
  }

  /** Must come before the client's next request, which would also tell it of the restore. */
  async check(restoredSeq: number): Promise<Finding[]> {
    const { name } = this.caller
    const options = { timeoutMs: RECOVERY_MS }
    try {
      if (this.#seenSeq > restoredSeq) await waitUntil(`${name} to hear of the fork`, () => this.#isForked, options)
      await waitUntil(`${name} to read again`, () => this.#reads(), options)
      return []
    } catch (error) {
      return [{ rule: 'stuck client', words: (error as Error).message }]
    }
  }

  async #reads(): Promise<boolean> {
    const look = messageOf({ verb: 'look', id: this.caller.name, first: 0, count: 1 })
    return (await this.caller.read(look)).outcome.kind === 'answered'
  }
}
