/** Helpers that signal a process or a process group, and tolerate one that has already exited. */

/** How long to wait for a killed process to exit. It may be blocked in a write to a slow disk. */
export const GONE_WAIT_MS = 2_000

/**
 * A negative pid names a process group. Returns false if the signal could not be sent, usually because the target is
 * gone.
 */
export function sendSignal(pid: number, signal: NodeJS.Signals): boolean {
  try {
    process.kill(pid, signal)
    return true
  } catch {
    return false
  }
}

export const sendKill = (pid: number): boolean => sendSignal(pid, 'SIGKILL')
