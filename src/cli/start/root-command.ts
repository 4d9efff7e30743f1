/** The settings that all commands inherit, and the wording of the usage errors that commander detects. */

import type { Command } from 'commander'
import { VERSION } from '../../base/util/package.ts'
import { DEFAULT_DIR_HELP, DefaultDirCommand } from '../default-dir.ts'
import { closeOutputFile } from '../private-output.ts'
import { printable } from '../terminal/output.ts'
import { hideSecrets } from '../terminal/pasted.ts'

const leaveRoot = async (command: Command) => (await import('../sudo/leave-root.ts')).leaveRoot(command)

/** `hp-p2p` without its commands, which inherit these settings. */
export function createRootCommand(): Command {
  return (
    new DefaultDirCommand('hp-p2p')
      .description('Runs an ordinary program as a Byzantine fault-tolerant replicated state machine.')
      .version(VERSION, '-V, --version', 'print the version')
      .helpOption('-h, --help', 'print this help')
      .exitOverride()
      // An option belongs to the command that it stands behind: `peers` has commands and options of its own.
      .enablePositionalOptions()
      .hook('preAction', (_, command) => closeOutputFile(command))
      .hook('preAction', (_, command) => (process.getuid?.() === 0 ? leaveRoot(command) : undefined))
      .addHelpText(
        'after',
        `\n${DEFAULT_DIR_HELP}\nExit codes: 0 success, 1 failure, 2 usage error, 3 node unreachable.\n\nExample:\n  hp-p2p init hello && hp-p2p dev hello`
      )
  )
}

/** Words the usage errors that commander itself finds in this command line. */
export function reportMistakes(command: Command, argv: readonly string[]): void {
  command.configureOutput({
    outputError: (text, write) => write(`hp-p2p: ${oneLine(hideSecrets(withRemedy(text), argv))}\n`)
  })
  for (const subcommand of command.commands) reportMistakes(subcommand, argv)
}

/** What operators of other services type. Commander goes by spelling, and would suggest `state` for `start`. */
const INSTEAD: Record<string, string> = {
  start: '`hp-p2p run` starts a node',
  restart: 'use `hp-p2p stop`, and then `hp-p2p run`',
  validators: '`hp-p2p unl` lists, adds and removes validators',
  version: 'use `hp-p2p --version`'
}

/** Adds a pointer to the help if commander's message has none. */
function withRemedy(text: string): string {
  const said = text.replace(/^error: /, '').trim()
  for (const [word, remedy] of Object.entries(INSTEAD)) {
    if (said.startsWith(`unknown command '${word}'`)) return `unknown command '${word}': ${remedy}`
  }
  return /^(unknown|missing|too many)/.test(said) && !said.endsWith('?)')
    ? `${said.replace(/\.$/, '')}: see --help`
    : said
}

export function oneLine(text: string): string {
  return printable(text.trim().replace(/\s*\n\s*/g, ' '))
}
