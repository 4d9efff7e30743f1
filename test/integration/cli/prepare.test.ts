import { execFileSync } from 'node:child_process'
import {
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  truncateSync,
  utimesSync
} from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { adviseOnPrinted } from '../../../src/cli/project/advice.ts'
import { prepareProgram } from '../../../src/cli/project/prepare.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { chooseJoinedCommand } from '../../../src/governance/programs/command.ts'
import { manifestHash } from '../../../src/governance/programs/manifest.ts'
import { readManifest } from '../../../src/governance/programs/published.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { pnpmTree, type Tree, writeTree } from '../../helpers/trees.ts'

async function projectOf(tree: Tree = {}, json: object = {}): Promise<string> {
  const basics = { 'contract.json': JSON.stringify({ binary: 'bin/run', ...json }), 'bin/run': '#!/bin/sh\n' }
  return writeTree(join(await makeTempDir(), 'project'), { ...basics, ...tree })
}

const prepare = async (folder: string) => prepareProgram(folder, { workDir: await makeTempDir(), show: () => {} })
const pathsOf = async (tree: Tree) => (await prepare(await projectOf(tree))).manifest.files.map(({ path }) => path)

async function runNew(project: string, ...options: string[]) {
  const dir = join(project, '..', 'node')
  return { dir, ...(await callCli(['new', dir, '--binary', project, ...options])) }
}

it('`new` names the network after the project, unless it is told otherwise', async () => {
  const nameWith = async (...options: string[]) =>
    (await loadConfig((await runNew(await projectOf({}, { name: 'orders' }), ...options)).dir)).contractId
  expect([await nameWith(), await nameWith('--contractid', 'other')]).toEqual(['orders', 'other'])
})

it('a note says that the page is older than its sources, unless the build renews it', async () => {
  const notesWith = async (json: object) => {
    const project = await projectOf({ 'web/src/main.js': '', 'public/index.html': '' }, json)
    utimesSync(join(project, 'public/index.html'), 1000, 1000)
    return (await prepare(project)).notes
  }
  expect(await notesWith({})).toEqual([expect.stringContaining('nodes may get an old page')])
  expect(await notesWith({ build: ['touch', 'public/index.html'] })).toEqual([])
})

it('`new` takes no name from the folder, which differs among the founders of one network', async () => {
  expect((await loadConfig((await runNew(await projectOf())).dir)).contractId).toBe('hotpocket')
})

