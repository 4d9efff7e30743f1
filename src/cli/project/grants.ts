/**
 * The permissions that a program asks for in its settings, such as network access in the sandbox. The code calls them
 * "needs". A program cannot give them to itself: each operator decides with `--grant` or `--deny`, and the grants go
 * into that node's hp.cfg. Only the author's local networks grant everything.
 */
import { type Command, InvalidArgumentError } from 'commander'
import { shellWord } from '../../base/util/shell-word.ts'
import { messageOf } from '../../base/util/thrown.ts'
import {
  DEFAULT_GRANTS,
  findUnmetNeeds,
  type Grants,
  isNeed,
  keyOfSetting,
  NEED_KEYS,
  NETWORK_ENDS_READS,
  parseSettings
} from '../../config/index.ts'
import type { ProgramCommand } from '../../governance/programs/manifest.ts'
import { CliError } from '../errors.ts'
import { collect } from '../options.ts'
import { printable, printNote } from '../terminal/output.ts'
import { refuseHiddenBinary } from './adapters/index.ts'

export interface GrantOptions {
  grant?: string[]
  deny?: string[]
}

/** The keys of hp.cfg for a node on the author's own machine. */
export function grantAll(settings: string[] | undefined): Record<string, unknown> {
  return settings === undefined
    ? {}
    : { ...parseSettings(findUnmetNeeds(settings, DEFAULT_GRANTS)), binsettings: settings }
}

function readKey(key: string, previous: string[] | undefined): string[] {
  if (!isNeed(key) || key.includes('=')) throw new InvalidArgumentError(`It must be one of ${NEED_KEYS.join(', ')}.`)
  return collect(key, previous)
}

function readGrant(text: string, previous: string[] | undefined): string[] {
  if (!isNeed(text) || !text.includes('='))
    throw new InvalidArgumentError(`It must be key=value, with one of the keys ${NEED_KEYS.join(', ')}.`)
  try {
    parseSettings([text])
  } catch (error) {
    throw new InvalidArgumentError(`${messageOf(error)}.`)
  }
  return collect(text, previous)
}

export function addDenyOption(command: Command): Command {
  return command.option(
    '--deny <key>',
    'continue without something that the program asks for; may be repeated',
    readKey
  )
}

export function addGrantOptions(command: Command): Command {
  const about = 'grant what the program asks for, such as sandboxnetwork=host; may be repeated'
  return addDenyOption(command.option('--grant <key=value>', about, readGrant))
}

/** Lists the needs that `grants` does not meet, and on which the options say nothing. */
export function findUndecided(settings: string[] | undefined, grants: Grants, options: GrantOptions): string[] {
  const decided = [...(options.grant ?? []), ...(options.deny ?? [])].map(keyOfSetting)
  return findUnmetNeeds(settings, grants).filter((need) => !decided.includes(keyOfSetting(need)))
}

export function formatDenial(needs: string[]): string {
  return [...new Set(needs.map(keyOfSetting))].map((key) => `--deny ${key}`).join(' ')
}

/**
 * Returns the keys of hp.cfg that the operator grants to a new node. A grant spells its value out, so that nobody can ask
 * for more between the refusal and the repeated command.
 *
 * @throws CliError while a need is undecided
 */
export function decideOnNeeds(program: ProgramCommand, options: GrantOptions): Record<string, unknown> {
  const open = findUndecided(program.settings, DEFAULT_GRANTS, options)
  if (open.length > 0) {
    const grant = open.map((need) => `--grant ${shellWord(need)}`).join(' ')
    throw new CliError(
      `the program asks for ${open.join(', ')}, which only you can grant: repeat the command with \`${grant}\`, or with \`${formatDenial(open)}\` to run it without`
    )
  }
  const granted = parseSettings(options.grant ?? [])
  const both = options.deny?.find((key) => key in granted)
  if (both !== undefined) throw new CliError(`${both} is both granted and denied: leave out one`)
  const grants = { ...DEFAULT_GRANTS, ...granted } as Grants
  refuseHiddenBinary(program, grants)
  const denied = findUnmetNeeds(program.settings, grants)
  if (denied.length > 0) printNote(printable(`note: the program runs without ${denied.join(', ')}, and may fail here`))
  if (granted.sandboxnetwork === 'host') printNote(`note: ${NETWORK_ENDS_READS}`)
  return granted
}
