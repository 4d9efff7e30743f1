/**
 * The priority queue for one peer's outbound gossip. Consensus messages overtake those of the party line, which is the
 * topic `npl` on which the contract's instances message each other during an execution.
 */

import { type Chunk, endsWith } from '../wire/chunks.ts'

/** The party line may send this fraction of the bytes that overtake it, so that consensus cannot starve it. */
const PARTY_LINE_SHARE = 1 / 4

/**
 * Fault: gossipsub sends in order, so on a slow link votes wait for seconds behind megabytes of the party line.
 * Repair: frames wait in this queue, in which all others overtake the party line.
 * Test: gossip-order.test.ts.
 */
export class SendQueue {
  readonly #partyLineTopic: Uint8Array
  #urgent: Chunk[] = []
  #partyLine: Chunk[] = []
  /** How many bytes the party line may send ahead of consensus messages, earned by being overtaken. */
  #owedBytes = 0
  #bytes = 0

  constructor(partyLineTopic: string) {
    this.#partyLineTopic = Buffer.from(partyLineTopic)
  }

  get bytes(): number {
    return this.#bytes
  }

  get frames(): Chunk[] {
    return this.#urgent.concat(this.#partyLine)
  }

  push(frame: Chunk): void {
    // A frame with a message ends with its topic.
    if (endsWith(frame, this.#partyLineTopic)) this.#partyLine.push(frame)
    else this.#urgent.push(frame)
    this.#bytes += frame.byteLength
  }

  shift(): Chunk | undefined {
    const waiting = this.#partyLine[0]
    const isDue = waiting !== undefined && (this.#urgent.length === 0 || waiting.byteLength <= this.#owedBytes)
    const frame = isDue ? this.#partyLine.shift() : this.#urgent.shift()
    if (frame === undefined) return undefined
    this.#bytes -= frame.byteLength
    if (isDue) this.#owedBytes = Math.max(0, this.#owedBytes - frame.byteLength)
    else if (waiting !== undefined) this.#owedBytes += frame.byteLength * PARTY_LINE_SHARE
    return frame
  }

  clear(): void {
    this.#urgent = []
    this.#partyLine = []
    this.#owedBytes = 0
    this.#bytes = 0
  }
}
