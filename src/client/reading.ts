/**
 * Runs a client's read with retries and failover. A read first waits for the client's in-doubt requests, so that it
 * does not miss their effects. reads.ts has the wire protocol of reads on one connection.
 */
import { type ClientErrorCode, HotPocketClientError } from './errors.ts'
import { type ConnectionReads, type CutOff, isUnavailable, READ_BLAMED } from './reads.ts'
import { Search, SHORT_STAY_MS } from './search.ts'
import type { InDoubtBatches } from './signed/in-doubt-batches.ts'
import { StaleAnswers, staleError } from './stale-answers.ts'
import type { Transfers } from './transfers.ts'
import { type CallOptions, type Ending, TIMER_MS_MAX, Waiters } from './waiting.ts'

/** The options of `read` and `readRaw`. */
export interface ReadOptions extends CallOptions {
  /** The state must include this ledger too, for example the `seenSeq` of another client. */
  after?: number | undefined
  /**
   * Accepts stale data. It is called before the read ends, if the answer comes from a node that is cut off from its network,
   * and no other node does better. Without it, such a read fails with `busy`.
   */
  onCutOff?: ((cutOff: CutOff) => void) | undefined
}

/** What a read needs of its client. */
export interface ReadHost {
  /** How many other nodes the client can move to. */
  otherNodes: number
  patienceMs: number
  transfers: Transfers
  inDoubt: InDoubtBatches
  /** Waits for a connection. */
  connect(ending: Ending): ConnectionReads | Promise<ConnectionReads>
  /** Runs a read at another node, on a connection of its own that `signal` ends. `turn` picks that node. */
  readElsewhere(content: Uint8Array, after: number, signal: AbortSignal, turn?: number): Promise<ReadResult>
  /** Gives up the node of these reads. Returns false if the client stays there. */
  leave(reads: ConnectionReads, reason: string): boolean
  isEnded(): boolean
}

export function afterOf({ after = 0 }: ReadOptions): number {
  if (Number.isSafeInteger(after) && after >= 0) return after
  throw new RangeError('after must be the number of a ledger, such as `seenSeq` gives')
}

/** What the contract wrote in a read, and the mark of a node that is cut off. */
export interface ReadResult {
  bytes: Uint8Array
  cutOff: CutOff | null
}

/** After these errors no other node has given an answer, so that of a node that is cut off is the best there is. */
const UNANSWERED = new Set<ClientErrorCode>([
  'timeout',
  'busy',
  'closed',
  'not_connected',
  'refused',
  'unsupported',
  'unproven',
  'no_agreement'
])

/** Runs a client's reads. It tries the other nodes if one is silent, is cut off, or lacks the state for a read. */
export class Reader {
  private readonly host: ReadHost
  readonly #search: Search
  readonly #stale = new StaleAnswers()
  /** Ends the one read that is being tried at another node too. Null if there is none. */
  #spare: AbortController | null = null
  /** The reads that wait for a second opinion on the first of them. */
  readonly #blamed = new Waiters<object, null, ReadResult | null>()
  /** The other nodes take turns, so that two liars cannot cover for each other for ever. */
  #checks = 0

  constructor(host: ReadHost) {
    this.host = host
    this.#search = new Search(host.otherNodes)
  }

  /** Like `read`, but never resolves with the answer of a node that is cut off. */
  async readCurrent(content: Uint8Array, after: number, ending: Ending): Promise<Uint8Array> {
    let mark: CutOff | null = null
    for (;;) {
      this.#search.resumeIfDue(SHORT_STAY_MS)
      const { bytes, cutOff } = await this.read(content, after, ending).catch((error: unknown) => {
        throw mark !== null && (error as HotPocketClientError).code === 'timeout' ? staleError(mark) : error
      })
      if (cutOff === null) return bytes
      mark = cutOff
      await this.#stale.waitOrRefuse(cutOff, ending)
    }
  }

