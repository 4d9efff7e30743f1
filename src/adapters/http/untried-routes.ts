/**
 * Chooses the writes after which the node rehearses a stop on a copy. Routes may save in different ways, and the first
 * write on one may have had nothing to save. But a rehearsal costs a start of the server, so each route gets only a few.
 */
import { hash } from 'node:crypto'
import type { UntriedWrites } from '../../base/model/server-memory.ts'
import { running } from '../../sdk/node/ledger-secrets.ts'

/** Which writes of a route are chosen, among those that have saved something at once and those that have not. */
const CHOSEN = { saved: [1], unsaved: [1, 4, 16] }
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
      if (CHOSEN[kind].includes(count)) keys.push(`${kind}-${hash('sha256', `${name} ${count}`).slice(0, 8)}`)
    }
    return keys.length === 0 ? null : { start: this.#start, keys }
  }
}
