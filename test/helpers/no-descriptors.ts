import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs'
import koffi from 'koffi'

const RLIMIT_NOFILE = 7

/** Runs `work` while this process has no free file descriptors. */
export function withoutDescriptors<T>(work: () => T): T {
  const setrlimit = koffi.load(null).func('int setrlimit(int resource, const unsigned long *limits)')
  const [, soft, hard] = /^Max open files +(\d+) +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1')) ?? []
  const setSoft = (value: number) => {
    if (setrlimit(RLIMIT_NOFILE, [value, Number(hard)]) !== 0) throw new Error('setrlimit failed')
  }
  const opened: number[] = []
  setSoft(Math.max(...readdirSync('/proc/self/fd').map(Number)) + 10)
  try {
    for (;;) opened.push(openSync('/dev/null', 'r'))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EMFILE') throw error
    return work()
  } finally {
    for (const fd of opened) closeSync(fd)
    setSoft(Number(soft))
  }
}
