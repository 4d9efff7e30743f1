import type { Command } from 'commander'
import { createProgram } from '../../src/cli/start/program.js'

const WIDTH = 100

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
  return parent.commands.flatMap((command) => {
    const name = prefix + command.name()
    return [`${prefix === '' ? '##' : '###'} ${name}\n\n${helpOf(command)}`, ...sectionsOf(command, `${name} `)]
  })
}

export function describeCommands(): string {
  const program = createProgram()
  return ['# Commands\n', helpOf(program), ...sectionsOf(program)].join('\n')
}
