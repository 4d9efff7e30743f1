import { existsSync } from 'node:fs'

let hasProc: boolean | undefined

/**
 * Whether the node uses what only Linux has, such as /proc, inotify and namespaces. Otherwise it goes the portable way,
 * which needs only Node.js and POSIX. HP_P2P_PORTABLE=1 chooses that way on Linux too.
 */
export function usesLinux(): boolean {
  hasProc ??= process.platform === 'linux' && existsSync('/proc/self/stat')
  return hasProc && process.env.HP_P2P_PORTABLE !== '1'
}

/** Says why the node goes the portable way, for the middle of a sentence. */
export function explainPosixFallback(): string {
  if (process.platform !== 'linux')
    return `this system is ${process.platform === 'darwin' ? 'macOS' : process.platform}`
  return existsSync('/proc/self/stat') ? 'HP_P2P_PORTABLE is set' : '/proc is not mounted'
}
