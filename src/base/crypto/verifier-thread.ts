/**
 * Verifies signatures on a second thread. The thread starts at its first use, and ends after a pause, so that a quiet
 * node spends no memory on it. Only `true` is a verdict: the caller verifies the rest itself, so a thread that fails
 * costs time and nothing else.
 */
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import type { PublicKey } from '../model/index.ts'
import { PACKAGE_DIR } from '../util/package.ts'
import { PUBLIC_KEY_BYTES, SIGNATURE_BYTES } from './keys.ts'

const PROGRAM = join(PACKAGE_DIR, 'dist/program/verifier.cjs')
const CONTENT_AT = PUBLIC_KEY_BYTES + SIGNATURE_BYTES

export const VERIFIER_LIMITS = {
  idleMs: 60_000,
  /** The thread takes no more while this many signatures await their verdicts. */
  backlog: 4096
}

/** The key and the signature must be well-formed. */
export interface SignedContent {
  user: PublicKey
  signature: Uint8Array
  content: Uint8Array
}

/** The buffer holds key, signature and content of each item, and `sizes` has the length of each. */
export interface VerifierJob {
  id: number
  buffer: ArrayBuffer
  sizes: number[]
}

export interface VerifierReply {
  id: number
  verdicts: boolean[]
}

export class VerifierThread {
  private readonly onError: (error: unknown) => void
  private readonly program
  #worker: Worker | undefined
  #idleTimer: NodeJS.Timeout | undefined
  /** The thread answers in order. */
  readonly #waiting: { id: number; count: number; done(verdicts: boolean[]): void }[] = []
  #backlog = 0
  #lastId = 0
  #isStopped = false

  /** @param onError is called at most once. The thread is not started again. */
  constructor(onError: (error: unknown) => void, program = PROGRAM) {
    this.onError = onError
    this.program = program
  }

  get isUsable(): boolean {
    return !this.#isStopped && this.#backlog < VERIFIER_LIMITS.backlog
  }

  /** Calls `done` once, in the order of the calls. Verdicts may be missing. */
  verify(items: readonly SignedContent[], done: (verdicts: boolean[]) => void): void {
    if (this.#isStopped) return void done([])
    const id = ++this.#lastId
    this.#waiting.push({ id, count: items.length, done })
    this.#backlog += items.length
    try {
      const job = jobOf(id, items)
      this.#worker ??= this.#start()
      // A command that only waits for verdicts must not end.
      this.#worker.ref()
      this.#worker.postMessage(job, [job.buffer])
      this.#idleTimer?.refresh()
    } catch (error) {
      this.#fail(error)
    }
  }

  /** Ends the thread for good. */
  stop(): void {
    this.#isStopped = true
    this.#endWorker()
  }

  #start(): Worker {
    // A worker refuses the flags for V8 that it would inherit.
    const worker = new Worker(this.program, { execArgv: [] })
    const fail = (error: unknown): void => {
      if (worker === this.#worker) this.#fail(error)
    }
    worker.on('message', (reply: VerifierReply) => {
      if (worker === this.#worker) this.#receive(reply)
    })
    worker.on('error', fail).on('exit', (code) => fail(new Error(`the thread exited with code ${code}`)))
    this.#idleTimer = setTimeout(() => this.#endWorker(), VERIFIER_LIMITS.idleMs).unref()
    return worker
  }

  #receive({ id, verdicts }: VerifierReply): void {
    const [first] = this.#waiting
    // After a lost message, the verdicts would be taken for those of other signatures.
    if (first === undefined || first.id !== id) return void this.#fail(new Error('the thread has answered out of turn'))
    this.#waiting.shift()
    this.#backlog -= first.count
    if (this.#waiting.length === 0) this.#worker?.unref()
    first.done(verdicts)
  }

  #endWorker(): void {
    clearTimeout(this.#idleTimer)
    void this.#worker?.terminate()
    this.#worker = undefined
    this.#backlog = 0
    for (const { done } of this.#waiting.splice(0)) done([])
  }

  #fail(error: unknown): void {
    this.stop()
    this.onError(error)
  }
}

function jobOf(id: number, items: readonly SignedContent[]): VerifierJob {
  const sizes = items.map(({ content }) => CONTENT_AT + content.length)
  // A buffer from Node's pool could not be transferred.
  const buffer = new ArrayBuffer(sizes.reduce((sum, size) => sum + size, 0))
  const bytes = Buffer.from(buffer)
  let at = 0
  for (const { user, signature, content } of items) {
    bytes.write(user, at, PUBLIC_KEY_BYTES, 'hex')
    bytes.set(signature, at + PUBLIC_KEY_BYTES)
    bytes.set(content, at + CONTENT_AT)
    at += CONTENT_AT + content.length
  }
  return { id, buffer, sizes }
}
