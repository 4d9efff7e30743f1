/** A working day: pages stay open on the list of orders while people order. Half of the pages see each order. */
import { setTimeout as delay } from 'node:timers/promises'
import { quantile } from '../measures.ts'
import { startCpuClock } from '../processes.ts'
import { connectInTurn } from '../rival/cluster.ts'

export const FIRMS = ['North', 'South', 'East', 'West']
export const OLD_ORDERS = 20_000
export const ORDERS_PER_SECOND = 2
const PATIENCE_MS = 90_000

export const firmOf = (index: number): string => FIRMS[index % FIRMS.length] as string
/** A thousand pages share an address, as behind an office's router. */
export const addressOf = (page: number): string => `127.1.0.${1 + Math.floor(page / 1000)}`

export interface Screen {
  show(rows: readonly { item: string }[]): void
  fail(problem: string): void
}

export interface Page {
  order(supplier: string, item: string): Promise<unknown>
  /** True while the page is to return to its own node. */
  isAway?(): boolean
  close(): unknown
}

export interface Server {
  pids(): number[]
  /** Gives the first `count` pages an account. */
  enrol(count: number): Promise<void>
  open(index: number, screen: Screen): Promise<Page>
  /** Kills the first node. If it is the only one, resolves once it has started again. */
  crash?(): Promise<void>
  /** Starts the first of several nodes again. */
  restart?(): Promise<unknown>
  stop(): Promise<void>
}

export interface Figures {
  /** From a click until a page shows the order, over all pages that may see it. */
  medianMs: number
  p95Ms: number
  worstMs: number
  answerMs: number
  /** Of the server's processes, for one order. */
  cpuMs: number
  /** Of the process that runs all pages, for one order. */
  pagesCpuMs: number
  /** Problems that pages have shown, and failed orders. */
  errors: number
}

export class Office {
  private readonly server: Server
  private readonly signal: AbortSignal
  /** `awaited` has the time of the click for each order that the page has yet to show. */
  #desks: { page: Page; awaited: Map<string, number> }[] = []
  #waits: number[] = []
  #isTimed = (_page: number): boolean => true
  #errors = 0
  #orders = 0

  constructor(server: Server, signal: AbortSignal) {
    this.server = server
    this.signal = signal
  }

  /** Opens further pages, and resolves when they show their lists. */
  async growTo(count: number): Promise<void> {
    const first = this.#desks.length
    await this.server.enrol(count)
    this.#desks.push(...(await connectInTurn(count - first, (index) => this.#open(first + index))))
  }

  /** All pages are loaded at the same moment after a crash. The waits last until a page shows its list. */
  async arrive(): Promise<Figures> {
    await this.close()
    await this.server.crash?.()
    return await this.#measure(async () => {
      const startMs = performance.now()
      const opening = this.#desks.map((_, index) =>
        this.#open(index).finally(() => this.#waits.push(performance.now() - startMs))
      )
      const { page } = await Promise.race(opening)
      const answered = this.#click(page, firmOf(0), 'Coffee', performance.now())
      this.#desks = await Promise.all(opening)
      return [await answered]
    })
  }

  /** Restarts the killed node, and times its pages' return from the moment that it listens. One that stays away is an error. */
  async comeBack(): Promise<{ pages: number; lastMs: number; errors: number }> {
    const countAway = (): number => this.#desks.filter(({ page }) => page.isAway?.()).length
    const pages = countAway()
    await this.server.restart?.()
    const startMs = performance.now()
    while (countAway() > 0 && performance.now() < startMs + PATIENCE_MS) await delay(100, null, { signal: this.signal })
    return { pages, lastMs: performance.now() - startMs, errors: countAway() }
  }

  /** Orders without a pause, so that the servers and the pages have compiled their code. */
  async warmUp(orders: number): Promise<void> {
    for (let count = 0; count < orders; count++) {
      await this.#order(performance.now())
      await this.#untilShown()
    }
  }

  /** Clicks come on time, however slow the answers are. */
  work(seconds: number, isTimed = (_page: number): boolean => true): Promise<Figures> {
    this.#isTimed = isTimed
    return this.#measure(async () => {
      const startMs = performance.now()
      const answers: Promise<number>[] = []
      for (let dueMs = startMs; answers.length < seconds * ORDERS_PER_SECOND;) {
        answers.push(this.#order(dueMs))
        dueMs += 1000 / ORDERS_PER_SECOND
        await delay(Math.max(0, dueMs - performance.now()), null, { signal: this.signal })
      }
      await this.#untilShown()
      return await Promise.all(answers)
    })
  }

  async close(): Promise<void> {
    await Promise.all(this.#desks.map(({ page }) => page.close()))
  }

  async #measure(play: () => Promise<number[]>): Promise<Figures> {
    this.#waits = []
    const [cpuClock, ownCpu] = [startCpuClock(this.server.pids()), process.cpuUsage()]
    const answers = (await play()).sort((a, b) => a - b)
    const { user, system } = process.cpuUsage(ownCpu)
    const waits = this.#waits.sort((a, b) => a - b)
    const errors = this.#errors
    this.#errors = 0
    return {
      medianMs: quantile(waits, 0.5),
      p95Ms: quantile(waits, 0.95),
      worstMs: waits.at(-1) as number,
      answerMs: quantile(answers, 0.5),
      cpuMs: cpuClock() / answers.length,
      pagesCpuMs: (user + system) / 1000 / answers.length,
      errors
    }
  }

  async #open(index: number) {
    const awaited = new Map<string, number>()
    let loaded = (): void => {}
    const loading = new Promise<void>((resolve) => (loaded = resolve))
    const page = await this.server.open(index, {
      show: (rows) => {
        loaded()
        for (const [item, clickMs] of awaited) {
          if (!rows.some((row) => row.item === item)) continue
          if (this.#isTimed(index)) this.#waits.push(performance.now() - clickMs)
          awaited.delete(item)
        }
      },
      fail: (problem) => {
        loaded()
        this.#fail(problem)
      }
    })
    await loading
    this.signal.throwIfAborted()
    return { page, awaited }
  }

  #fail(problem: string): void {
    if (this.#errors++ === 0) console.error(`a page shows: ${problem}`)
  }

  #order(clickMs: number): Promise<number> {
    const number = ++this.#orders
    const buyer = (7 * number) % this.#desks.length
    const [supplier, item] = [firmOf(buyer + 1 + (number % 3)), `Bolts, order ${number}`]
    for (const [index, { awaited }] of this.#desks.entries()) {
      if (firmOf(index) === supplier || firmOf(index) === firmOf(buyer)) awaited.set(item, clickMs)
    }
    return this.#click(this.#desks[buyer]?.page as Page, supplier, item, clickMs)
  }

  async #click(page: Page, supplier: string, item: string, clickMs: number): Promise<number> {
    await page.order(supplier, item).catch((error: Error) => {
      this.#fail(error.message)
      for (const { awaited } of this.#desks) awaited.delete(item)
    })
    return performance.now() - clickMs
  }

  async #untilShown(): Promise<void> {
    for (const endMs = performance.now() + PATIENCE_MS; this.#desks.some(({ awaited }) => awaited.size > 0);) {
      if (performance.now() > endMs) throw new Error('some pages have never shown an order')
      await delay(5, null, { signal: this.signal })
    }
  }
}
