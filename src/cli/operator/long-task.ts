/** Progress lines and clean interruption by Ctrl-C for commands that may take long, such as a backup or a build. */

import { CliError } from '../errors.ts'
import type { JsonOption } from '../options.ts'
import { onStopSignal } from '../signals.ts'
import { printNote } from '../terminal/output.ts'
import { TimeLeft } from '../terminal/time-left.ts'

/** A running node may need hours to write a large backup or export. */
export const LONG_TASK_TIMEOUT_MS = 24 * 3_600_000
const TERMINAL_MS = 200
const LOG_MS = 30_000

/** Work that does not know its last ledger may tell which share of it is done. */
export type OnProgress = (seq: number, last?: number | null, share?: number) => void

interface ProgressOptions extends JsonOption {
  /** Also prints a line now and then if there is no terminal. Scheduled commands must not, or cron would mail them. */
  isLogged?: boolean
  /** For work that does not count ledgers. */
  describe?(done: number, total: number): string
}

/** Shows on a terminal which ledger `work` has reached and how long the rest will take, unless the command prints JSON. */
export async function withProgress<T>(
  options: ProgressOptions,
  work: (onProgress: OnProgress) => Promise<T>
): Promise<T> {
  const isTerminal = process.stderr.isTTY === true
  if (options.json || !(isTerminal || options.isLogged)) return await work(() => {})
  const timeLeft = new TimeLeft()
  let shownMs: number | null = null
  try {
    return await work((seq, last, share) => {
      const isFirst = shownMs === null
      const isRecent = shownMs !== null && performance.now() - shownMs < (isTerminal ? TERMINAL_MS : LOG_MS)
      if (isRecent && !(isTerminal && seq === last)) return
      shownMs = performance.now()
      const reached = options.describe?.(seq, last ?? 0) ?? `ledger ${seq}${last ? ` of ${last}` : ''}`
      const text = reached + (last ? timeLeft.describe(seq, last) : timeLeft.describe(share ?? 0, 1))
      if (isTerminal) process.stderr.write(`\r${text} \x1b[K`)
      else if (!isFirst) printNote(text)
    })
  } finally {
    if (isTerminal && shownMs !== null) printNote('')
  }
}

/** Turns the process's stop signals into an abort of `work`. Even a second Ctrl-C waits until `work` has cleaned up. */
export async function untilSignal<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const aborting = new AbortController()
  const stop = (): void => {
    if (aborting.signal.aborted) printNote('stopping at the next safe point')
    aborting.abort(new CliError('stopped'))
  }
  const release = onStopSignal(stop)
  try {
    return await work(aborting.signal)
  } finally {
    release()
  }
}

/** Runs work that shows its progress and can be interrupted. */
export function runLongTask<T>(
  options: ProgressOptions,
  work: (task: { onProgress: OnProgress; signal: AbortSignal }) => Promise<T>
): Promise<T> {
  return withProgress(options, (onProgress) => untilSignal((signal) => work({ onProgress, signal })))
}
