import { setTimeout as delay } from 'node:timers/promises'
import { HotPocketClient, HotPocketClientError } from '../../src/client/node.ts'
import type { Books, Teller } from '../helpers/bank.ts'

/** Ledgers may pause for a while on a busy machine. */
const ANSWER_MS = 150_000
const READ_PAUSE_MS = 50

export const hasCode = (error: unknown, ...codes: string[]): boolean =>
  error instanceof HotPocketClientError && codes.includes(error.code)

/** Users of a bank. Their nodes stay up, so they learn the fate of every transfer, and the books stay exact. */
export class BankLoad {
  private readonly clients: HotPocketClient[]
  private readonly books: Books
  reads = 0
  /** Transfers whose ledger was void or failed. */
  undone = 0
  readonly #tellers: Teller[]

  private constructor(clients: HotPocketClient[], books: Books) {
    this.clients = clients
    this.books = books
    this.#tellers = clients.map((client) => ({
      request: (message) => client.request(message, { timeoutMs: ANSWER_MS }),
      read: (message) => client.read(message, { timeoutMs: ANSWER_MS })
    }))
  }

  /** Connects one user to each of `urls`. */
  static async connect(urls: string[], books: Books): Promise<BankLoad> {
    return new BankLoad(await Promise.all(urls.map((url) => HotPocketClient.connect(url, { reconnect: false }))), books)
  }

  get teller(): Teller {
    return this.#tellers[0] as Teller
  }

  /** While `work` runs, each user keeps `window` transfers under way, and reads. All are settled afterwards. */
  async during(window: number, work: () => Promise<void>): Promise<void> {
    let isOver = false
    const repeat = async (step: () => Promise<void>): Promise<void> => {
      while (!isOver) await step()
    }
    const loops = this.#tellers.flatMap((teller) => [
      repeat(() => this.#read(teller)),
      ...Array.from({ length: window }, () => repeat(() => this.#pay(teller)))
    ])
    const end = (): void => {
      isOver = true
    }
    await Promise.all([work().finally(end), ...loops]).finally(end)
  }

  async close(): Promise<void> {
    await Promise.all(this.clients.map((client) => client.close()))
  }

  async #pay(teller: Teller): Promise<void> {
    try {
      await this.books.pay(teller)
    } catch (error) {
      if (!hasCode(error, 'no_effect')) throw error
      this.undone++
    }
  }

  async #read(teller: Teller): Promise<void> {
    try {
      await this.books.read(teller)
      this.reads++
    } catch (error) {
      if (!hasCode(error, 'busy')) throw error
    }
    await delay(READ_PAUSE_MS)
  }
}
