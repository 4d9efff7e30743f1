import koffi from 'koffi'

/**
 * Ends this process right after its `exit` listeners. Node.js would wait for its thread pool, where a name lookup or an
 * unresponsive disk can block for minutes.
 */
export function exitNow(code?: number): void {
  const leave = (status: number): void => {
    try {
      koffi.load(null).func('void _exit(int status)')(status)
    } catch {
      // Without the native function, the process ends in the usual way.
    }
  }
  process.once('exit', leave)
  try {
    process.exit(code)
  } finally {
    process.off('exit', leave)
  }
}
