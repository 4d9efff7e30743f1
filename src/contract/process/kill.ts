/** How long a killed process may take to go: it can be deep in a write to a slow disk. */
export const GONE_WAIT_MS = 2_000

/** A negative pid is a group. False when there is none. */
export function sendSignal(pid: number, signal: NodeJS.Signals): boolean {
  try {
    process.kill(pid, signal)
    return true
  } catch {
    return false
  }
}

export const sendKill = (pid: number): boolean => sendSignal(pid, 'SIGKILL')
