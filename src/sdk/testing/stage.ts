/**
 * The test harness's scheduler for one ledger. The validators share one process and one working directory, so they run
 * in turns, each until it finishes or waits on the party line. Messages are then delivered, altered if their sender
 * lies. When all validators wait, a virtual clock jumps to the next timeout.
 *
 * A `Part` is one validator's work, and its `Seat` holds its inbox and timers.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Line, Listener } from '../node/party.ts'
import type { TestValidator } from './api.ts'

export interface Part<Result> {
  index: number
  /** Makes this validator the one that runs. */
  enter(): void
  run(line: Line): Promise<Result>
}

class Seat {
  readonly mail: [from: string, message: Buffer, distance: number][] = []
  readonly timers = new Set<{ atMs: number; wake: () => void }>()
  listener: Listener | undefined
  isOver = false
  onRest = (): void => {}

  get nextMs(): number {
    return Math.min(...Array.from(this.isOver ? [] : this.timers, ({ atMs }) => atMs))
  }

  /** Resolves when the contract has ended, or waits on the party line. */
  async rest(): Promise<void> {
    for (await nextTurn(); !this.isOver && this.timers.size === 0; await nextTurn())
      await new Promise<void>((wake) => (this.onRest = wake))
  }
}

function alter(message: Buffer, lie: (value: unknown) => unknown): Buffer | null {
  const start = message.indexOf(' ') + 1
  const told = lie(JSON.parse(message.toString('utf8', start)))
  return told === undefined ? null : Buffer.from(message.toString('utf8', 0, start) + JSON.stringify(told))
}

export async function perform<Result>(
  validators: readonly TestValidator[],
  parts: Part<Result>[]
): Promise<PromiseSettledResult<Result>[]> {
  const seats = parts.map((part) => ({ part, seat: new Seat() }))
  let nowMs = 0
  const lineOf = ({ index }: Part<Result>, seat: Seat): Line => ({
    send(message) {
      const { key, lie } = validators[index] as TestValidator
      for (const { part, seat: other } of seats) {
        const told = lie && other !== seat ? alter(message, (value) => lie(value, part.index)) : message
        if (told !== null) other.mail.push([key, told, (index - part.index + validators.length) % validators.length])
      }
    },
    listen: (listener) => {
      seat.listener = listener
    },
    clock: {
      now: () => nowMs,
      after(ms, wake) {
        const timer = { atMs: nowMs + ms, wake }
        seat.timers.add(timer)
        seat.onRest()
        return () => seat.timers.delete(timer)
      }
    }
  })

  const runs: Promise<Result>[] = []
  for (const { part, seat } of seats) {
    const end = (): void => {
      seat.isOver = true
      seat.onRest()
    }
    part.enter()
    runs.push(part.run(lineOf(part, seat)))
    runs.at(-1)?.then(end, end)
    await seat.rest()
  }
  while (seats.some(({ seat }) => !seat.isOver)) {
    const hasMail = (seat: Seat) => !seat.isOver && seat.mail.length > 0
    if (!seats.some(({ seat }) => hasMail(seat))) nowMs = Math.min(...seats.map(({ seat }) => seat.nextMs))
    for (const { part, seat } of seats) {
      if (!hasMail(seat) && seat.nextMs > nowMs) continue
      part.enter()
      // As on a network, each validator hears the senders in an order of its own, and itself first.
      for (const [from, message] of seat.mail.splice(0).sort((a, b) => a[2] - b[2])) seat.listener?.(from, message)
      for (const { atMs, wake } of seat.timers) if (atMs <= nowMs) wake()
      await seat.rest()
    }
  }
  return await Promise.allSettled(runs)
}
