/** Progress lines and clean interruption by Ctrl-C for commands that may take long, such as a backup or a build. */
import { CliError } from '../errors.js'
import type { JsonOption } from '../options.js'
import { onStopSignal } from '../signals.js'
import { printNote } from '../terminal/output.js'

/** A running node may need hours to write a large backup or export. */
export const LONG_TASK_TIMEOUT_MS = 24 * 3_600_000
const PROGRESS_INTERVAL_MS = 200

type OnProgress = (seq: number) => void

/** Shows on a terminal which ledger `work` has reached, unless the command prints JSON. */
export async function withProgress<T>(options: JsonOption, work: (onProgress: OnProgress) => Promise<T>): Promise<T> {
  const isShown = process.stderr.isTTY === true && !options.json
  let shownMs = 0
  try {
    return await work((seq) => {
      if (!isShown || Date.now() - shownMs < PROGRESS_INTERVAL_MS) return
      shownMs = Date.now()
      process.stderr.write(`\rledger ${seq} `)
    })
  } finally {
    if (shownMs > 0) printNote('')
  }
}

/** Turns the process's stop signals into an abort of `work`. Even a second Ctrl-C waits until `work` has cleaned up. */
export async function untilSignal<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const aborting = new AbortController()
  const stop = (): void => {
    if (aborting.signal.aborted) printNote('stopping, as soon as nothing is left half done')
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
  options: JsonOption,
  work: (task: { onProgress: OnProgress; signal: AbortSignal }) => Promise<T>
): Promise<T> {
  return withProgress(options, (onProgress) => untilSignal((signal) => work({ onProgress, signal })))
}
