import { exitAtOnce } from '../../base/system/exit.ts'

/**
 * Exits right after running the `exit` listeners. Node.js would wait for its thread pool, where a name lookup or an
 * unresponsive disk can block for minutes.
 */
export function exitNow(code?: number): void {
  process.once('exit', exitAtOnce)
  try {
    // An explicit `undefined` would reset the code to 0.
    process.exit(code ?? process.exitCode)
  } finally {
    process.off('exit', exitAtOnce)
  }
}

/** A reader that keeps up takes the last lines within this time. */
const FLUSH_MAX_MS = 200

/** Exits once the queued output is written, without waiting for a stalled reader. */
export function exitAfterOutput(code: number): void {
  process.stdout.write('', () => process.stderr.write('', () => exitNow(code)))
  setTimeout(exitNow, FLUSH_MAX_MS, code)
}
