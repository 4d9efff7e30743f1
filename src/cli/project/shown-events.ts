import { setTimeout as delay } from 'node:timers/promises'
import { parseCursor } from '../../base/codec/events/cursor.ts'
import type { HotPocketClient, Subscription } from '../../client/node.ts'
import { printable } from '../terminal/output.ts'
import type { Answer } from '../user/session.ts'
import { formatEvent } from '../user/subscribe.ts'

const FLUSH = { tries: 100, pauseMs: 50 }

/** Subscribes to all events that the contract emits, and prints them in `hp-p2p dev`. */
export class ShownEvents {
  private readonly events: Subscription
  #isOver = false

  private constructor(events: Subscription) {
    this.events = events
  }

  static async open(client: HotPocketClient, show: (answer: Answer) => void): Promise<ShownEvents> {
    const note = (text: string): void => show({ kind: 'notice', text, bytes: 0 })
    const events = await client.subscribe('*', {
      awaitsTopics: true,
      onGap: ({ reason }) => note(`events are lost: ${reason}`)
    })
    const shown = new ShownEvents(events)
    const showAll = async (): Promise<void> => {
      for await (const event of events)
        note(`event ${event.value === null ? printable(event.topic) : formatEvent(event)}`)
    }
    // The loop fails only with its client, whose session reports that.
    void showAll()
      .catch(() => {})
      .then(() => {
        shown.#isOver = true
      })
    return shown
  }

  /** Waits for the events up to a ledger, which come a moment after its answers. */
  async flush(lastSeq: number): Promise<void> {
    for (let tries = 0; tries < FLUSH.tries && !this.#isOver; tries++) {
      const { seq = 0, count = null } = parseCursor(this.events.cursor ?? '') ?? {}
      if (seq > lastSeq || (seq === lastSeq && count === null)) return
      // A node sends its current position to a new subscription immediately, even if there is no event.
      if (tries % 10 === 0) this.events.reopen()
      await delay(FLUSH.pauseMs)
    }
  }
}
