import type { Command } from 'commander'
import { expect, it } from 'vitest'
import { COMMAND_GROUPS, OPTION_GROUPS } from '../../../src/cli/start/help-layout.ts'
import { createProgram } from '../../../src/cli/start/program.ts'

const program = await createProgram()

function find(path: string): Command {
  const below = (parent: Command, name: string) => parent.commands.find((each) => each.name() === name) as Command
  return path.split(' ').reduce(below, program)
}

const headingsOf = (help: string) => help.match(/^[A-Z].*:$/gm)

it('lists every command once, in its group and on one line', async () => {
  const program = (await createProgram()).configureOutput({ getOutHelpWidth: () => 80 })
  const listed = Object.values(COMMAND_GROUPS).flatMap(Object.keys)
  expect(listed.toSorted()).toEqual([...program.commands.map((each) => each.name()), 'help'].sort())
  const help = program.helpInformation()
  expect(headingsOf(help)).toEqual(['Options:', ...Object.keys(COMMAND_GROUPS)])
  const lines = help.slice(help.indexOf('Write an application:')).match(/^ .*/gm)
  expect(lines?.map((line) => line.trim().split(' ')[0])).toEqual(listed)
})

it('shows each rare flag under its heading, after the everyday ones', () => {
  for (const [heading, commands] of Object.entries(OPTION_GROUPS)) {
    for (const [path, flags] of Object.entries(commands)) {
      const help = find(path).helpInformation()
      const section = help.split('\n\n').find((part) => part.startsWith(heading))
      expect(section?.match(/(?<=^ {2})--[\w-]+/gm)?.sort(), path).toEqual(flags.toSorted())
      expect(help.indexOf('\nOptions:'), path).toBeLessThan(help.indexOf(heading))
    }
  }
  expect(headingsOf(find('new').helpInformation())).toEqual(['Options:', 'Less often:', 'For HotPocket:'])
})
