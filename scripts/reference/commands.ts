import type { Command } from 'commander'
import { inHelpOrder } from '../../src/cli/start/help-layout.js'
import { createProgram } from '../../src/cli/start/program.js'

const WIDTH = 100
const CONVENTIONS = `This page shows what \`--help\` prints for each command. The [glossary](../how-it-works.md#glossary) explains terms such as ledger, validator and execution.

In place of a file, \`-\` means standard input or output, as in \`hp-p2p backup node1 - | ssh other 'cat > node1.hpb'\`.
You may shorten a key or hash to its first six digits, if the node knows only one that begins so. To approve a new validator or program, give at least 16.
A network's id and a recovery's hash must be whole.
`

/** Returns what `--help` prints, including the text that a command adds after its options. */
function helpOf(command: Command): string {
  const parts: string[] = []
  command.configureOutput({
    writeOut: (part) => void parts.push(part),
    getOutHelpWidth: () => WIDTH,
    getOutHasColors: () => false
  })
  command.outputHelp()
  return `\`\`\`text\n${parts
    .join('')
    .replace(/^ {2}-h, --help.*\n/m, '')
    .trim()}\n\`\`\`\n`
}

function sectionsOf(parent: Command, prefix = ''): string[] {
  return (prefix === '' ? inHelpOrder(parent.commands) : parent.commands).flatMap((command) => {
    const name = prefix + command.name()
    return [`${prefix === '' ? '##' : '###'} ${name}\n\n${helpOf(command)}`, ...sectionsOf(command, `${name} `)]
  })
}

export function describeCommands(): string {
  const program = createProgram()
  return ['# Commands\n', CONVENTIONS, helpOf(program), ...sectionsOf(program)].join('\n')
}
