/** What `hp-p2p check` finds out about a command-line program: its need of arguments or files. */
import type { AdaptedCommand } from '../../../../adapters/options.ts'
import { escapeText } from '../../../../storage/compare/index.ts'
import { needOf } from './needs.ts'
import type { Profiled } from './profile.ts'

const USAGE = /\busage\b|--help\b/i
const QUOTED_CHARS_MAX = 400

export const NEEDS_ARGUMENTS = needOf(
  'input',
  'arguments',
  'the program ignores standard input, and takes its commands as arguments. Users can then use all its powers, unless you list "subcommands"'
)

/** True if every input has succeeded, but with no answer and no change of the state. */
export const isIdle = ({ failed, answers, hasWritten }: Profiled): boolean =>
  failed === 0 && !hasWritten && answers.every((answer) => answer === '')

/** True if the inputs have only got nothing, a usage text, errors, or always the same answer, such as a default listing. */
export function mayIgnoreInput({ name, options }: AdaptedCommand, run: Profiled): boolean {
  const { answers, failed, said } = run
  if (name !== 'stdio' || options.input !== undefined || new Set(answers).size !== 1) return false
  return failed > 0 || isIdle(run) || USAGE.test(said) || (answers.length > 1 && answers[0] !== '')
}

/** The default input is no command of any program, so an error that replaces a usage text counts too. */
export const takesArguments = (before: Profiled, after: Profiled): boolean =>
  after.said !== before.said && ((after.failed < after.answers.length && !isIdle(before)) || USAGE.test(before.said))

/** A filter may have nothing to say to these inputs, so only saved data shows that they are command lines. */
export const savesArguments = (before: Profiled, after: Profiled): boolean =>
  isIdle(before) && after.failed === 0 && after.hasWritten

/** Returns notes for a command that has done nothing with any input. Its exit code alone does not tell why. */
export function describeInaction({ name, options }: AdaptedCommand, run: Profiled): string[] {
  if (name !== 'stdio' || run.survey === null || (run.failed < run.answers.length && !isIdle(run))) return []
  const printed = [...new Set(run.printed.trim().split(/\s*\n\s*/))].join(' ')
  return [
    `no input has led to an answer or changed a file${printed && `, and the program has printed: ${escapeText(printed, QUOTED_CHARS_MAX)}`}`,
    "if it needs a settings file or a data file, put that into a project's state/, which is its home folder and working directory",
    ...(options.input === undefined ? ['if the inputs are command lines, add --adapter-option input=arguments'] : [])
  ]
}
