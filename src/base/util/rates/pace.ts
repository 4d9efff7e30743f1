/**
 * Tells a slow transfer from a stalled one, for the deadlines of nodes and clients.
 *
 * They must work at 256 kbit/s, with a round trip of 2 s and 2 % loss. TCP then carries about 6 kB/s, in bursts with
 * gaps of many seconds, and several transfers may share that.
 */

/** A transfer that is slower than this counts as stalled. */
const LEAST_BYTES_PER_MS = 1

/** The longest time that these bytes may take. */
export const travelMsOf = (bytes: number): number => bytes / LEAST_BYTES_PER_MS

/** The time that a transfer has earned by moving bytes. The cap keeps a quick start from paying for a long stall. */
export class TimeCredit {
  private readonly capMs: number
  untilMs
  private readonly bytesPerMs: number

  /** @param untilMs when the credit runs out, on the caller's clock */
  constructor(capMs: number, untilMs = Number.NEGATIVE_INFINITY, bytesPerMs = LEAST_BYTES_PER_MS) {
    this.capMs = capMs
    this.untilMs = untilMs
    this.bytesPerMs = bytesPerMs
  }

  earn(bytes: number, nowMs: number): void {
    this.untilMs = Math.min(Math.max(this.untilMs, nowMs) + bytes / this.bytesPerMs, nowMs + this.capMs)
  }
}

/** Calls `expire` after `delayMs`, unless `leftMs` then asks for more time. Returns a function that cancels it. */
export function setExtensibleTimeout(expire: () => void, delayMs: number, leftMs: () => number): () => void {
  const check = (): void => {
    const ms = leftMs()
    if (ms >= 1) timer = setTimeout(check, ms)
    else expire()
  }
  let timer = setTimeout(check, delayMs)
  return () => clearTimeout(timer)
}
