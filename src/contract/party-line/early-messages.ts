import type { Hash, PublicKey } from '../../base/model/index.ts'
import type { ReceivedNplMessage } from '../types.ts'

/** A node that is further behind copies the state, and goes on with the newest ledger. */
const LEDGERS_OF_SENDER = 64
/** A healthy peer is at most two executions ahead. No other sender can displace these. */
const LEDGERS_RESERVED = 2
const SENDERS_MAX = 256
const MESSAGES_MAX = 65_536

interface Waiting {
  seq: number
  lcl: Hash
  bytes: number
  hasEnd: boolean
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
 * Buffers the party line messages that our contract may still need: those of later ledgers, and those of the current
 * one, which may be executed again. The buffer is bounded for each sender and in total. It drops the oldest ledgers
 * first, however far this node is behind, because only the newest let it execute with the others again.
 */
export class EarlyPartyMessages {
  readonly #limits: EarlyMessageLimits
  readonly #senders = new Map<PublicKey, Waiting[]>()
  /** The last ledger whose execution began. */
  #currentSeq = -1
  #bytes = 0
  #messages = 0

  constructor(limits: EarlyMessageLimits) {
    this.#limits = limits
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Returns false if the message is dropped. */
  add(message: ReceivedNplMessage): boolean {
    const { seq, lcl, sender } = message
    const size = message.end === true ? 0 : message.data.length
    if (seq < this.#currentSeq || !this.#makeRoom(size)) return false
    let ledgers = this.#senders.get(sender)
    if (ledgers === undefined) {
      if (this.#senders.size >= SENDERS_MAX) return false
      ledgers = []
      this.#senders.set(sender, ledgers)
    }
    let waiting = ledgers.findLast((entry) => entry.seq === seq && entry.lcl === lcl)
    if (waiting === undefined) {
      if (ledgers.length >= LEDGERS_OF_SENDER) this.#forget(ledgers.shift() as Waiting)
      waiting = { seq, lcl, bytes: 0, hasEnd: false, messages: [] }
      ledgers.push(waiting)
      ledgers.sort((a, b) => a.seq - b.seq)
    }
    const { senderMessages, senderBytes } = this.#limits
    if (waiting.messages.length >= senderMessages || waiting.bytes + size > senderBytes) return false
    if (message.end === true && waiting.hasEnd) return false
    waiting.hasEnd ||= message.end === true
    waiting.bytes += size
    waiting.messages.push(message)
    this.#bytes += size
    this.#messages++
    return true
  }

  /** Returns the messages for this ledger. Messages for older ledgers or another hash are dropped. */
  begin(seq: number, lcl: Hash): ReceivedNplMessage[] {
    this.#currentSeq = seq
    const found: ReceivedNplMessage[] = []
    for (const [sender, ledgers] of this.#senders) {
      const kept: Waiting[] = []
      for (const waiting of ledgers) {
        const isCurrent = waiting.seq === seq && waiting.lcl === lcl
        if (isCurrent) found.push(...waiting.messages)
        if (isCurrent || waiting.seq > seq) kept.push(waiting)
        else this.#forget(waiting)
      }
      if (kept.length === 0) this.#senders.delete(sender)
      else this.#senders.set(sender, kept)
    }
    return found
  }

  /** Drops what the contract has already got, and then the oldest ledgers of the sender that has the most. */
  #makeRoom(size: number): boolean {
    while (this.#messages >= MESSAGES_MAX || this.#bytes + size > this.#limits.totalBytes) {
      const all = [...this.#senders.values()]
      const most = Math.max(LEDGERS_RESERVED + 1, ...all.map(({ length }) => length))
      const ledgers =
        all.find(([first]) => first?.seq === this.#currentSeq) ?? all.find(({ length }) => length === most)
      if (ledgers === undefined) return false
      this.#forget(ledgers.shift() as Waiting)
    }
    return true
  }

  #forget(waiting: Waiting): void {
    this.#bytes -= waiting.bytes
    this.#messages -= waiting.messages.length
  }
}