describe('what belongs to a program', () => {
  it('is neither a secret nor a pipe, and `new` says so', async () => {
    const secrets = ['bin/.env', 'bin/.token', 'bin/lib/.env.production', 'bin/lib/.git/config', 'state/.env']
    const kept = { 'bin/lib/.data': '', 'state/.keep': '' }
    const project = await projectOf({ ...Object.fromEntries(secrets.map((path) => [path, 'secret'])), ...kept })
    execFileSync('mkfifo', ['bin/pipe', 'state/pipe', 'pipe'], { cwd: project })
    const { dir, code, stderr } = await runNew(project)
    expect(code).toBe(0)
    const copied = ['bin', 'state'].map((name) => readdirSync(join(dir, name), { recursive: true }).sort())
    expect(copied).toEqual([['lib', 'run', 'lib/.data'].sort(), ['.keep']])
    expect(stderr).toContain('bin/.env, bin/.token, bin/lib/.env.production, bin/lib/.git, bin/pipe, state/.env')
  })

  it('may look like a secret without being hidden, and a note says that peers get it', async () => {
    const risky = ['bin/conf/prod.env', 'bin/id_ed25519', 'state/tls.key']
    const others = ['bin/conf/.env_local', 'bin/conf/.dev.vars', 'bin/node_modules/a/test.key', 'bin/cacert.pem']
    const { notes } = await prepare(
      await projectOf(Object.fromEntries([...risky, ...others].map((path) => [path, ''])))
    )
    expect(notes).toEqual([
      expect.stringContaining('no node gets bin/conf/.dev.vars, bin/conf/.env_local:'),
      expect.stringContaining(`every peer can fetch ${risky.join(', ')}:`)
    ])
  })

  it('is not the packages beside bin/, and a note says so unless a build may bundle them', async () => {
    const packages = { 'package.json': '{"dependencies":{"here":"1","above":"1"}}', 'bin/node_modules/here/a.js': '' }
    expect((await prepare(await projectOf(packages))).notes).toEqual([expect.stringContaining('names above, and')])
    expect((await prepare(await projectOf(packages, { build: ['true'] }))).notes).toEqual([])
  })

  it.each([
    [{ binary: 'sh', binargs: ['bin\\run'] }, 'write paths with /'],
    [{ binary: '.venv/bin/python' }, 'install its packages into bin/'],
    [{ binary: '~/.nvm/bin/node' }, 'an absolute path that every node has']
  ])('is not what %j names', async (json, words) => {
    await expect(prepare(await projectOf({}, json))).rejects.toThrow(words)
  })

  it('is the same for `new`, for the nodes that join, and for `deploy`', async () => {
    const project = await projectOf({ ...pnpmTree('bin/node_modules'), 'bin/.env': '', 'bin/a~': '' })
    const { dir } = await runNew(project)
    const replaces = await readManifest(await loadConfig(dir))
    const target = { network: null, recoveries: [] }
    expect((await prepareProgram(project, { workDir: dir, replaces, target })).manifest).toEqual(replaces)
  })

  it("keeps an interpreter's bare name for the nodes that join", async () => {
    const { dir } = await runNew(await projectOf({}, { binary: 'sh', binargs: ['bin/run'] }))
    const manifest = await readManifest(await loadConfig(dir))
    expect(manifest.binary).toBe('sh')
    expect(await chooseJoinedCommand(manifest)).toEqual({ command: 'sh', warnings: [] })
    const { warnings } = await chooseJoinedCommand({ ...manifest, binary: 'no-such-interpreter' })
    expect(warnings).toEqual([expect.stringContaining('install it')])
  })

  it('has one hash, wherever and whenever its packages were installed', async () => {
    const install = async (where: string) => {
      const own = [
        '__pycache__/a.cpython-311.pyc',
        'a/__pycache__/b.pyc',
        'a-1.dist-info/RECORD',
        'a-1.dist-info/direct_url.json',
        'node_modules/.modules.yaml',
        'node_modules/.pnpm-workspace-state-v1.json',
        'node_modules/.bin/outer',
        'node_modules/.pnpm/outer@1/node_modules/outer/node_modules/.bin/inner',
        'a/.b.py.swp',
        'a/.DS_Store'
      ].map((path) => [`bin/${path}`, where])
      const shared = { 'bin/a/b.py': '', 'bin/a-1.dist-info/METADATA': '', 'bin/bin/own': '#!/bin/sh\n' }
      const scripts = { 'bin/bin/tool': `#!/${where}/bin/python3\n`, 'bin/.#run': `-> ${where}` }
      return prepare(
        await projectOf({ ...pnpmTree('bin/node_modules'), ...Object.fromEntries(own), ...shared, ...scripts })
      )
    }
    const [here, there] = [await install('here'), await install('there')]
    expect(manifestHash(here.manifest)).toBe(manifestHash(there.manifest))
    expect(here.manifest.files.map(({ path }) => path)).toEqual(
      expect.arrayContaining(['bin/a-1.dist-info/METADATA', 'bin/bin/own'])
    )
    expect(here.notes).toEqual([])
  })

  it.each([
    ['in bin/', pnpmTree('bin/node_modules')],
    ['beside bin/', { ...pnpmTree('node_modules'), 'bin/node_modules': '-> ../node_modules' }]
  ])("includes pnpm's packages %s, with their links", async (_, tree) => {
    const project = await projectOf(tree)
    const { dir } = await runNew(project)
    rmSync(project, { recursive: true })
    const found = execFileSync(process.execPath, ['-p', 'require("outer")'], { cwd: join(dir, 'bin') })
    expect(found.toString()).toBe('found\n')
  })

  it('has relative links only, in bin/ and in the state', async () => {
    const project = await projectOf({ 'state/v1': '', 'state/current': '-> v1', 'lib/x': 'x', 'bin/x': '-> ../lib/x' })
    symlinkSync(join(project, 'bin/run'), join(project, 'bin/alias'))
    const { dir } = await runNew(project)
    rmSync(project, { recursive: true })
    expect(['bin/alias', 'state/current'].map((path) => readlinkSync(join(dir, path)))).toEqual(['run', 'v1'])
    expect(readFileSync(join(dir, 'bin/x'), 'utf8')).toBe('x')
  })

  it('has no link to a folder in which nothing belongs to it', async () => {
    const tree = { 'bin/empty/a~': '', 'bin/links/a': '-> ../empty', 'bin/b': '-> links' }
    expect(await pathsOf(tree)).toEqual(['bin/run'])
  })

  it('is built where it is, beside its neighbours and at a fixed time', async () => {
    const build = ['sh', '-ec', 'cp ../shared bin/; echo $SOURCE_DATE_EPOCH > bin/time']
    const { dir } = await runNew(await projectOf({ '../shared': 'beside' }, { build }))
    expect(readFileSync(join(dir, 'bin/shared'), 'utf8')).toBe('beside')
    expect(readFileSync(join(dir, 'bin/time'), 'utf8')).toMatch(/^\d+\n$/)
  })

  it.each<[Tree, object, RegExp]>([
    [{ 'bin/l': '-> nowhere' }, {}, /the link .*bin\/l is broken/],
    [{ 'bin/l': '-> ..' }, {}, /the link .*bin\/l leads to a folder that contains it/],
    [{ 'bin/l': '-> ../../other', '../other': '' }, {}, /is outside the project/],
    [{ 'bin/l': '-> ../.env', '.env': '' }, {}, /may hold secrets/],
    [{ 'bin/l': '-> .token', 'bin/.token': '' }, {}, /which is left out/],
    [{ ...pnpmTree('node_modules'), 'bin/outer': '-> ../node_modules/outer' }, {}, /link the whole node_modules/],
    [{ 'bin/a\\b': '' }, {}, /without a backslash/],
    [{ 'bin/node/cfg/hp.cfg': '' }, {}, /secret key/],
    [{ 'state/l': '-> /etc' }, {}, /only relative links/],
    [{ '../seed/a': '' }, { state: '../seed' }, /ordinary folder inside the project/],
    [{}, { state: '.' }, /ordinary folder inside the project/],
    [{ 'main.py': '' }, { binary: 'python3', binargs: ['main.py'] }, /names main\.py, and nodes get only/],
    [{}, { binary: ' python3' }, /begins or ends with white space: remove it from " python3"/],
    [{}, { binary: 'python3 bin/run' }, /takes the program alone/],
    [{}, { binary: 'bin/missing' }, /needs bin\/missing, which is not among/],
    [
      { 'bin/bin/tool': '#!/usr/bin/python3\n', 'bin/tool-1.dist-info/METADATA': '' },
      { binary: 'python3', binargs: ['bin/bin/tool'] },
      /the commands that pip installs are left out.*copy it to bin\/start\.py/
    ],
    [{ 'bin/.run': '#!/bin/sh\n' }, { binary: 'bin/.run' }, /is left out as a hidden/],
    [{ 'bin/run': 'text' }, {}, /not executable/],
    [{}, { build: ['npm run build'] }, /each word of build is a separate string/]
  ])('is checked before `new` makes anything: %j %j', async (tree, json, words) => {
    const { dir, code, stderr } = await runNew(await projectOf(tree, json))
    expect([code, stderr, existsSync(dir)]).toEqual([1, expect.stringMatching(words), false])
  })

  it('is refused for its size, also as a single file', async () => {
    const project = await projectOf()
    truncateSync(join(project, 'bin/run'), 2 ** 30 + 1)
    for (const path of [project, join(project, 'bin/run')])
      await expect(prepare(path)).rejects.toThrow('more than the 1 GiB that a program may have')
  })
})

