/** Peers with a given speed behind one shared link, in virtual time. */
import { onTestFinished, vi } from 'vitest'
import type { Turn } from '../../src/network/fetch/race.ts'
import { type Network, RequestError, type RequestOptions } from '../../src/network/index.ts'

const STEP_MS = 50
const realImmediate = setImmediate

export type Answers = (service: string, request: Uint8Array) => Uint8Array[]

export interface Source {
  /** The wait before each message. The function gets the number of the request. */
  delayMs?: number | ((request: number) => number)
  /** A further wait before the first message. */
  firstDelayMs?: number
  bytesPerSecond?: number
  /** The answer ends after this many messages. */
  messages?: number
  /** In place of the true answers. */
  answers?: Answers
}

export class SlowSources {
  readonly names: string[]
  readonly asked: string[] = []
  readonly reported: string[] = []
  /** All bytes that have crossed the link. */
  traffic = 0
  readonly #sources: Record<string, Source>
  readonly #answers: Answers
  readonly #linkBytesPerSecond: number
  #open = 0
  #sending = 0

  constructor(sources: Record<string, Source>, answers: Answers, linkBytesPerSecond = 100_000_000) {
    this.names = Object.keys(sources)
    this.#sources = sources
    this.#answers = answers
    this.#linkBytesPerSecond = linkBytesPerSecond
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
  }

  get network(): Network {
    return {
      publicKey: 'own',
      peers: () => this.names.map((publicKey) => ({ publicKey, connected: true, inUnl: true })),
      report: (peer: string) => this.reported.push(peer),
      requestStream: this.#stream.bind(this),
      request: async (peer: string, service: string, body: Uint8Array, options: RequestOptions) => {
        for await (const message of this.#stream(peer, service, body, options)) return message
        throw new RequestError('refused', 'it has nothing')
      }
    } as unknown as Network
  }

  /**
   * Runs virtual time until the work is done.
   *
   * @param usesDisk time stands still while no request is open, so that a slow disk changes no figure
   */
  async time<T>(work: Promise<T>, usesDisk = false): Promise<{ value: T; ms: number }> {
    const startMs = performance.now()
    let isDone = false
    const ending = work.finally(() => {
      isDone = true
    })
    ending.catch(() => {})
    for (;;) {
      await new Promise((resolve) => realImmediate(resolve))
      if (isDone) return { value: await ending, ms: performance.now() - startMs }
      if (!usesDisk || this.#open > 0) vi.advanceTimersToNextTimer()
      if (performance.now() - startMs > 600_000) throw new Error('the fetch takes over ten minutes')
    }
  }

  async *#stream(peer: string, service: string, body: Uint8Array, options: RequestOptions): AsyncGenerator<Uint8Array> {
    const { delayMs = 10, bytesPerSecond = Infinity, messages, answers = this.#answers } = this.#sources[peer] as Source
    const { signal, onBytes, timeouts: { firstByteMs = 10_000, totalMs = Infinity } = {} } = options
    const waitMs = typeof delayMs === 'number' ? delayMs : delayMs(this.asked.filter((name) => name === peer).length)
    const endMs = performance.now() + totalMs
    this.asked.push(peer)
    this.#open += 1
    try {
      await sleep(this.#sources[peer]?.firstDelayMs ?? 0, signal)
      for (const message of answers(service, body).slice(0, messages)) {
        await sleep(Math.min(waitMs, firstByteMs), signal)
        if (waitMs > firstByteMs) throw new RequestError('timeout', 'no answer')
        this.#sending += 1
        try {
          for (let left = message.length; left > 0;) {
            const perMs = Math.min(bytesPerSecond, this.#linkBytesPerSecond / this.#sending) / 1000
            const count = Math.min(left, Math.ceil(perMs * STEP_MS))
            await sleep(Math.floor(count / perMs), signal)
            if (performance.now() > endMs) throw new RequestError('timeout', 'the request took too long')
            left -= count
            this.traffic += count
            onBytes?.(count)
          }
        } finally {
          this.#sending -= 1
        }
        yield message
      }
    } finally {
      this.#open -= 1
    }
  }
}

/** A turn outside of any fetch. */
export function turnOf(source: string): Turn {
  return { source, signal: new AbortController().signal, onBytes: () => {}, locally: (work) => work }
}

function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(new RequestError('closed', 'the request was given up'))
    if (signal?.aborted === true) return abort()
    if (ms === 0) return resolve()
    signal?.addEventListener('abort', abort)
    setTimeout(() => {
      signal?.removeEventListener('abort', abort)
      resolve()
    }, ms)
  })
}
