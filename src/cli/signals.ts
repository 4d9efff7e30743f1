/** Decides which signals ask a command or a node to shut down cleanly, and which ones a node ignores. */
import { isatty } from 'node:tty'

/**
 * A person sends these, so a second one means "exit immediately". The system may repeat other stop signals by itself.
 */
export const URGENT_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGQUIT']

/**
 * The signals that would terminate the process and that it can handle. Crash signals are left out, as is SIGPROF, which
 * V8's profiler needs. A name that the system lacks is harmless.
 */
const STOP_SIGNALS: readonly NodeJS.Signals[] = [
  ...URGENT_SIGNALS,
  'SIGHUP',
  'SIGXCPU',
  'SIGPWR',
  'SIGALRM',
  'SIGVTALRM',
  'SIGIO',
  'SIGSTKFLT'
]

/** This is checked at startup, because a terminal that has been closed no longer counts as a TTY. */
const HAS_TERMINAL = [0, 1, 2].some((fd) => isatty(fd))

/** A node ignores these. Without a terminal, SIGHUP comes from log rotation, or the node was started with `nohup`. */
export const NODE_IGNORES: readonly NodeJS.Signals[] = HAS_TERMINAL
  ? ['SIGUSR1', 'SIGUSR2']
  : ['SIGUSR1', 'SIGUSR2', 'SIGHUP']

export const NODE_STOP_SIGNALS = STOP_SIGNALS.filter((name) => !NODE_IGNORES.includes(name))

/** Calls `listener` for each signal that asks for a stop, until the returned function is called. */
export function onStopSignal(listener: (name: NodeJS.Signals) => void, names = STOP_SIGNALS): () => void {
  for (const name of names) process.on(name, listener)
  return () => {
    for (const name of names) process.off(name, listener)
  }
}