describe('what a program asks for', () => {
  const ASKS = { sandboxnetwork: 'host', sandboxpaths: ['/opt/feed'], contractprocesses: 1 }

  it('is suggested to an author whose contract prints that it misses the network', () => {
    const line = 'node1 |   [cause]: Error: getaddrinfo EAI_AGAIN prices.example'
    expect(adviseOnPrinted(line)).toContain('"sandboxnetwork": "host" to contract.json')
    expect([adviseOnPrinted(line, ['sandboxnetwork=host']), adviseOnPrinted('node1 | hello')]).toEqual([null, null])
  })

  it('is part of its hash', async () => {
    const hashOf = async (json: object) => manifestHash((await prepare(await projectOf({}, json))).manifest)
    expect(await hashOf({ sandboxnetwork: 'host' })).not.toBe(await hashOf({}))
    expect(await hashOf({ sandboxnetwork: 'none', sandboxpaths: [], description: 'other' })).toBe(await hashOf({}))
  })

  it('is shown by `new`, which grants only what the operator names', async () => {
    const project = await projectOf({}, ASKS)
    const refused = await runNew(project)
    expect([refused.code, existsSync(refused.dir)]).toEqual([1, false])
    expect(refused.stderr).toContain('`--grant sandboxnetwork=host --grant sandboxpaths=/opt/feed`')
    expect((await runNew(project, '--grant', 'sandbox=off')).code).toBe(2)
    expect((await runNew(project, '--grant', 'sandboxnetwork=host')).stderr).toContain('`--deny sandboxpaths`')
    const { dir, stderr } = await runNew(project, '--grant', 'sandboxnetwork=host', '--deny', 'sandboxpaths')
    expect(stderr).toContain('runs without sandboxpaths=/opt/feed')
    const { sandbox, limits, settings } = (await loadConfig(dir)).contract
    expect([sandbox.network, sandbox.paths, limits.processes > 1]).toEqual(['host', [], true])
    expect(settings).toEqual([
      'contractprocesses=1',
      'onetimeusers=true',
      'sandboxnetwork=host',
      'sandboxpaths=/opt/feed'
    ])
  })
})
