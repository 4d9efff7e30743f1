import type { Hash, PublicKey } from '../../base/model/index.js'
import type { ReceivedNplMessage } from '../types.js'

/** A faster peer is at most two executions ahead, and every second ledger may need no execution. */
const AHEAD_MAX = 4
/** This bound keeps a sender that is far ahead from crowding out other senders. */
const LEDGERS_OF_SENDER = 2
const SENDERS_MAX = 256
const MESSAGES_MAX = 65_536

interface Waiting {
  seq: number
  lcl: Hash
  bytes: number
  messages: ReceivedNplMessage[]
}

export interface EarlyMessageLimits {
  /** Messages of one sender for one ledger, its end among them. */
  senderMessages: number
  /** Bytes of one sender for one ledger. */
  senderBytes: number
  totalBytes: number
}

/**
 * Buffers the party line messages of faster nodes for ledgers that our contract has not started yet. The runner takes
 * them out when it starts that ledger. The buffer is bounded for each sender and in total.
 */
export class EarlyPartyMessages {
  readonly #limits: EarlyMessageLimits
  readonly #senders = new Map<PublicKey, Waiting[]>()
  #bytes = 0
  #messages = 0

  constructor(limits: EarlyMessageLimits) {
    this.#limits = limits
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Returns false if the message is dropped. `currentSeq` is the last ledger whose execution began, or null. */
  add(message: ReceivedNplMessage, currentSeq: number | null): boolean {
    const { seq, lcl, sender } = message
    if (currentSeq !== null && (seq <= currentSeq || seq > currentSeq + AHEAD_MAX)) return false
    const size = message.end === true ? 0 : message.data.length
    if (this.#messages >= MESSAGES_MAX || this.#bytes + size > this.#limits.totalBytes) return false
    let ledgers = this.#senders.get(sender)
    if (ledgers === undefined) {
      if (this.#senders.size >= SENDERS_MAX) return false
      ledgers = []
      this.#senders.set(sender, ledgers)
    }
    let waiting = ledgers.find((entry) => entry.seq === seq && entry.lcl === lcl)
    if (waiting === undefined) {
      if (ledgers.length >= LEDGERS_OF_SENDER) this.#forget(ledgers.shift() as Waiting)
      waiting = { seq, lcl, bytes: 0, messages: [] }
      ledgers.push(waiting)
    }
    const { senderMessages, senderBytes } = this.#limits
    if (waiting.messages.length >= senderMessages || waiting.bytes + size > senderBytes) return false
    waiting.bytes += size
    waiting.messages.push(message)
    this.#bytes += size
    this.#messages++
    return true
  }

  /** Removes and returns the messages for this ledger. Messages for older ledgers or another hash are dropped. */
  take(seq: number, lcl: Hash): ReceivedNplMessage[] {
    const taken: ReceivedNplMessage[] = []
    for (const [sender, ledgers] of this.#senders) {
      const later: Waiting[] = []
      for (const waiting of ledgers) {
        if (waiting.seq > seq) {
          later.push(waiting)
          continue
        }
        this.#forget(waiting)
        if (waiting.seq === seq && waiting.lcl === lcl) taken.push(...waiting.messages)
      }
      if (later.length === 0) this.#senders.delete(sender)
      else this.#senders.set(sender, later)
    }
    return taken
  }

  #forget(waiting: Waiting): void {
    this.#bytes -= waiting.bytes
    this.#messages -= waiting.messages.length
  }
}
