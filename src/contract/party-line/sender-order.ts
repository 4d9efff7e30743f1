export interface OrderLimits {
  /** Messages of one sender in one ledger. */
  messages: number
  /** Bytes of one sender in one ledger. */
  bytes: number
}

/** Restores the order of one sender's messages for one ledger, which gossip does not keep. Duplicates are dropped. */
export class SenderOrder {
  readonly #limits: OrderLimits
  readonly #held = new Map<number, Uint8Array>()
  #next = 0
  #count = 0
  #bytes = 0
  #endAt: number | null = null

  constructor(limits: OrderLimits) {
    this.#limits = limits
  }

  /** The bytes accepted so far. */
  get bytes(): number {
    return this.#bytes
  }

  /** True when the sender said that it is done and all its messages were passed on. */
  get hasEnded(): boolean {
    return this.#endAt !== null && this.#next >= this.#endAt
  }

  /** True when the sender has ended, and none of its messages was skipped. */
  get isComplete(): boolean {
    return this.#count === this.#endAt
  }

  /** True while the sender has not ended, and none of its messages is known to be missing. */
  get isRunning(): boolean {
    return this.#endAt === null && this.#count === this.#next && !this.hasGap
  }

  /** The ordinal of the message that is to come next. */
  get next(): number {
    return this.#next
  }

  /** True if a message is missing before a buffered message or before the sender's end. */
  get hasGap(): boolean {
    return this.#held.size > 0 || (this.#endAt !== null && this.#next < this.#endAt)
  }

  /** Returns false for a duplicate, or a message beyond a limit. */
  add(ordinal: number, data: Uint8Array): boolean {
    if (!Number.isSafeInteger(ordinal) || ordinal < this.#next || ordinal >= this.#limits.messages) return false
    if (this.#held.has(ordinal)) return false
    if (this.#endAt !== null && ordinal >= this.#endAt) return false
    if (this.#bytes + data.length > this.#limits.bytes) return false
    this.#count++
    this.#bytes += data.length
    this.#held.set(ordinal, data)
    return true
  }

  /** Only a sender's first end message counts. */
  end(count: number): void {
    if (this.#endAt === null && Number.isSafeInteger(count) && count >= 0) this.#endAt = count
  }

  /** Removes and returns the messages that are next in order. */
  take(): Uint8Array[] {
    const ready: Uint8Array[] = []
    for (let data = this.#held.get(this.#next); data !== undefined; data = this.#held.get(this.#next)) {
      this.#held.delete(this.#next++)
      ready.push(data)
    }
    return ready
  }

  /** Gives up on missing messages, and returns all held messages in order. */
  skipGaps(): Uint8Array[] {
    const ordinals = [...this.#held.keys()].sort((a, b) => a - b)
    const ready = ordinals.map((ordinal) => this.#held.get(ordinal) as Uint8Array)
    this.#held.clear()
    this.#next = Math.max(this.#next, (ordinals.at(-1) ?? -1) + 1, this.#endAt ?? 0)
    return ready
  }
}
