/**
 * The connection pool of a `QuorumClient`. Each node that it is connected to is a witness, whose answer counts as one
 * vote.
 */

import { isFrame, splitFrames } from '../base/codec/frames.ts'
import { HotPocketClient } from './client.ts'
import { HotPocketClientError } from './errors.ts'
import { closedError } from './handshake.ts'
import { type ClientOptions, withDefaults } from './options.ts'
import { PendingRequests } from './requests.ts'
import { type Ending, Waiters } from './waiting.ts'

/** A node that has accepted the user, and thus delivers the user's outputs. */
export interface Witness {
  url: string
  client: HotPocketClient
  requests: PendingRequests
}

/** One user's connections to several nodes. A lost node is dialled again when witnesses are next needed. */
export class Witnesses {
  private urls: string[]
  private readonly options: ClientOptions
  readonly #connected = new Map<string, Witness>()
  readonly #dials = new Map<string, AbortController>()
  readonly #failures = new Map<string, { reason: string; timeMs: number }>()
  readonly #dialEnds = new Waiters<object, null, null>()
  readonly #onAbort = (): void => void this.close()
  #isClosed: boolean

  constructor(urls: string[], options: ClientOptions) {
    this.urls = urls
    this.options = options
    options.signal?.addEventListener('abort', this.#onAbort)
    this.#isClosed = options.signal?.aborted === true
  }

  /** Waits until at least `count` nodes are connected, and returns all that are, in the order of preference. */
  async gather(count: number, signal: Ending): Promise<Witness[]> {
    if (this.#isClosed) throw new HotPocketClientError('aborted', 'the client was closed')
    for (const url of this.urls) {
      if (this.#connected.has(url) || this.#dials.has(url)) continue
      const isDue = Date.now() - (this.#failures.get(url)?.timeMs ?? 0) >= withDefaults(this.options).minDelayMs
      if (isDue || this.#connected.size < count) void this.#dial(url)
    }
    while (this.#connected.size < count) {
      if (this.#dials.size === 0) {
        const reasons = [...this.#failures.values()].map(({ reason }) => reason).join('; ')
        throw new HotPocketClientError('connect_failed', `fewer than ${count} nodes can be reached: ${reasons}`)
      }
      await this.#dialEnds.wait({}, null, signal)
    }
    return this.urls.flatMap((url) => this.#connected.get(url) ?? [])
  }

  async waitForDials(signal: Ending): Promise<void> {
    while (this.#dials.size > 0) await this.#dialEnds.wait({}, null, signal)
  }

  /** Moves a node to the end of the order, so that a node which drops requests does not carry the next one. */
  demote({ url }: Pick<Witness, 'url'>): void {
    this.urls = [...this.urls.filter((other) => other !== url), url]
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.options.signal?.removeEventListener('abort', this.#onAbort)
    for (const dial of this.#dials.values()) dial.abort()
    await Promise.all([...this.#connected.values()].map(({ client }) => client.close()))
  }

  async #dial(url: string): Promise<void> {
    const dial = new AbortController()
    this.#dials.set(url, dial)
    const timer = setTimeout(() => dial.abort(), withDefaults(this.options).lastConnectTimeoutMs)
    try {
      const options = {
        ...this.options,
        signal: dial.signal,
        reconnect: false,
        // A witness is believed for its own vote, and must stay at its own node.
        trust: undefined,
        notices: ['input_rate', 'inputs_settled']
      }
      await this.#admit(
        { url, client: await HotPocketClient.connect(url, options), requests: new PendingRequests() },
        dial.signal
      )
    } catch (error) {
      this.#lose(url, dial.signal.aborted ? `${url} did not answer in time` : (error as Error).message)
    } finally {
      clearTimeout(timer)
      this.#dials.delete(url)
      for (const waiter of this.#dialEnds.values()) waiter.resolve(null)
    }
  }

  /** A node's first notice shows that it has accepted the user. Before that, the user could miss an output. */
  #admit(witness: Witness, signal: AbortSignal): Promise<void> {
    const { url, client, requests } = witness
    client.on('output', ({ bytes }) => requests.takeFrames(splitFrames(bytes).filter(isFrame)))
    return new Promise((resolve, reject) => {
      signal.addEventListener('abort', reject)
      client.on('notice', (notice) => {
        if (signal.aborted) return
        this.#connected.set(url, witness)
        this.#failures.delete(url)
        requests.takeNotice(notice, client.challenge)
        resolve()
      })
      client.on('close', ({ code, reason }) => {
        const error = closedError(url, code, reason)
        if (this.#connected.get(url) === witness) this.#lose(url, error.message)
        requests.lose(error)
        reject(error)
      })
    })
  }

  #lose(url: string, reason: string): void {
    this.#connected.delete(url)
    this.#failures.set(url, { reason, timeMs: Date.now() })
    this.demote({ url })
  }
}
