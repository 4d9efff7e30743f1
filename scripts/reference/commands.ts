/** Makes the page of commands: each one's arguments and purpose. `--help` explains the options. */
import type { Command } from 'commander'
import { createProgram } from '../../src/cli/start/program.ts'
import { blocks, fenced, table } from './markdown.ts'

const WIDTH = 100
const CONVENTIONS = `\`hp-p2p COMMAND --help\` lists a command's options, with examples. \`hp-p2p --version\` prints the release.

- \`<dir>\` is the node directory, and \`--json\` prints the result as JSON.
- \`[dir...]\` names running validators on this machine, each of which [approves](../operation.md#add-and-remove-validators) the change.
- \`<peer>\` is a name from \`peers name\`, a public key or a peer id.
- As a file, \`-\` means standard input or output, as in \`hp-p2p backup node1 - | ssh other 'cat > node1.hpb'\`.
- You may shorten a key or hash to six digits if that is unambiguous. Approving a new validator or program takes at least 16. A network id or a recovery hash must be complete.`
const GUIDES: Record<string, string> = {
  dev: 'contracts.md',
  check: 'testing.md',
  client: 'clients.md#in-a-shell',
  new: 'operation.md#start-a-network',
  query: 'monitoring.md#query-the-data',
  'service install': 'deployment.md#manage-a-service',
  verify: 'receipts.md#check-one',
  join: 'operation.md#add-and-remove-validators',
  invite: 'operation.md#invite-a-node',
  'integration add': 'integrations.md',
  backup: 'recovery.md#backup',
  'unl add': 'operation.md#add-and-remove-validators',
  'unl remove': 'operation.md#replace-a-validator',
  deploy: 'operation.md#deploy-a-program',
  'config set': 'operation.md#change-an-agreed-setting',
  rekey: 'recovery.md#a-new-key',
  'forget-votes': 'recovery.md#lost-votes',
  recover: 'recovery.md#a-lost-quorum'
}
const EXAMPLES = /^Examples?:\n( .*\n)+/m

/** Returns the paragraphs of the top-level `--help`. */
function paragraphsOf(program: Command): string[] {
  const parts: string[] = []
  program.configureOutput({
    writeOut: (part) => void parts.push(part),
    getOutHelpWidth: () => WIDTH,
    getOutHasColors: () => false
  })
  program.outputHelp()
  return parts.join('').replace(EXAMPLES, '').trim().split('\n\n')
}

function rowsOf(command: Command, prefix = ''): string[][] {
  const name = prefix + command.name()
  const subcommands = command.commands.flatMap((each) => rowsOf(each, `${name} `))
  // A group's description only sums up the subcommands that follow it.
  if (subcommands.length > 0 && command.options.length + command.registeredArguments.length === 0) return subcommands
  const line = command.createHelp().commandUsage(command)
  const usage = `\`${line.replace('hp-p2p ', '').replace(' [options]', '')}\``
  const guide = GUIDES[name]
  return [[guide === undefined ? usage : `[${usage}](../${guide})`, command.description()], ...subcommands]
}

const program = await createProgram()
const paragraphs = paragraphsOf(program)

/** Turns one of the help's groups into a section. Any other paragraph names no command. */
function describeGroup(paragraph: string): string {
  const names = paragraph.match(/(?<=^ {2})[a-z][\w-]*/gm) ?? []
  const commands = names.flatMap((name) => program.commands.filter((command) => command.name() === name))
  if (commands.length === 0) return ''
  const rows = commands.flatMap((command) => rowsOf(command))
  return blocks(`## ${paragraph.replace(/:\n.*/s, '')}`, table(['Command', 'Purpose'], rows))
}

export function describeCommands(): string {
  return `${blocks('# Commands', CONVENTIONS, fenced('text', paragraphs.at(-1) ?? ''), ...paragraphs.map(describeGroup))}\n`
}
