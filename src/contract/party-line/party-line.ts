/**
 * The node party line (NPL) is a broadcast channel between the contracts of all nodes while they execute the same
 * ledger, for example to collect signatures. It is outside consensus: order and timing differ between nodes.
 *
 * This file connects our contract's end of the line to the network. It numbers and broadcasts what the contract writes,
 * restores each remote sender's order, enforces the limits, and decides when the contract reads end of file. A node
 * announces with an `end` message that its contract will send nothing more.
 */

import type { Writable } from 'node:stream'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { activeNow, setActiveTimeout } from '../../base/util/active-clock.ts'
import type { ContractLimits } from '../limits.ts'
import type { NplMessage, PartyLineWait, ReceivedNplMessage } from '../types.ts'
import type { MessageEvents } from './message-channel.ts'
import { SenderOrder } from './sender-order.ts'

/** How long a message waits for a missing predecessor. */
const REORDER_WAIT_MS = 250
/** How long to wait for the contract's exit after it has closed its descriptors, before we broadcast `end`. */
const EXIT_WAIT_MS = 20
/** The most bytes that one execution accepts from all senders together. */
const LEDGER_BYTES_MAX = 128 * 1024 * 1024

export interface PartyLineOptions {
  seq: number
  lcl: Hash
  self: PublicKey
  members: PublicKey[]
  limits: ContractLimits
  /** Members that are connected now. */
  connected: () => PublicKey[]
  send: (message: NplMessage) => void
  /** A message of our contract has exceeded a limit, and is dropped. */
  onLimit: (reason: string) => void
  /** What the contract reads before each message. The default is the header of `fdlist`. */
  headerOf?: (sender: PublicKey, size: number) => string
  /** Whether our contract gets its own messages, as it does by default. */
  hearsItself?: boolean
}

const textHeaderOf = (sender: PublicKey, size: number): string => `Length: ${size}\nPubkey: ${sender}\n\n`

/**
 * The party line of one execution. Each message goes to the contracts of all nodes, including its sender.
 *
 * The reading side stays open until our contract closes its writing side. It then ends when all connected members are
 * done, the grace time passes in silence, or half of the remaining execution time is over.
 */
export class PartyLine implements MessageEvents {
  readonly #options: PartyLineOptions
  readonly #senders = new Map<PublicKey, SenderOrder>()
  /** The missing ordinal and its timeout, for each sender with a gap. */
  readonly #gaps = new Map<PublicKey, { ordinal: number; timer: NodeJS.Timeout }>()
  #openStream: (() => Writable) | null = null
  #toContract: Writable | null = null
  #receivedBytes = 0
  #sentMessages = 0
  #sentBytes = 0
  #hasReceived = false
  #isWritingClosed = false
  #hasContractEnded = false
  #startedMs = 0
  /** When the reading side ends at the latest. */
  #endMs = Number.POSITIVE_INFINITY
  #isFinished = false
  #endSent = false
  #cancelGrace = (): void => {}
  #endTimer: NodeJS.Timeout | null = null

  constructor(options: PartyLineOptions) {
    this.#options = options
    const limits = { messages: options.limits.nplMessages, bytes: options.limits.nplBytes }
    // An observer's contract hears itself too.
    for (const key of [...options.members, options.self]) this.#senders.set(key, new SenderOrder(limits))
  }

  get sentMessages(): number {
    return this.#sentMessages
  }

  get sentBytes(): number {
    return this.#sentBytes
  }

  /** True once data has come from another node. */
  get hasHeard(): boolean {
    return this.#receivedBytes > 0
  }

