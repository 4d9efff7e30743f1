/** Makes the page of commands: each one's usage and purpose. `--help` explains the options. */
import type { Command } from 'commander'
import { inHelpOrder } from '../../src/cli/start/help-layout.ts'
import { createProgram } from '../../src/cli/start/program.ts'
import { blocks, fenced, table } from './markdown.ts'

const WIDTH = 100
const CONVENTIONS = `\`hp-p2p COMMAND --help\` explains every option, and has examples. \`hp-p2p --version\` prints the release.

- \`<dir>\` is the node directory, and \`--json\` prints the result as JSON.
- \`[dir...]\` names running validators on this machine, each of which [approves](../operation.md#add-and-remove-validators) the change.
- \`<peer>\` is a name from \`peers name\`, a public key or a peer id.
- As a file, \`-\` means standard input or output, as in \`hp-p2p backup node1 - | ssh other 'cat > node1.hpb'\`.
- You may shorten a key or hash to six digits if that is unambiguous. Approving a new validator or program takes at least 16. A network id or a recovery hash must be complete.`
const GUIDES: Record<string, string> = {
  dev: '[Write a contract](../contracts.md)',
  check: '[Test and debug](../testing.md)',
  client: '[In a shell](../clients.md#in-a-shell)',
  new: '[Start a network](../operation.md#start-a-network)',
  query: '[Query the data](../monitoring.md#query-the-data)',
  'service install': '[Manage a service](../deployment.md#manage-a-service)',
  verify: '[Receipts](../receipts.md#check-one)',
  join: '[Add and remove validators](../operation.md#add-and-remove-validators)',
  invite: '[Invite a node](../operation.md#invite-a-node)',
  'integration add': '[Integrations](../integrations.md)',
  backup: '[Backup](../recovery.md#backup)',
  'unl add': '[Add and remove validators](../operation.md#add-and-remove-validators)',
  'unl remove': '[Replace a validator](../operation.md#replace-a-validator)',
  deploy: '[Deploy a program](../operation.md#deploy-a-program)',
  'config set': '[Change an agreed setting](../operation.md#change-an-agreed-setting)',
  rekey: '[A new key](../recovery.md#a-new-key)',
  'forget-votes': '[Lost votes](../recovery.md#lost-votes)',
  recover: '[A lost quorum](../recovery.md#a-lost-quorum)'
}
const EXAMPLES = /^Examples?:\n( .*\n)+/m

/** Returns what `--help` prints. */
function helpOf(command: Command): string {
  const parts: string[] = []
  command.configureOutput({
    writeOut: (part) => void parts.push(part),
    getOutHelpWidth: () => WIDTH,
    getOutHasColors: () => false
  })
  command.outputHelp()
  return `${parts.join('')}\n`.replace(/^ {2}-h, --help.*\n/m, '')
}

/** Returns the command line with all of its options. */
function usageOf(name: string, command: Command): string {
  const options = command.options.filter(({ hidden }) => !hidden).map(({ flags }) => `[${flags.replace(/^-\w, /, '')}]`)
  const words = [
    `hp-p2p ${name}`,
    ...options,
    command.createHelp().commandUsage(command).replace(`hp-p2p ${name}`, '').replace('[options]', '').trim()
  ]
  const lines = ['']
  for (const word of words) {
    if (`${lines.at(-1)}${word}`.length > WIDTH) lines.push('    ')
    lines.push(`${lines.pop()}${word} `)
  }
  return lines.map((line) => line.trimEnd()).join('\n')
}

function describe(name: string, command: Command): string {
  // A group's description only sums up the subcommands that follow it.
  if (command.commands.length > 0 && command.options.length + command.registeredArguments.length === 0) return ''
  const guide = GUIDES[name]
  return blocks(
    fenced('text', usageOf(name, command)),
    command.description(),
    guide === undefined ? '' : `See ${guide}.`
  )
}

function sectionsOf(parent: Command, prefix = ''): string[] {
  return (prefix === '' ? inHelpOrder(parent.commands) : parent.commands).flatMap((command) => {
    const name = prefix + command.name()
    const heading = `${prefix === '' ? '##' : '###'} ${name}`
    return [heading, describe(name, command), ...sectionsOf(command, `${name} `)]
  })
}

/** Turns the top-level help's groups into links, and keeps the notes below them. */
function overviewOf(program: Command): string {
  const paragraphs = helpOf(program).replace(EXAMPLES, '').trim().split('\n\n')
  const rows = paragraphs.flatMap((paragraph) => {
    const names = (paragraph.match(/(?<=^ {2})[a-z][\w-]*/gm) ?? []).filter((name) => name !== 'help')
    const links = names.map((name) => `[\`${name}\`](#${name})`).join(', ')
    return links === '' ? [] : [[paragraph.replace(/:\n.*/s, ''), links]]
  })
  return blocks(fenced('text', paragraphs.at(-1) ?? ''), table(['Use', 'Commands'], rows))
}

const program = await createProgram()

export function describeCommands(): string {
  return `${blocks('# Commands', CONVENTIONS, overviewOf(program), ...sectionsOf(program))}\n`
}
