/**
 * Detects handlers that never finish: a promise that nothing can settle, a call of `process.exit(0)` within a ledger,
 * or a timer left running. Without this, Node.js would exit with 0 as if the ledger had succeeded, or hang without
 * saying why.
 */
import { fs } from './builtins.ts'
import { marks } from './marks.ts'

/** Calls `then` when nothing is left that could run more code. Returns a function that cancels the call. */
export function whenIdle(then: () => void): () => void {
  // Node.js would exit after this event, unless the event loop has new work.
  const listener = (): unknown => setImmediate(then)
  process.once('beforeExit', listener)
  return () => process.off('beforeExit', listener)
}

/**
 * After a while, logs what still keeps the process alive, because the node would kill it without any trace. Returns a
 * function that cancels this.
 */
export function watchLeftovers(): () => void {
  marks.awaitLeftovers()
  const timer = setTimeout(() => {
    const kinds = [...new Set(process.getActiveResourcesInfo())].join(', ')
    const remedy = 'await it, clear it, or call unref() on it'
    fs.writeSync(
      2,
      `all requests are answered, but a timer, socket or process was left running (${kinds}): ${remedy}\n`
    )
  }, marks.stuckMs).unref()
  return () => clearTimeout(timer)
}

/** Awaits a handler's result, and rejects if it can never come. */
export function settled(result: PromiseLike<unknown>): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const cancel = whenIdle(() => reject(new Error('the handler awaits a promise that nothing will ever settle')))
    Promise.resolve(result).then(resolve, reject).finally(cancel)
  })
}

/** Runs `work`, and turns an exit with 0 during it into a failure. */
export async function withoutExit(work: () => Promise<void>): Promise<void> {
  const fail = (code: number): void => {
    if (code !== 0) return
    fs.writeSync(2, 'the contract exited before it had finished the ledger: return or throw instead\n')
    process.exitCode = 1
  }
  process.on('exit', fail)
  await work()
  process.off('exit', fail)
}