  async read(content: Uint8Array, after: number, ending: Ending, checksBlame = true): Promise<ReadResult> {
    const { host } = this
    if (!host.inDoubt.isEmpty) await host.inDoubt.settle(ending)
    let marked: ReadResult | null = null
    let unproven: HotPocketClientError | null = null
    for (let losses = 0, moves = 0; ;) {
      let reads: ConnectionReads | null = null
      try {
        const connecting = host.connect(ending)
        // With an open connection the read is sent immediately, before its caller can change its bytes.
        reads = connecting instanceof Promise ? await connecting : connecting
        const result = await this.#ask(reads, content, after, ending)
        if (!this.#movesOn(reads, result)) return result
        marked = result
      } catch (error) {
        if (!(error instanceof HotPocketClientError)) throw error
        if (error.code === 'unproven') unproven = error
        if (reads !== null && !host.isEnded()) {
          // A read has no effect, so it is retried after a lost connection, but only once, as it may be the cause.
          if (error.code === 'closed' && (reads.isLeft || losses++ === 0)) continue
          if (isUnavailable(error) && moves++ < host.otherNodes && host.leave(reads, error.message)) continue
          if (error.cause === READ_BLAMED && checksBlame && host.otherNodes > 0) {
            const result = await this.#checkBlame(reads, content, after, ending)
            if (result !== null) return result
            if (reads.isLeft && moves++ < host.otherNodes) continue
          }
        }
        if (marked !== null && UNANSWERED.has(error.code)) return marked
        // While many nodes are down, the search for a better one can outlast the read.
        throw error.code === 'timeout' && reads === null ? (unproven ?? error) : error
      }
    }
  }

  /** The client has ended. */
  end(error: HotPocketClientError): void {
    this.#blamed.rejectAll(error)
  }

  /**
   * An untrusted node says that the read itself is at fault. That is usually true, so the connection, which other calls
   * share, stays until another node disproves it. Each check costs connections, so only one runs at a time.
   */
  async #checkBlame(
    reads: ConnectionReads,
    content: Uint8Array,
    after: number,
    ending: Ending
  ): Promise<ReadResult | null> {
    if (this.#blamed.size > 0) return await this.#blamed.wait({}, null, ending)
    const check = new AbortController()
    const settle = (result: ReadResult | null) => this.#blamed.get(check)?.resolve(result)
    this.host.readElsewhere(content, after, check.signal, this.#checks++).then(settle, () => settle(null))
    try {
      const result = await this.#blamed.wait(check, null, ending)
      if (result !== null) this.host.leave(reads, 'another node has answered a read that it failed')
      return result
    } finally {
      check.abort()
      for (const waiter of this.#blamed.values()) waiter.resolve(null)
    }
  }

  async #ask(reads: ConnectionReads, content: Uint8Array, after: number, ending: Ending): Promise<ReadResult> {
    let cutOff: CutOff | null = null
    const own = reads.read(content, ending, after, (mark) => {
      cutOff = mark
    })
    if (this.host.otherNodes === 0) return { bytes: await own, cutOff }
    let stopWatching = (): void => {}
    try {
      return await new Promise((resolve, reject) => {
        own.then((bytes) => resolve({ bytes, cutOff }), reject)
        stopWatching = this.#watchSilence(reads, (signal) => this.host.readElsewhere(content, after, signal), resolve)
      })
    } finally {
      stopWatching()
    }
  }

  /**
   * Asks another node too if this one replies to no read. A slow read looks like silence, and starting it again could
   * cost it its timeout, so the node is left only once the other has answered. Returns a function that ends the watch.
   */
  #watchSilence(
    reads: ConnectionReads,
    askOther: (signal: AbortSignal) => Promise<ReadResult>,
    answer: (result: ReadResult) => void
  ): () => void {
    const { host } = this
    const delayMs = Math.min(host.patienceMs, TIMER_MS_MAX)
    let { replies } = reads
    let spare: AbortController | undefined
    const endSpare = (): void => {
      spare?.abort()
      if (this.#spare === spare) this.#spare = null
    }
    const tryOther = async (signal: AbortSignal): Promise<void> => {
      // The read's own node may still answer, so neither a failure nor old data of the other ends the read.
      const result = await askOther(signal).catch(() => null)
      if (signal.aborted) return
      endSpare()
      if (result === null || result.cutOff !== null) return
      answer(result)
      if (reads.replies === replies) host.leave(reads, 'another node has answered a read sooner')
    }
    const check = (): void => {
      // A read may wait for long behind the client's other reads.
      if (this.#spare === null && reads.replies === replies && !reads.isLeft) {
        this.#spare = spare = new AbortController()
        void tryOther(spare.signal)
      }
      replies = reads.replies
      cancel = host.transfers.setTimeout(check, delayMs, reads.excusedMaxMs)
    }
    let cancel = host.transfers.setTimeout(check, delayMs, reads.excusedMaxMs)
    return () => {
      cancel()
      endSpare()
    }
  }

  #movesOn(reads: ConnectionReads, { cutOff }: ReadResult): boolean {
    if (cutOff === null) {
      this.#search.end()
      this.#stale.end()
      return false
    }
    // Another read has just made the move.
    if (reads.isLeft) return true
    this.#search.resumeIfDue()
    return this.#search.move() && this.host.leave(reads, 'it is cut off from its network')
  }
}
