import { exitAtOnce } from '../../base/system/exit.js'

/**
 * Exits right after running the `exit` listeners. Node.js would wait for its thread pool, where a name lookup or an
 * unresponsive disk can block for minutes.
 */
export function exitNow(code?: number): void {
  process.once('exit', exitAtOnce)
  try {
    process.exit(code)
  } finally {
    process.off('exit', exitAtOnce)
  }
}
