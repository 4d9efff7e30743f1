/**
 * Verifies signatures on a second thread. The thread starts at its first use, and ends after a pause, so that a quiet
 * node spends no memory on it. Only `true` is a verdict: the caller verifies the rest itself, so a thread that fails
 * costs time and nothing else.
 */
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { PACKAGE_DIR } from '../base/package.js'
import type { PublicKey } from '../model/index.js'
import { PUBLIC_KEY_BYTES, SIGNATURE_BYTES } from './keys.js'

const PROGRAM = join(PACKAGE_DIR, 'dist/program/verifier.cjs')
const IDLE_MS = 60_000
const CONTENT_AT = PUBLIC_KEY_BYTES + SIGNATURE_BYTES

/** The key and the signature must be well-formed. */
export interface SignedContent {
  user: PublicKey
  signature: Uint8Array
  content: Uint8Array
}

export class VerifierThread {
  #worker: Worker | undefined
  #idleTimer: NodeJS.Timeout | undefined
  /** The thread answers in order. */
  readonly #waiting: ((verdicts: boolean[]) => void)[] = []
  #hasFailed = false

  constructor(private readonly onError: (error: unknown) => void) {}

  get isUsable(): boolean {
    return !this.#hasFailed
  }

  /** Calls `done` once, in the order of the calls. Verdicts may be missing. */
  verify(items: readonly SignedContent[], done: (verdicts: boolean[]) => void): void {
    const sizes = items.map(({ content }) => CONTENT_AT + content.length)
    const bytes = Buffer.from(new ArrayBuffer(sizes.reduce((sum, size) => sum + size, 0)))
    let at = 0
    for (const { user, signature, content } of items) {
      bytes.write(user, at, PUBLIC_KEY_BYTES, 'hex')
      bytes.set(signature, at + PUBLIC_KEY_BYTES)
      bytes.set(content, at + CONTENT_AT)
      at += CONTENT_AT + content.length
    }
    this.#waiting.push(done)
    try {
      this.#worker ??= this.#start()
      this.#worker.postMessage({ buffer: bytes.buffer, sizes }, [bytes.buffer])
      this.#idleTimer?.refresh()
    } catch (error) {
      this.#fail(error)
    }
  }

  stop(): void {
    clearTimeout(this.#idleTimer)
    void this.#worker?.removeAllListeners('message').terminate()
    this.#worker = undefined
    for (const done of this.#waiting.splice(0)) done([])
  }

  #start(): Worker {
    // A worker refuses the flags for V8 that it would inherit.
    const worker = new Worker(PROGRAM, { execArgv: [] })
    worker.on('message', (verdicts: boolean[]) => this.#waiting.shift()?.(verdicts))
    worker.on('error', (error) => this.#fail(error)).unref()
    this.#idleTimer = setTimeout(() => this.stop(), IDLE_MS).unref()
    return worker
  }

  #fail(error: unknown): void {
    this.#hasFailed = true
    this.onError(error)
    this.stop()
  }
}