  /** True once data has come from more validators than can be Byzantine. */
  get hasHeardHonest(): boolean {
    const heard = [...this.#senders.values()].filter(({ bytes }) => bytes > 0).length
    return heard > 0 && 3 * heard >= this.#options.members.length
  }

  /**
   * True if other validators are connected, have ended, and none of their messages was lost. A few may be as slow as this
   * node, if they have sent as many messages, and the result can be agreed without them and this node.
   */
  get hasHeardAll(): boolean {
    const { connected, self, members } = this.#options
    const others = connected().flatMap((key) => (key === self ? [] : (this.#senders.get(key) ?? [])))
    const slow = others.filter(({ isComplete }) => !isComplete)
    if (slow.length === 0) return others.length > 0
    const hasQuorumEnded = 3 * (others.length - slow.length) > 2 * members.length
    return hasQuorumEnded && slow.every(({ isRunning, next }) => isRunning && next >= this.#sentMessages)
  }

  /** True if some validators have sent no data, but so few that an agreement can go on without them. */
  get lacksMinority(): boolean {
    const { length } = this.findSilent().silent
    return length > 0 && 3 * length < this.#options.members.length
  }

  /** False on the only validator. */
  get hasOthers(): boolean {
    return this.#senders.size > 1
  }

  /** True while a read of the contract could block. */
  get isOpen(): boolean {
    return this.#openStream !== null && this.#toContract?.writableEnded !== true
  }

  /** Returns the validators for which our contract may be waiting. */
  findSilent(): Omit<PartyLineWait, 'ms'> {
    const others = [...this.#senders].filter(([key]) => key !== this.#options.self)
    return {
      silent: others.filter(([, { bytes }]) => bytes === 0).map(([key]) => key),
      behind: others.filter(([, { bytes, next }]) => bytes > 0 && next < this.#sentMessages).map(([key]) => key)
    }
  }

  /** The stream carries framed messages to the contract. It is opened on first use, because most contracts get none. */
  start(openStream: () => Writable): void {
    this.#openStream = openStream
    this.#startedMs = activeNow()
  }

  /** The contract has exited and reads nothing more. Its last messages may still follow. */
  stopDelivery(): void {
    this.#hasContractEnded = true
    this.#toContract?.destroy()
    this.#toContract = null
    this.#openStream = null
  }

  /** Handles a message from another node. */
  receive(message: ReceivedNplMessage): void {
    const order = this.#senders.get(message.sender)
    if (order === undefined || message.sender === this.#options.self || this.#isFinished) return
    if (message.end === true) order.end(message.ordinal)
    else if (!this.#takeIn(order, message.ordinal, message.data)) return
    this.#hasReceived = true
    this.#pass(message.sender, order.take())
    this.#watchGap(message.sender, order)
    this.#armGrace()
    this.#endWhenOver()
  }

  onMessage(data: Uint8Array, size: number): void {
    const { self, seq, lcl, hearsItself = true } = this.#options
    const reason = this.#checkLimits(size)
    if (reason !== null) {
      this.#options.onLimit(reason)
      return
    }
    const ordinal = this.#sentMessages++
    this.#sentBytes += size
    this.#options.send({ seq, lcl, ordinal, data })
    if (hearsItself) this.#pass(self, [data])
    this.#armGrace()
  }

  /** The contract closed its writing side, or it is gone. */
  onClosed(): void {
    if (this.#isWritingClosed || this.#isFinished) return
    // Nobody waits on an unused line whose contract has exited, so it needs no timers.
    if (this.#hasContractEnded && !this.#isWatched) return
    this.#isWritingClosed = true
    // The contract keeps half of the remaining time. Otherwise a node that never stops sending could fail it
    // everywhere.
    this.#endMs = (activeNow() + this.#startedMs + this.#options.limits.execTimeoutMs) / 2
    if (this.#isWatched) this.#sendEnd()
    // Most contracts never use the line and close it only by exiting, which we learn a moment later.
    else this.#endTimer = setTimeout(() => this.#sendEnd(), EXIT_WAIT_MS)
    this.#armGrace()
    this.#endWhenOver()
  }

  /** Call this once the contract is gone. If the line was used, it notifies the nodes that wait for us. */
  finish(): void {
    if (this.#isFinished) return
    this.#isFinished = true
    if (this.#isWatched) this.#sendEnd()
    this.#cancelGrace()
    if (this.#endTimer !== null) clearTimeout(this.#endTimer)
    for (const { timer } of this.#gaps.values()) clearTimeout(timer)
    this.stopDelivery()
  }

  #stream(): Writable | null {
    // Errors are ignored, because the contract may close its end or die at any time.
    this.#toContract ??= this.#openStream?.().on('error', () => {}) ?? null
    return this.#toContract
  }

  /** Once the line was used, other nodes may be waiting for our end message. */
  get #isWatched(): boolean {
    return this.#sentMessages > 0 || this.#hasReceived
  }

  #checkLimits(size: number): string | null {
    const { nplMessageBytes, nplBytes, nplMessages } = this.#options.limits
    if (size > nplMessageBytes) return `party line message of more than ${nplMessageBytes} bytes`
    if (this.#sentBytes + size > nplBytes) return `party line limit of ${nplBytes} bytes`
    if (this.#sentMessages >= nplMessages) return `party line limit of ${nplMessages} messages`
    return null
  }

  #takeIn(order: SenderOrder, ordinal: number, data: Uint8Array): boolean {
    if (data.length === 0 || data.length > this.#options.limits.nplMessageBytes) return false
    if (this.#receivedBytes + data.length > LEDGER_BYTES_MAX || !order.add(ordinal, data)) return false
    this.#receivedBytes += data.length
    return true
  }

  #pass(sender: PublicKey, messages: Uint8Array[]): void {
    if (messages.length === 0) return
    const stream = this.#stream()
    if (stream === null || stream.destroyed || stream.writableEnded) return
    if (stream.writableCorked === 0) {
      // Writes are batched per turn of the event loop, because each write wakes the contract.
      stream.cork()
      setImmediate(() => stream.uncork())
    }
    const { headerOf = textHeaderOf } = this.#options
    for (const data of messages) {
      // Backpressure is ignored here, because the intake limits already bound the stream's buffer.
      stream.write(headerOf(sender, data.length))
      stream.write(data)
    }
  }

  /** Each missing message gets its own full timeout. */
  #watchGap(sender: PublicKey, order: SenderOrder): void {
    const gap = this.#gaps.get(sender)
    if (order.hasGap && gap?.ordinal === order.next) return
    clearTimeout(gap?.timer)
    this.#gaps.delete(sender)
    if (!order.hasGap) return
    const timer = setTimeout(() => {
      this.#pass(sender, order.skipGaps())
      this.#endWhenOver()
    }, REORDER_WAIT_MS)
    this.#gaps.set(sender, { ordinal: order.next, timer })
  }

  #sendEnd(): void {
    if (this.#endSent) return
    this.#endSent = true
    const { seq, lcl } = this.#options
    this.#options.send({ seq, lcl, ordinal: this.#sentMessages, end: true })
  }

  /** Restarts the grace timer, which counts from the last message or from the closing of the writing side. */
  #armGrace(): void {
    if (!this.#isWritingClosed || this.#isFinished) return
    this.#cancelGrace()
    const waitMs = Math.max(0, Math.min(this.#options.limits.nplGraceMs, this.#endMs - activeNow()))
    this.#cancelGrace = setActiveTimeout(() => {
      for (const [sender, order] of this.#senders) this.#pass(sender, order.skipGaps())
      this.#endReading()
    }, waitMs)
  }

  #endWhenOver(): void {
    if (!this.#isWritingClosed || this.#isFinished) return
    const { connected, self } = this.#options
    const isDone = (key: PublicKey) => key === self || this.#senders.get(key)?.hasEnded !== false
    if (connected().every(isDone)) this.#endReading()
  }

  #endReading(): void {
    this.#cancelGrace()
    this.#stream()?.end()
  }
}
