/** Remembers what the current node has said is wrong with it, and adds that to the errors which it explains. */

import { type ClientErrorCode, HotPocketClientError } from './errors.ts'
import type { Notice } from './messages.ts'

export type Duty = 'requests' | 'reads'

/** The other errors are the caller's or the contract's, whatever the node's state. */
const EXPLAINED = new Set<ClientErrorCode>([
  'timeout',
  'no_effect',
  'unknown_outcome',
  'busy',
  'unsupported',
  'read_failed',
  'no_agreement'
])
const CODE = /^[a-z\d-]{1,64}$/
const SUMMARY = /^[ -~]{1,200}$/

export class NodeConditions {
  readonly #known = new Map<Duty, { code: string; summary: string }>()

  take({ breaks, code, summary }: Notice): void {
    if (breaks !== 'requests' && breaks !== 'reads') return
    const isSound = typeof code === 'string' && typeof summary === 'string' && CODE.test(code) && SUMMARY.test(summary)
    if (isSound) this.#known.set(breaks, { code, summary })
    else this.#known.delete(breaks)
  }

  clear(): void {
    this.#known.clear()
  }

  explain(error: unknown, duty: Duty): void {
    const known = this.#known.get(duty)
    if (known === undefined || !(error instanceof HotPocketClientError)) return
    // The requests of a batch share one error.
    if (error.condition !== undefined || !EXPLAINED.has(error.code)) return
    Object.assign(error, { condition: known.code, message: `${error.message} [${known.code}: ${known.summary}]` })
  }
}
