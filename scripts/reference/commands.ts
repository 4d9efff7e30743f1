import type { Command } from 'commander'
import { inHelpOrder } from '../../src/cli/start/help-layout.js'
import { createProgram } from '../../src/cli/start/program.js'

const WIDTH = 100
const CONVENTIONS = `In place of a file, \`-\` means standard input or output, as in \`hp-p2p backup node1 - | ssh other 'cat > node1.hpb'\`.
The first six digits of a key or hash do if the node knows only one that fits. To approve a new validator or program, give at least 16.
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
