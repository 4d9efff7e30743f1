import { isatty } from 'node:tty'

/** A person sends these, and means it when one follows another. The system repeats the other stop signals by itself. */
export const URGENT_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGQUIT']

/**
 * The signals that would end the process, and that it can answer. Those of crashes are left out, as is SIGPROF, which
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

/** This is asked at the start, because a closed terminal no longer passes for one. */
const HAS_TERMINAL = [0, 1, 2].some((fd) => isatty(fd))

/** A node goes on after these. Without a terminal, SIGHUP comes from log rotation, or is what `nohup` should hold off. */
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
