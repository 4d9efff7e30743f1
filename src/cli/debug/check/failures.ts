/** What `hp-p2p check` says about ledgers in which the program has failed, besides the program's own last lines. */
import type { AdaptedCommand } from '../../../adapters/index.ts'
import type { CheckedLedger } from './report.ts'

/** On a node, the adapter points to the log. A check keeps none, and prints those lines itself. */
const SEE_LOGS = /: `hp-p2p logs` has its last lines/g
const FAILED_START = /^the server .* (before it was ready|take every caller for a local one)/
const MISSING = /ENOENT|no such file|not found|does not exist|cannot find/i
/** Programs keep their settings under a hidden name in the home folder, which is the state. */
const IN_HOME = /\/hp-contract\/state\/(\.[\w-][\w./-]*(?<!\.))/

export const withoutLogAdvice = (text: string): string => text.replace(SEE_LOGS, '')

/** True if no input has reached the server, so that other inputs would be no help. */
export function hasNeverStarted(ledgers: CheckedLedger[]): boolean {
  return ledgers.length > 0 && ledgers.every(({ failure }) => FAILED_START.test(failure?.reason ?? ''))
}

/** Returns a note if a command has failed, and its users would not learn why. */
export function describeHiddenErrors({ name, options }: AdaptedCommand, ledgers: CheckedLedger[]): string[] {
  const hasFailed = ledgers.some(({ answers }) => answers?.reason?.startsWith('the program exited with'))
  if (name !== 'stdio' || options.stderr || !hasFailed) return []
  return [
    'users get only the exit code of a command that fails. With "stderr": true in "adapteroptions", they get its message too'
  ]
}

/** Returns a note if the program has missed a file that its author is likely to have in the home folder. */
export function describeMissingHomeFile(ledgers: CheckedLedger[]): string[] {
  const lines = ledgers.flatMap(({ failure }) => failure?.printed.split('\n') ?? [])
  const [path] = lines.flatMap((line) => (MISSING.test(line) && IN_HOME.exec(line)?.[1]) || [])
  if (path === undefined) return []
  return [
    `the program cannot find ~/${path}. Its home folder is the state, so put that into the project as state/${path}, which a new network starts with`
  ]
}
