/**
 * The users of the variant `web-site`, who call an adapted server's own paths as browsers do. Their writes form a set
 * that only grows, so the oracle needs no order: after all nodes were killed, the state has each success exactly once.
 *
 *   GET  /api/book/SEAT/ID   stores the id unless the seat is taken, and gives status 500 then
 *   GET  /api/row/TABLE/ID   stores it in that table
 *   GET  /api/file/NAME/ID   stores it in that file
 *   POST /api/note/MS/ID     stores it so long after the response
 *   POST /api/login          stores nothing
 */
import { setTimeout as delay } from 'node:timers/promises'
import { Random } from '../../sim/random.ts'
import type { Call, Outcome } from './history.ts'
import type { Finding } from './model.ts'

const METHODS = { book: 'GET', row: 'GET', file: 'GET', note: 'POST', login: 'POST' } as const
type Page = keyof typeof METHODS
export const WRITING_PAGES = ['book', 'row', 'file', 'note'] as const
const LOSSES = { book: 'lost booking', row: 'lost row', file: 'lost file', note: 'lost late save' } as const

/** Some of these sound as if their data did not matter. No pair of them is a name that the manual lets a read drop. */
const WORDS = 'room order user audit price stock log temp tmp cache session lock'.split(' ')
const NAMES = 8
/** The adapter must learn of this delay by itself. */
const SAVE_MS = [500, 950] as const
const CALL_MS = 120_000

export interface Visit extends Pick<Call, 'isRead' | 'outcome'> {
  page: Page
  path: string
  id: string
}

/** The names of the site's tables and files. */
export function drawNames(seed: number): string[] {
  const random = new Random(seed)
  return Array.from({ length: NAMES }, () => `${random.pick(WORDS)}_${random.pick(WORDS)}`)
}

/** @param stored the ids in the state */
export function checkVisits(visits: readonly Visit[], stored: readonly string[]): Finding[] {
  const counts = new Map<string, number>()
  for (const id of stored) counts.set(id, (counts.get(id) ?? 0) + 1)
  const findings = visits.flatMap(({ page, path, id, outcome: { kind } }): Finding | [] => {
    if (page === 'login') return []
    const count = counts.get(id) ?? 0
    counts.delete(id)
    const words = `${METHODS[page]} ${path} was ${kind}, and is stored ${count} times`
    if (count > 1) return { rule: 'ran twice', words }
    if (kind === 'refused' && count > 0) return { rule: 'forbidden effect', words }
    return kind === 'answered' && count === 0 ? { rule: LOSSES[page], words } : []
  })
  for (const id of counts.keys()) findings.push({ rule: 'invented write', words: `nobody has sent ${id}` })
  return findings
}

export async function fetchOutcome(url: string, method: string): Promise<Outcome> {
  try {
    const response = await fetch(url, { method, signal: AbortSignal.timeout(CALL_MS) })
    const text = await response.text()
    if (response.ok || text === 'taken') return { kind: response.ok ? 'answered' : 'refused', text }
    return { kind: 'unknown', text: `status ${response.status}` }
  } catch {
    return { kind: 'unknown', text: 'no response' }
  }
}

export class Visitors {
  private readonly urls: readonly string[]
  private readonly options: { seed: number; users: number; pauseMs: number }
  readonly visits: Visit[] = []
  readonly #random: Random
  readonly #names: string[]
  #ids = 0

  constructor(urls: readonly string[], options: { seed: number; users: number; pauseMs: number }) {
    this.urls = urls
    this.options = options
    this.#random = new Random(options.seed + 1)
    this.#names = drawNames(options.seed)
  }

  /** All users call one page, between logins. A steady mix would hide a fault that other requests happen to heal. */
  async rush(page: Page): Promise<void> {
    for (let left = this.#random.between(2, 6); left > 0; left--) await this.#visit('login', 0)
    // A reader may have to start first, so GETs need a few tries to meet.
    for (let left = METHODS[page] === 'GET' ? 3 : 1; left > 0; left--) await this.#race(page)
    await this.#visit('login', 0)
  }

  /** The users visit all pages until `work` has ended. */
  async during(work: () => Promise<void>): Promise<void> {
    let isOver = false
    const browse = async (): Promise<void> => {
      while (!isOver) await this.#race().then(() => delay(this.#random.between(0, 2 * this.options.pauseMs)))
    }
    const browsing = browse()
    try {
      await work()
    } finally {
      isOver = true
      await browsing
    }
  }

  /** All users call at once, and want the same seat. */
  async #race(page?: Page): Promise<void> {
    const seat = this.#ids
    const visit = () => this.#visit(page ?? this.#random.pick<Page>([...WRITING_PAGES, 'login']), seat)
    await Promise.all(Array.from({ length: this.options.users }, visit))
  }

  async #visit(page: Page, seat: number): Promise<void> {
    const random = this.#random
    const id = `w${this.#ids++}`
    const place = page === 'book' ? seat : page === 'note' ? random.between(...SAVE_MS) : random.pick(this.#names)
    const path = page === 'login' ? '/api/login' : `/api/${page}/${place}/${id}`
    const outcome = await fetchOutcome(random.pick(this.urls) + path, METHODS[page])
    this.visits.push({ page, path, id, outcome, isRead: METHODS[page] === 'GET' })
  }
}
