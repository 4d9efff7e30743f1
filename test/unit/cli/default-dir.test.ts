import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Command } from 'commander'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { createProgram } from '../../../src/cli/start/program.ts'

let base: string

const { commands } = await createProgram()

function makeNode(name: string): void {
  mkdirSync(join(base, name, 'cfg'), { recursive: true })
  writeFileSync(join(base, name, 'cfg', 'hp.cfg'), '{}')
}

/** Returns the arguments that the command's action would get. */
async function parse(line: string): Promise<string> {
  let taken = ''
  const disarm = (command: Command): void => {
    command.configureOutput({ outputError: () => {} }).action(() => {
      taken = command.processedArgs.flat().join(' ')
    })
    command.commands.forEach(disarm)
  }
  const program = await createProgram()
  disarm(program)
  program.parse(line.split(' '), { from: 'user' })
  return taken
}

beforeEach(() => {
  base = mkdtempSync(join(tmpdir(), 'hp-default-'))
  vi.stubEnv('HP_P2P_DIR', '')
  vi.spyOn(process, 'cwd').mockReturnValue(base)
  vi.spyOn(process, 'getuid').mockReturnValue(1000)
  makeNode('one')
})

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
  rmSync(base, { recursive: true })
})

it.each([
  ['status --json', 'one'],
  ['status other', 'other'],
  ['peers', 'one'],
  ['peers ban 3f1a9c --seconds 5', 'one 3f1a9c'],
  ['peers name KEY paris', 'one KEY paris'],
  ['peers name KEY one', 'one KEY one'],
  ['peers name KEY', 'one KEY '],
  ['peers name one KEY', 'one KEY '],
  ['peers name ./gone KEY', './gone KEY '],
  ['peers name other KEY paris', 'other KEY paris'],
  ['deploy previous', 'one previous'],
  ['deploy --list', 'one'],
  ['deploy --list other', 'other'],
  ['query', 'one '],
  ['query -', 'one -'],
  ['query - --keys', '- '],
  ['ledger show latest', 'latest one'],
  ['unl remove KEY --wait', 'one KEY'],
  ['config set roundtime 500', 'one roundtime 500']
])('%s gets %s', async (line, taken) => {
  expect(await parse(line)).toBe(taken)
})

it.each(['new', 'rekey', 'forget-votes', 'recover', 'backup one'])('%s takes no directory by itself', async (line) => {
  await expect(parse(line)).rejects.toThrow(/missing required argument/)
})

it('prefers the environment, then the working directory, and never chooses among several', async () => {
  makeNode('two')
  await expect(parse('status')).rejects.toThrow(/several are here \(one, two\)/)
  makeNode('.')
  expect(await parse('status')).toBe('.')
  vi.stubEnv('HP_P2P_DIR', '/srv/node')
  expect([await parse('status'), await parse('new')]).toEqual(['/srv/node', '/srv/node'])
})

it('names a node of `dev` in a project, but does not choose it', async () => {
  makeNode('.devnet/node1')
  expect(await parse('status')).toBe('one')
  rmSync(join(base, 'one'), { recursive: true })
  await expect(parse('status')).rejects.toThrow(/is a project.* such as \.devnet\/node1/)
})

it('help shows the directory as optional only where it has a default', () => {
  const helpOf = (name: string) => commands.find((each) => each.name() === name)?.helpInformation()
  expect(helpOf('peers')).toMatch(/^Usage: .*\[dir\]/)
  expect(helpOf('peers')).not.toContain('<dir>')
  for (const name of ['new', 'rekey']) expect(helpOf(name)).toMatch(/^Usage: .*<dir>/)
})
