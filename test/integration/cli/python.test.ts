/** A program runs on the Python with which its author has tested it, wherever that is installed. */
import { execFileSync } from 'node:child_process'
import { readFileSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { adaptedOf } from '../../../src/adapters/arguments.ts'
import { ADAPTER_FILE } from '../../../src/adapters/options.ts'
import { findInstalledCommand } from '../../../src/base/util/interpreters.ts'
import { prepareProgram } from '../../../src/cli/project/prepare.ts'
import { locateAdaptedPython } from '../../../src/contract/adapted-python.ts'
import { resolveBinary } from '../../../src/contract/binary.ts'
import { chooseJoinedCommand, findDeployedBinary } from '../../../src/governance/programs/command.ts'
import type { ProgramCommand } from '../../../src/governance/programs/manifest.ts'
import { describePython, findPythonOf } from '../../../src/governance/programs/python.ts'
import { openAdapted } from '../../helpers/adapted.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON, skipFor } from '../../helpers/needs.ts'
import { findPython } from '../../helpers/python.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

const IN_SANDBOX = skipFor(await findSandboxLack())
const SYSTEM_PATH = '/usr/bin:/bin'
const ADAPTED = { adapter: 'stdio', binary: 'python3', binargs: ['bin/main.py'] }

afterEach(() => void vi.unstubAllEnvs())

/** Makes a home whose `folder` comes first on the PATH. */
async function makeHome(folder: string, files: Tree): Promise<string> {
  const home = realpathSync(await makeTempDir())
  writeTree(home, Object.fromEntries(Object.entries(files).map(([path, text]) => [path, text.replaceAll('~', home)])))
  vi.stubEnv('HOME', home)
  // The system's folders may have an older Node.js than the adapter needs.
  writeTree(home, { 'nodejs/node': `-> ${process.execPath}` })
  vi.stubEnv('PATH', `${join(home, folder)}:${join(home, 'nodejs')}:${SYSTEM_PATH}`)
  return home
}

/** Answers the question for its version and path as a Python does. */
const reporting = (version: string) => `#!/bin/sh\necho ${version} "$0"\n`

async function prepare(json: object, files: Tree = {}, replaces?: ProgramCommand) {
  const tree = { 'contract.json': JSON.stringify(json), 'bin/main.py': '', ...files }
  const options = { workDir: await makeTempDir(), ...(replaces && { replaces }) }
  const { manifest, notes } = await prepareProgram(writeTree(await makeTempDir(), tree), options)
  return { manifest, notes, python: adaptedOf(manifest)?.words[0] ?? manifest.binary }
}

it('advises no Python on which the library would not run', async () => {
  await makeHome('bin', { 'bin/python3': reporting('3.11.2'), 'bin/python3.97': reporting('3.97.2') })
  const { notes } = await prepare({ ...ADAPTED, adapter: 'none' }, { '.python-version': '3.97\n' })
  expect(notes).toEqual([expect.stringMatching(/your python3 is 3\.11\.2: run your tests with python3\.97$/)])
})

describe.each(['none', 'stdio'])("a project's python3, with the adapter %s,", (adapter) => {
  const json = { ...ADAPTED, adapter }
  const install = () => makeHome('bin', { 'bin/python3': reporting('3.98.1'), 'bin/python3.97': reporting('3.97.2') })

  it('becomes the version on the PATH, which is named and needs no grant', async () => {
    const home = await install()
    const { python, manifest, notes } = await prepare(json)
    expect(python).toBe('python3.98')
    expect(String(manifest.settings)).not.toContain('sandboxpaths')
    expect(notes).toEqual([`the program runs on Python 3.98.1 (${home}/bin/python3)`])
  })

  it('becomes that of .python-version, with a note if the tests would run on another', async () => {
    await install()
    const { python, notes } = await prepare(json, { '.python-version': '# ours\n3.97.2\n' })
    expect(python).toBe('python3.97')
    expect(notes).toEqual([expect.stringMatching(/runs on Python 3\.97\.2 .*your python3 is 3\.98\.1/)])
  })

  it('stays that of the program in force, unless the project names another', async () => {
    await install()
    for (const name of ['python3', 'python3.97']) {
      const inForce =
        adapter === 'none' ? { binary: name, args: [] } : { binary: 'node', args: [ADAPTER_FILE, adapter, '--', name] }
      expect((await prepare(json, {}, inForce)).python).toBe(name)
      expect((await prepare(json, { '.python-version': '3.98' }, inForce)).python).toBe('python3.98')
    }
  })

  it('is never replaced by another version, and `new` and `join` say that it is missing', async () => {
    await install()
    const { manifest, notes } = await prepare(json, { '.python-version': '3.99' })
    const missing = [expect.stringContaining("Python 3.99 is not on the node's PATH")]
    expect([notes, (await chooseJoinedCommand(manifest)).warnings]).toEqual([missing, missing])
  })
})

it('`new` and a start of the program advise installing a missing Python, and name no file', async () => {
  const contract = { binary: 'python3', binargs: ['bin/main.py'] }
  const files = { 'contract.json': JSON.stringify(contract), 'bin/main.py': '', '.python-version': '3.99' }
  const project = writeTree(await makeTempDir(), files)
  const dir = join(await makeTempDir(), 'node')
  expect((await callCli(['new', dir, '--binary', project])).stdout).toContain('Next: put Python 3.99 on the PATH, then')
  expect(() => resolveBinary(dir, join(dir, 'python3.99'), '')).toThrow(/^Python 3.99 is not on .*\.python-version$/)
})

it.each([
  ['node', 'python3.98'],
  ['python3.97', 'python3.97'],
  ['python3', 'python3']
])('`deploy FILE --binary python3` in the place of %s runs on %s', async (binary, pinned) => {
  await makeHome('bin', { 'bin/python3': reporting('3.98.1'), 'bin/python3.97': reporting('3.97.2') })
  const file = join(writeTree(await makeTempDir(), { 'main.py': '' }), 'main.py')
  const options = { workDir: await makeTempDir(), binary: 'python3', replaces: { binary, args: ['bin/old'] } }
  expect((await prepareProgram(file, options)).manifest).toMatchObject({ binary: pinned, args: ['bin/main.py'] })
})

it.each([
  ['3.98.1', '3.98'],
  ['3.9.2', '3.15']
])('`init` under Python %s makes a project for %s', async (own, written) => {
  await makeHome('bin', { 'bin/python3': reporting(own) })
  const project = await makeTempDir()
  await callCli(['init', project, '--template', 'python'])
  expect(readFileSync(join(project, '.python-version'), 'utf8')).toBe(`${written}\n`)
})

describe("a version manager's shim", () => {
  it.each(['node', 'python3', 'python3.98'])('gives way to the real %s', async (name) => {
    const files = { [`shims/${name}`]: `#!/bin/sh\nexec ~/real/${name}\n`, [`real/${name}`]: reporting('3.98.1') }
    const home = await makeHome('shims', files)
    expect(findInstalledCommand(name)).toBe(join(home, 'real', name))
  })

  it('is asked for a version that is not selected, in a folder where no contract can write', async () => {
    const shim = '#!/bin/sh\n[ "$PYENV_VERSION" = 3.98 ] && [ "$(pwd -P)" = / ] && exec ~/real/python3.98\n'
    const home = await makeHome('shims', { 'shims/python3.98': shim, 'real/python3.98': reporting('3.98.1') })
    expect(findInstalledCommand('python3.98')).toBe(join(home, 'real/python3.98'))
  })

  it("does not take the system's Python from a program that names no version", NEEDS_PYTHON, async () => {
    await makeHome('shims', {
      'shims/python3': '#!/bin/sh\nexec ~/real/python3\n',
      'real/python3': reporting('3.98.1')
    })
    const adapted = { binary: 'node', args: [ADAPTER_FILE, 'stdio', '--', 'python3'] }
    const found = [
      await findDeployedBinary({ binary: 'python3', args: [] }, 'bin/run'),
      findPythonOf({ binary: '/usr/bin/env', args: ['python3'] }, '/nonexistent'),
      findPythonOf(adapted, '/nonexistent')
    ]
    for (const path of found) expect(path).toMatch(/^\/(usr|opt\/homebrew)\//)
  })
})

it("only an adapted program that asks gets the node's Python, and does not start without it", async () => {
  const home = await makeHome('bin', { 'bin/python3.98': reporting('3.98.1') })
  const locate = (...args: string[]) => locateAdaptedPython([ADAPTER_FILE, 'stdio', ...args]).args.at(-1)
  expect(locate('--', 'python3.98')).toBe('python3.98')
  expect(locate('nodepython=true', '--', 'python3.98')).toBe(join(home, 'bin/python3.98'))
  expect(() => locate('nodepython=true', '--', 'python3.99')).toThrow("Python 3.99 is not on the node's PATH")
})

it("a program's own file named python3 is not run for its version", async () => {
  const path = join(writeTree(await makeTempDir(), { 'bin/python3': reporting('3.98.1') }), 'bin/python3')
  expect(describePython(path)).toBe(path)
})

describe('in the sandbox', { ...NEEDS_PYTHON, ...IN_SANDBOX, timeout: 120_000 }, () => {
  const SECRETS = { '.local/lib/secret': '', '.pyenv/secret': '', 'venv/pip.conf': '' }
  const REPORT = `import os, sys
seen = [path for path in ${JSON.stringify(Object.keys(SECRETS))} if os.path.exists(sys.argv[1] + "/" + path)]
print(sys.executable, seen)`

  async function runIn(home: string, binary = 'python3'): Promise<string | undefined> {
    const json = { ...ADAPTED, binary, binargs: ['bin/main.py', home] }
    const { send, read } = await openAdapted(json, { 'bin/main.py': REPORT })
    const [answer] = (await send([''])).answers
    expect(await read('')).toBe(answer)
    return answer
  }

  it('runs a Python from behind a shim', async () => {
    const python = realpathSync(findPython())
    const shim = `#!/bin/sh\nexec ${python} "$@"\n`
    const name = python.replace(/.*\//, '')
    const home = await makeHome('.pyenv/shims', {
      ...SECRETS,
      '.pyenv/shims/python3': shim,
      [`.pyenv/shims/${name}`]: shim
    })
    expect(await runIn(home)).toBe(`${python} []\n`)
  })

  it('runs a Python that is linked into ~/.local/bin, and hides ~/.local/lib', async () => {
    const python = realpathSync(findPython())
    const links = { '.local/bin/python3': `-> ${python}`, [python.replace(/.*\//, '.local/bin/')]: `-> ${python}` }
    expect(await runIn(await makeHome('.local/bin', { ...SECRETS, ...links }))).toBe(`${python} []\n`)
  })

  it('runs the Python of a virtual environment', async () => {
    const python = findPython()
    const home = await makeHome('venv/bin', SECRETS)
    execFileSync(python, ['-m', 'venv', '--without-pip', join(home, 'venv')])
    expect((await runIn(home))?.replace(/3\.\d+ /, ' ')).toBe(`${home}/venv/bin/python []\n`)
  })

  it("runs the system's Python for a program that names it", async () => {
    const home = await makeHome('bin', { 'bin/python3': reporting('3.98.1') })
    expect(await runIn(home, '/usr/bin/python3')).toBe('/usr/bin/python3 []\n')
  })
})
