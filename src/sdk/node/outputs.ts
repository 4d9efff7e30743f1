import { limits } from './api.ts'

/** The events are kept like the output of a user with this name. */
export const EVENTS = 'events'

/** The users' outputs, held back so that those of a failed request can be withdrawn. */
export class Outputs {
  readonly #parts: { user: string; data: string }[] = []
  readonly #sizes = new Map<string, number>()
  #total = 0
  #events = 0
  #record = { bytes: 0, events: 0 }

  /** The number of additions so far, for `withdraw`. */
  get count(): number {
    return this.#parts.length
  }

  get isHalfFull(): boolean {
    const { events, allEventBytes, outputBytes } = limits
    return (
      2 * Math.max(this.#events / events, (this.#sizes.get(EVENTS) ?? 0) / allEventBytes, this.#total / outputBytes) > 1
    )
  }

  /** Adds the data if it fits within `share` of the limits. */
  add(user: string, data: string, share: number): boolean {
    const room = Math.min(
      share * limits.userOutputBytes - (this.#sizes.get(user) ?? 0),
      share * limits.outputBytes - this.#total
    )
    if (data.length > room) return false
    this.#push(user, data)
    return true
  }

  get eventRoom(): { bytes: number; events: number } {
    const bytes = Math.min(
      limits.allEventBytes - (this.#sizes.get(EVENTS) ?? 0),
      SHARE.send * limits.outputBytes - this.#total
    )
    return { bytes, events: limits.events - this.#events }
  }

  /** Adds an event's line if it fits. */
  addEvent(line: string): boolean {
    const { bytes, events } = this.eventRoom
    if (line.length > bytes || events <= 0) return false
    this.#push(EVENTS, line)
    return true
  }

  /** Returns a place for `replaceEvents`, which takes no room. */
  holdEvents(): number {
    return this.#parts.push({ user: EVENTS, data: '' }) - 1
  }

  /** For the end of a ledger only: the lines are not counted, so the caller must keep within `eventRoom`. */
  replaceEvents(place: number, lines: string[]): void {
    this.#parts[place] = { user: EVENTS, data: lines.join('') }
  }

  /** Changes the room that is kept for the party line's record, if it fits. A request that fails does not free it. */
  bookRecord(room: { bytes: number; events: number }): boolean {
    const [bytes, events] = [room.bytes - this.#record.bytes, room.events - this.#record.events]
    if (bytes > 0 && (bytes > this.eventRoom.bytes || events > this.eventRoom.events)) return false
    this.#record = room
    this.#sizes.set(EVENTS, (this.#sizes.get(EVENTS) ?? 0) + bytes)
    this.#total += bytes
    this.#events += events
    return true
  }

  withdraw(from: number): void {
    for (const { user, data } of this.#parts.splice(from)) this.#tally(user, -data.length)
  }

  byUser(): Map<string, string> {
    const outputs = new Map<string, string>()
    for (const { user, data } of this.#parts) outputs.set(user, (outputs.get(user) ?? '') + data)
    if (outputs.get(EVENTS) === '') outputs.delete(EVENTS)
    return outputs
  }

  #push(user: string, data: string): void {
    this.#parts.push({ user, data })
    this.#tally(user, data.length)
  }

  #tally(user: string, bytes: number): void {
    if (user === EVENTS) this.#events += Math.sign(bytes)
    this.#sizes.set(user, (this.#sizes.get(user) ?? 0) + bytes)
    this.#total += bytes
  }
}

/** Unasked messages leave room for answers, and answers leave room for errors. */
export const SHARE = { send: 3 / 4, answer: 7 / 8, error: 1 }
