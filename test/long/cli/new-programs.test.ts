import { execFileSync, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { chmod, mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { createProgram } from '../../../src/cli/start/program.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { HAS_PYTHON, needs } from '../../helpers/needs.ts'
import { BIN, type CliResult, finishCli } from '../../unit/cli/run-cli.ts'

vi.setConfig({ testTimeout: 60_000 })

const PYTHON = '/usr/bin/python3'

let base: string

beforeEach(async () => {
  base = await mkdtemp(join(tmpdir(), 'hp-new-'))
  await writeFile(join(base, 'contract.sh'), '#!/bin/sh\necho works\n', { mode: 0o755 })
  await writeFile(join(base, 'contract.py'), 'print("works")\n')
})
afterEach(async () => {
  await rm(base, { recursive: true, force: true })
})

function runNew(...args: string[]): Promise<CliResult> {
  return finishCli(spawn(process.execPath, [BIN, 'new', ...args], { cwd: base, stdio: 'pipe' }))
}

/** Starts the contract of a new directory as its node does. */
async function startContract(dir: string): Promise<string> {
  const { contract, warnings } = await loadConfig(dir)
  expect(warnings).toEqual([])
  return execFileSync(contract.binary, contract.args, { cwd: dir, encoding: 'utf8' })
}

const program = await createProgram()

function readExamples(): string[][] {
  const command = program.commands.find((each) => each.name() === 'new')
  const help: string[] = []
  command?.configureOutput({ writeOut: (text) => void help.push(text) }).outputHelp()
  return [...help.join('').matchAll(/^ {2}hp-p2p new (.+)$/gm)].map(([, words = '']) => words.split(' '))
}

describe('new', () => {
  it('makes nodes whose contract starts by the examples of its help', needs('python3', HAS_PYTHON), async () => {
    const examples = readExamples()
    expect(examples.length).toBeGreaterThan(1)
    for (const [dir = '', ...options] of examples) {
      const err = options.includes(PYTHON) ? expect.stringMatching(/^the program runs on Python 3.*\n$/) : ''
      expect(await runNew(dir, ...options)).toMatchObject({ code: 0, err })
      expect(await startContract(join(base, dir))).toBe('works\n')
    }
  })

  it('copies a program of the user, by whatever path it is named', async () => {
    for (const [index, path] of ['contract.sh', './contract.sh', join(base, 'contract.sh')].entries()) {
      const dir = `node ${index}`
      const { out } = await runNew(dir, '--binary', path)
      expect(out).toContain(`${dir}/bin/contract.sh, copied from ${join(base, 'contract.sh')}\n`)
      expect(out).toContain(`\`hp-p2p run '${dir}'\``)
      expect((await loadConfig(join(base, dir))).contract.binary).toBe(join(base, dir, 'bin/contract.sh'))
    }
  })

  it('leaves an installed program where it is, and arguments as they are', async () => {
    await runNew('node', '--binary', '/bin/sh', '--binargs', '-c pwd')
    expect(await startContract(join(base, 'node'))).toBe(`${join(base, 'node')}\n`)
    expect(await readdir(join(base, 'node', 'bin'))).toEqual([])
  })

  it.each([
    ['contrat.sh', /there is no program .*\/contrat\.sh: correct the path; .* such as bin\/contrat\.sh/],
    ['/nowhere/contract', /there is no program \/nowhere\/contract: /],
    ['folder', /folder is a folder: name the program in it/],
    ['contract.py', /contract\.py is not executable: `chmod \+x` it/],
    ['windows.sh', /first line ends with a carriage return/],
    ['./contract.sh --fast', /takes the program alone: --binary \.\/contract\.sh --binargs --fast/]
  ])('with --binary %s makes nothing and says why', async (binary, words) => {
    await mkdir(join(base, 'folder'))
    await writeFile(join(base, 'windows.sh'), '#!/bin/sh\r\n')
    await chmod(join(base, 'windows.sh'), 0o755)
    const { code, err } = await runNew('node', '--binary', binary)
    expect([code, err]).toEqual([1, expect.stringMatching(words)])
    expect(existsSync(join(base, 'node'))).toBe(false)
  })

  it('keeps the interpreter of a virtual environment where it is', needs('python3', HAS_PYTHON), async () => {
    execFileSync(PYTHON, ['-m', 'venv', '--without-pip', 'venv'], { cwd: base })
    await writeFile(join(base, 'prefix.py'), 'import sys\nprint(sys.prefix)\n')
    const command = ['--binary', 'venv/bin/python', '--binargs', '-u prefix.py']
    const err = `the program runs on ${join(base, 'venv/bin/python')}\n`
    expect(await runNew('node', ...command)).toMatchObject({ code: 0, err })
    expect(await startContract(join(base, 'node'))).toBe(`${join(base, 'venv')}\n`)
    await runNew('adapted', ...command, '--adapter', 'stdio', '--grant', `sandboxpaths=${join(base, 'venv')}`)
    const { args } = (await loadConfig(join(base, 'adapted'))).contract
    expect(args.slice(-3)).toEqual([join(base, 'venv/bin/python'), '-u', 'bin/prefix.py'])
  })

  it.each([
    ['./sh', 'my script.sh'],
    ['./runner', 'contract.sh'],
    ['sh', 'runner contract.sh'],
    ['./by-option', '--script=contract.sh']
  ])('runs --binary %s --binargs "%s" as the shell would', async (binary, binargs) => {
    await symlink('/bin/sh', join(base, 'sh'))
    await writeFile(join(base, 'my script.sh'), 'echo works\n')
    await writeFile(join(base, 'runner'), '#!/bin/sh\nexec sh "$1"\n', { mode: 0o755 })
    await writeFile(join(base, 'by-option'), '#!/bin/sh\nexec sh "$(echo "$1" | cut -d= -f2)"\n', { mode: 0o755 })
    expect((await runNew('node', '--binary', binary, `--binargs=${binargs}`)).code).toBe(0)
    expect(await startContract(join(base, 'node'))).toBe('works\n')
  })

  it.each([
    ['-u contrat.py', /there is no script .*\/contrat\.py: correct the path/],
    ['folder', /names the folder folder, which the node would not get/],
    ['-m contract', /names the module contract of this folder/]
  ])('with --binargs "%s" makes nothing and says why', async (binargs, words) => {
    await mkdir(join(base, 'folder'))
    const { code, err } = await runNew('node', '--binary', '/bin/sh', `--binargs=${binargs}`)
    expect([code, err, existsSync(join(base, 'node'))]).toEqual([1, expect.stringMatching(words), false])
  })

  it('names the modules that a script leaves behind', async () => {
    await writeFile(join(base, 'main.py'), 'import json\nfrom contract import run\n')
    expect((await runNew('node', '--binary', '/bin/sh', '--binargs', 'main.py')).err).toContain(
      'imports contract.py: copy'
    )
  })

  it('warns of a web server in an open network', async () => {
    const server = ['--binary', 'contract.sh', '--adapter', 'http']
    expect((await runNew('open', ...server, '--open')).err).toMatch(
      /^warning: the network is open.*passwords.*without --open/
    )
    expect(await runNew('closed', ...server)).toMatchObject({ code: 0, err: '' })
    expect((await loadConfig(join(base, 'closed'))).network.restrict).toBe(true)
  })

  it('warns of a web server in a network that takes only signed inputs', async () => {
    const keys = { adapter: 'http', binary: 'bin/run', unsignedinputs: 'off' }
    await mkdir(join(base, 'web/bin'), { recursive: true })
    await writeFile(join(base, 'web/bin/run'), '#!/bin/sh\n', { mode: 0o755 })
    await writeFile(join(base, 'web/contract.json'), JSON.stringify(keys))
    expect((await runNew('node', '--binary', 'web')).err).toMatch(/403 signed_only.*"onetimeusers": true/)
  })

  it('says which program of an interpreter is to be put into bin/', async () => {
    const { code, err } = await runNew('node', '--binary', '/bin/sh', '--binargs', 'bin/later.sh')
    expect([code, err]).toEqual([
      0,
      expect.stringContaining(`there is no ${join(base, 'node/bin/later.sh')}: put it there`)
    ])
  })
})
