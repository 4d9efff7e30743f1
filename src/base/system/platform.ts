import { existsSync } from 'node:fs'

let hasProc: boolean | undefined

/**
 * Whether the node uses Linux's own features, such as /proc, inotify and namespaces. Otherwise it uses the POSIX
 * fallback, which messages to users call "the portable way". HP_P2P_PORTABLE=1 selects the fallback on Linux too.
 */
export function usesLinux(): boolean {
  hasProc ??= process.platform === 'linux' && existsSync('/proc/self/stat')
  return hasProc && process.env.HP_P2P_PORTABLE !== '1'
}

/** Returns why the node uses the POSIX fallback, as a clause for a message. */
export function explainPosixFallback(): string {
  if (process.platform !== 'linux')
    return `this system is ${process.platform === 'darwin' ? 'macOS' : process.platform}`
  return existsSync('/proc/self/stat') ? 'HP_P2P_PORTABLE is set' : '/proc is not mounted'
}
