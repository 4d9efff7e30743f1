/** Exit codes of the program. `inDoubt` means that a request may have run, so a script must not simply repeat it. */
export const EXIT = { ok: 0, failed: 1, usage: 2, notReachable: 3, inDoubt: 3 } as const

/**
 * The exit code to use if stdout cannot be written. A command sets it if its output is the only evidence of what it
 * did, as with the answer to a request.
 */
export const lostOutput: { exitCode: number | null } = { exitCode: null }

/** A failure that the program reports in one line, with its exit code. */
export class CliError extends Error {
  readonly exitCode: number

  constructor(message: string, exitCode: number = EXIT.failed) {
    super(message)
    this.exitCode = exitCode
    this.name = 'CliError'
  }
}

/** Not all lines of a script are done. Its exit code holds even if a signal has ended the command. */
export class ScriptFailure extends CliError {}

export function usageError(message: string): CliError {
  return new CliError(message, EXIT.usage)
}
