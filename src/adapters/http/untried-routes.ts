/**
 * Chooses the writes after which the node rehearses a stop on a copy. Routes may save in different ways, and the first
 * write on one may have had nothing to save. But a rehearsal costs a start of the server, so each route gets ever fewer.
 */
import { hash } from 'node:crypto'
import type { UntriedWrites } from '../../base/model/server-memory.ts'
import { running } from '../../sdk/node/ledger-secrets.ts'

/** One route may take queries and writes alike, as GraphQL's does. So the 1st, 4th, 16th and so on are chosen if unsaved. */
const isChosen = (count: number, isSaved: boolean): boolean => (isSaved ? count === 1 : Math.log2(count) % 2 === 0)
/** All further routes count as one. */
const ROUTES_MAX = 64

export class UntriedRoutes {
  readonly #counts = new Map<string, number>()
  #start = ''

  noteStart(): void {
    this.#counts.clear()
    this.#start = running.facts?.lcl ?? ''
  }

  /** Counts a ledger's writes. Returns null if none of them is chosen. */
  choose(writes: { route: string; isSaved: boolean }[]): UntriedWrites | null {
    const keys: string[] = []
    for (const { route, isSaved } of writes) {
      const kind = isSaved ? 'saved' : 'unsaved'
      const own = `${kind} ${route}`
      const name = this.#counts.has(own) || this.#counts.size < ROUTES_MAX ? own : kind
      const count = (this.#counts.get(name) ?? 0) + 1
      this.#counts.set(name, count)
      if (isChosen(count, isSaved)) keys.push(`${kind}-${hash('sha256', `${name} ${count}`).slice(0, 8)}`)
    }
    return keys.length === 0 ? null : { start: this.#start, keys }
  }
}
