/** Makes the page of commands from their `--help`, without what that repeats from one command to the next. */
import { type Command, Help, type Option } from 'commander'
import { inHelpOrder } from '../../src/cli/start/help-layout.ts'
import { createProgram } from '../../src/cli/start/program.ts'
import { blocks, fenced, table } from './markdown.ts'

const WIDTH = 100
/** A shorter description is quicker to read again than to look up. */
const SHARED_MIN_CHARS = 36
const CONVENTIONS = `\`hp-p2p COMMAND --help\` explains every option, also those that this page only names, and has examples. \`hp-p2p --version\` prints the release.

- \`<dir>\` is the node directory, and \`--json\` prints the result as JSON.
- \`[dir...]\` names running validators on this machine, each of which [approves](../operation.md#add-and-remove-validators) the change.
- \`<peer>\` is a name from \`peers name\`, a public key or a peer id.
- As a file, \`-\` means standard input or output, as in \`hp-p2p backup node1 - | ssh other 'cat > node1.hpb'\`.
- You may shorten a key or hash to six digits if that is unambiguous. Approving a new validator or program takes at least 16. A network id or a recovery hash must be complete.`
/** The arguments that the conventions explain. */
const USUAL_ARGUMENT =
  /^ {2}(dir +(the (contract|node) directory|the directory of a running validator|node directories, then .*|directories of running validators, then .*)|peer +a name from .*(\n {3,}.*)*)\n/gm
/** The page explains the options of these commands. For the others, a guide or `--help` does. */
const WITH_EXPLAINED_OPTIONS = ['init', 'dev', 'check', 'client', 'new', 'query']
/** A guide covers the notes below these commands' options, so the page links to it instead. */
const GUIDES: Record<string, string> = {
  dev: '[Write a contract](../contracts.md)',
  check: '[Test and debug](../testing.md)',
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
const RARE_OPTIONS = /^(Less often|For HotPocket):\n((?: .*\n)+)/gm
const EXAMPLES = /^Examples?:\n( .*\n)+/m

/** Returns what `--help` prints, with or without the notes that a command adds after its options. */
function helpOf(command: Command, withNotes = true): string {
  const parts: string[] = []
  command.configureOutput({
    writeOut: (part) => void parts.push(part),
    getOutHelpWidth: () => WIDTH,
    getOutHasColors: () => false
  })
  if (withNotes) command.outputHelp()
  else parts.push(command.helpInformation())
  return `${parts.join('')}\n`.replace(/^ {2}-h, --help.*\n/m, '')
}

/** Hides the options that an earlier command has described in the same words, and returns links to them. */
function hideRepeatedOptions(name: string, options: readonly Option[], firstUsers: Map<string, string>): string {
  const repeated = new Map<string, string[]>()
  for (const option of options) {
    if (option.hidden || option.description.length < SHARED_MIN_CHARS) continue
    const key = `${option.flags} ${new Help().optionDescription(option)}`
    const first = firstUsers.get(key)
    if (first === undefined) firstUsers.set(key, name)
    else {
      option.hideHelp()
      repeated.set(first, [...(repeated.get(first) ?? []), `\`${option.long}\``])
    }
  }
  const links = [...repeated].map(
    ([first, flags]) => `${flags.join(', ')} as for [\`${first}\`](#${first.replaceAll(' ', '-')})`
  )
  return links.length === 0 ? '' : `Also takes ${links.join(', and ')}.`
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

function describe(name: string, command: Command, firstUsers: Map<string, string>): string {
  // A group's description only sums up the subcommands that follow it.
  if (command.commands.length > 0 && command.options.length + command.registeredArguments.length === 0) return ''
  const guide = GUIDES[name]
  const link = guide === undefined ? '' : `See ${guide}.`
  if (!WITH_EXPLAINED_OPTIONS.includes(name))
    return blocks(fenced('text', usageOf(name, command)), command.description(), link)
  const json = command.options.find(({ description }) => description === 'print JSON')?.hideHelp()
  const hasOptions = command.options.some(({ hidden }) => !hidden)
  const repeated = hideRepeatedOptions(name, command.options, firstUsers)
  const help = helpOf(command, guide === undefined)
    .replace('Usage: ', '')
    .replace(' [options]', `${hasOptions ? ' [options]' : ''}${json ? ' [--json]' : ''}`)
    .replace(/^Commands:\n( .*\n)+\n/m, '')
    .replace(USUAL_ARGUMENT, '')
    .replace(RARE_OPTIONS, (_, title, lines) => `${title}: ${lines.match(/(?<=^ {2}(-\w, )?)--[\w-]+/gm).join(', ')}\n`)
    .replace(EXAMPLES, '')
    .replace(/^\w+:\n\n/gm, '')
  return blocks(fenced('text', help.trim()), repeated, link)
}

function sectionsOf(parent: Command, firstUsers: Map<string, string>, prefix = ''): string[] {
  return (prefix === '' ? inHelpOrder(parent.commands) : parent.commands).flatMap((command) => {
    const name = prefix + command.name()
    const heading = `${prefix === '' ? '##' : '###'} ${name}`
    return [heading, describe(name, command, firstUsers), ...sectionsOf(command, firstUsers, `${name} `)]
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
  return `${blocks('# Commands', CONVENTIONS, overviewOf(program), ...sectionsOf(program, new Map()))}\n`
}
