/**
 * A server may acknowledge a body before it reads it, and a reset of the connection would discard the rest. So the adapter
 * waits until the server has read all, has closed the connection, or sleeps and reads no more. A busy server is always
 * awaited, so that a slow node delivers as much as a fast one.
 *
 * Such a request still says `Connection: close`. With keep-alive, a server that leaves a body unread may parse it as a
 * second request, with a forged `Hp-User`. Node.js would close too early for that header, which preloads.ts prevents.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { runningNow } from '../../sdk/node/running-clock.ts'
import type { Connection } from './connection.ts'

/** A body of up to this size arrives in one packet with a usual head. */
export const SMALL_BODY_BYTES = 16 * 1024
const POLL_MS = 10
/** This outlasts the 200 ms for which TCP may hold data back. */
const IDLE_MS = 300
/** A server that has stopped reading may be waiting for a timer, and gets this long to go on. */
const PAUSE_MS = 1000

export interface BodyReader {
  /** Waits until the server is quiet, and returns false if it stays busy. */
  settle?: (limitMs: number) => Promise<unknown>
  /** Runs the server's timers for this time, where they stand still after a response. */
  skip?: (ms: number) => void
}

/**
 * Only a server that reads or computes can run out of time. Otherwise the waits of this function would let a slow node
 * undo a request that a fast one keeps.
 *
 * @param endMs of `runningNow`
 */
export async function awaitReading(
  connection: Pick<Connection, 'endsWithin' | 'countUnread'>,
  endMs: number,
  server: BodyReader
): Promise<'read' | 'unread' | 'time'> {
  let before: number | null = null
  let [idleSinceMs, hasPaused] = [runningNow(), false]
  while (!(await connection.endsWithin(POLL_MS))) {
    const unread = connection.countUnread()
    if (unread !== before) {
      if (unread > 0 && runningNow() >= endMs) return 'time'
      before = unread
      idleSinceMs = runningNow()
      hasPaused = false
      continue
    }
    // One count can miss bytes that move between two queues, so it takes a second.
    if (unread === 0) break
    const isIdle = runningNow() - idleSinceMs >= IDLE_MS
    if ((await server.settle?.(endMs - runningNow())) === false) return 'time'
    if (!isIdle || (await connection.endsWithin(POLL_MS)) || connection.countUnread() !== unread) continue
    if (hasPaused) return 'unread'
    server.skip?.(PAUSE_MS)
    await delay(PAUSE_MS)
    idleSinceMs = runningNow()
    hasPaused = true
  }
  return 'read'
}
