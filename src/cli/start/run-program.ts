/**
 * Runs one command line: loads the command's code, runs it, and turns any error into a short message on stderr and an
 * exit code.
 */

import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { CommanderError } from 'commander'
import { DirectoryError } from '../../base/system/directory-error.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { ConfigError, takeVariables, useVariables } from '../../config/index.ts'
import { AdminError } from '../../operator/admin-api/index.ts'
import { explainNoRoom, findFullPlace, pathOf } from '../../storage/state/snapshot/disk-space.ts'
import { CliError, EXIT } from '../errors.ts'
import { hideSecrets, INVITATION_PREFIX } from '../terminal/pasted.ts'
import { createProgram } from './program.ts'
import { oneLine, reportMistakes } from './root-command.ts'

/** Prints a failure on stderr, one line for each mistake, and returns the exit code. */
function report(error: unknown, argv: string[]): number {
  if (error instanceof CommanderError) {
    const shown = error.code === 'commander.helpDisplayed' || error.code === 'commander.version'
    return shown || (error.code === 'commander.help' && error.exitCode === 0) ? EXIT.ok : EXIT.usage
  }
  const lines = error instanceof ConfigError ? error.problems.map((problem) => problem.message) : [explain(error, argv)]
  for (const line of lines) process.stderr.write(`hp-p2p: ${oneLine(hideSecrets(line, argv))}\n`)
  if (process.env.HP_DEBUG !== undefined && error instanceof Error)
    process.stderr.write(hideSecrets(`${error.stack}\n`, argv))
  if (error instanceof CliError) return error.exitCode
  const hasCode = error instanceof AdminError || error instanceof DirectoryError
  return hasCode && error.code === 'not-reachable' ? EXIT.notReachable : EXIT.failed
}

/** Errors that no module of ours throws on purpose. */
const UNPLANNED = new Set(['Error', 'TypeError', 'RangeError', 'ReferenceError', 'SyntaxError', 'AssertionError'])

function explain(error: unknown, argv: string[]): string {
  if (!(error instanceof Error)) return `unexpected: ${String(error)}`
  const code = errorCodeOf(error)
  if (code === 'ENOSPC' || code === 'EDQUOT' || code === 'disk-full') {
    const place =
      pathOf(error) ?? findFullPlace([...argv.slice(1).filter((word) => !word.startsWith('-')), '.', tmpdir()])
    return `${explainNoRoom(error, place && resolve(place))}, and start again (${messageOf(error)})`
  }
  const isPlanned = !UNPLANNED.has(error.name) || 'code' in error
  return isPlanned ? messageOf(error) : `unexpected: ${error.message} (HP_DEBUG=1 shows where)`
}

/** These commands make nodes of their own, or leave the start to systemd. A node's variables do not apply to them. */
const WITHOUT_VARIABLES = ['dev', 'devnet', 'service']

/** The container image links the program under this name too, which has other commands. */
const CONTAINER_NAME = 'hp-container'
const loadContainerProgram = async () => (await import('../container/program.ts')).createContainerProgram()

/** Runs one command line and gives its exit code; never throws. */
export async function runProgram(argv: string[], name = 'hp-p2p'): Promise<number> {
  const variables = takeVariables(process.env)
  useVariables(WITHOUT_VARIABLES.includes(argv[0] as string) ? {} : variables)
  try {
    if (argv.some((word) => word.includes(INVITATION_PREFIX)) && ['join', 'unl'].includes(argv[0] as string)) {
      // Every account can read a command line, and whoever has an unused invitation can enter the network.
      process.title = `${name} ${argv[0]}`
    }
    const program = await (name === CONTAINER_NAME ? loadContainerProgram() : createProgram(argv[0]))
    reportMistakes(program, argv)
    await program.parseAsync(argv, { from: 'user' })
    return typeof process.exitCode === 'number' ? process.exitCode : EXIT.ok
  } catch (error) {
    return report(error, argv)
  }
}
