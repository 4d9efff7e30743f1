import { setTimeout as delay } from 'node:timers/promises'

/** This timeout is far above the needs of a slow machine. Only a failing test reaches it. */
export const PATIENCE_MS = 60_000

/** Polling backs off, because each request for a status takes CPU time from the nodes that the test waits for. */
const POLL_STEP_MS = 25
const POLL_MAX_MS = 200

/**
 * Polls until `condition` gives something other than null, undefined or false, and resolves with it. Rejects after
 * `timeoutMs` with `what` and the last thing that `describe` tells.
 */
export async function waitUntil<T>(
  what: string,
  condition: () => T | Promise<T>,
  options: { timeoutMs?: number; everyMs?: number; describe?: () => string | Promise<string> } = {}
): Promise<NonNullable<T>> {
  const { timeoutMs = PATIENCE_MS, everyMs, describe } = options
  const endMs = Date.now() + timeoutMs
  for (let polls = 1; ; polls++) {
    const result = await condition()
    if (result !== null && result !== undefined && result !== false) return result as NonNullable<T>
    if (Date.now() > endMs) {
      const seen = describe === undefined ? '' : `\n${await describe()}`
      throw new Error(`waited ${timeoutMs / 1000} s for: ${what}${seen}`)
    }
    await delay(everyMs ?? Math.min(polls * POLL_STEP_MS, POLL_MAX_MS))
  }
}
