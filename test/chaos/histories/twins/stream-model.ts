/** Checks what subscribers have got against the order of the writes. The register emits one event for each write. */
import type { Finding } from '../model.ts'

export interface Stream {
  name: string
  /** The register's position in the snapshot with which the stream began. */
  from: number
  events: { topic: string; value: unknown; seq: number; index: number; timeMs: number }[]
}

/** Returns the first fault of each stream. */
export function checkStreams(streams: Stream[], order: string[]): Finding[] {
  const stamps = new Map<number, string>()
  return streams.flatMap(({ name, from, events }): Finding[] => {
    for (const [count, { topic, value, seq, index, timeMs }] of events.entries()) {
      const due = from + count
      const words = `${name} got ${topic} with ${JSON.stringify(value)}, where the event of position ${due} was due`
      if (typeof value !== 'number' || topic !== `${value % 8 === 0 ? 'ask' : 'write'}/${order[value]}`)
        return [{ rule: 'wrong event', words }]
      if (value !== due) return [{ rule: value > due ? 'lost event' : 'event order', words }]
      const stamp = `event ${index} of ledger ${seq} at ${timeMs}`
      const known = stamps.get(due) ?? stamp
      if (known !== stamp)
        return [{ rule: 'wrong event', words: `${name} got ${topic} as ${stamp}, others as ${known}` }]
      stamps.set(due, stamp)
    }
    return []
  })
}
