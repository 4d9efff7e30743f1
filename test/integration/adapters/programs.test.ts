import { existsSync } from 'node:fs'
import { chmod, mkdir, realpath, rm, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { adaptedOf } from '../../../src/adapters/arguments.ts'
import { relocate } from '../../../src/adapters/program.ts'
import { splitWords } from '../../../src/cli/project/adapters/choice.ts'
import { parseContractJson } from '../../../src/cli/project/contract-json.ts'
import { decideOnNeeds } from '../../../src/cli/project/grants.ts'
import { type PrepareOptions, prepareProgram } from '../../../src/cli/project/prepare.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

const ADAPTER = 'bin/hp-adapter.mjs'
/** Stands in for /usr/local/bin, which a test may not write. */
const SYSTEM = await vi.hoisted(async () => `${(await import('node:os')).tmpdir()}/hp-system-${process.pid}`)
vi.mock(import('../../../src/contract/process/command.ts'), async (importOriginal) => {
  const original = await importOriginal()
  return { ...original, CONTRACT_PATH: `${SYSTEM}:${original.CONTRACT_PATH}` }
})

const folderOf = async (tree: Tree) => writeTree(join(await realpath(await makeTempDir()), 'own'), tree)
const prepare = async (named: string, options: Partial<PrepareOptions>) =>
  (await prepareProgram(named, { workDir: await makeTempDir(), ...options })).manifest

describe('a program with an adapter', () => {
  it('holds the adapter and its settings', async () => {
    const manifest = await prepare('cat', { adapter: 'stdio', binargs: `-u 'two words'` })
    expect(manifest).toMatchObject({
      binary: 'node',
      args: [ADAPTER, 'stdio', '--', 'cat', '-u', 'two words'],
      settings: ['adapter=stdio', 'resident=true'],
      files: [{ path: ADAPTER }]
    })
  })

  it.each([
    ['app.wasm', ['bin/app.wasm']],
    ['app.js', ['node', 'bin/app.js']]
  ])('may be the file %s, and brings the files of its arguments', async (name, words) => {
    const folder = await folderOf({ [name]: '', 'rules.txt': '' })
    const { args, files } = await prepare(join(folder, name), { adapter: 'stdio', binargs: join(folder, 'rules.txt') })
    expect(args.slice(3)).toEqual([...words, 'bin/rules.txt'])
    expect(files.map(({ path }) => path)).toEqual([`bin/${name}`, ADAPTER, 'bin/rules.txt'])
  })

  it('asks the operator for a runtime outside the system', async () => {
    const prefix = await folderOf({ 'bin/tool': '#!/bin/sh\n', 'lib/part': '' })
    const { settings } = await prepare(join(prefix, 'bin/tool'), { adapter: 'stdio' })
    expect(settings?.slice(2)).toEqual([`sandboxpaths=${prefix}/bin/tool`, `sandboxpaths=${prefix}/lib`])
  })

  it('asks for the runtime to which a name in the system links, so that no other program runs in its place', async () => {
    const prefix = await folderOf({ 'bin/tool': '#!/bin/sh\n', 'lib/part': '' })
    await chmod(join(prefix, 'bin/tool'), 0o755)
    await mkdir(SYSTEM, { recursive: true })
    onTestFinished(() => rm(SYSTEM, { recursive: true }))
    await symlink(join(prefix, 'bin/tool'), join(SYSTEM, 'linked'))
    await symlink(process.execPath, join(SYSTEM, 'node'))
    const prepareFor = async (binary: string) =>
      prepare(await folderOf({ 'contract.json': JSON.stringify({ adapter: 'stdio', binary }), 'bin/file': '' }), {})
    const { args, settings } = await prepareFor('linked')
    expect(args.at(-1)).toBe('linked')
    expect(settings).toEqual(expect.arrayContaining([`sandboxpaths=${prefix}/bin/tool`, `sandboxpaths=${prefix}/lib`]))
    expect((await prepareFor('node')).settings).toEqual(['adapter=stdio', 'resident=true'])
  })

  it('is refused if the operator denies the path of its binary, in whose place another would run', async () => {
    const prefix = await folderOf({ 'bin/cat': '#!/bin/sh\n' })
    await chmod(join(prefix, 'bin/cat'), 0o755)
    await mkdir(SYSTEM, { recursive: true })
    onTestFinished(() => rm(SYSTEM, { recursive: true }))
    await symlink(join(prefix, 'bin/cat'), join(SYSTEM, 'cat'))
    const create = async (json: object, ...flags: string[]) => {
      const project = await folderOf({ 'contract.json': JSON.stringify({ adapter: 'stdio', ...json }), 'bin/file': '' })
      const { code, stderr } = await callCli(['new', `${project}-node`, '--binary', project, ...flags])
      return { code, stderr, isMade: existsSync(`${project}-node`) }
    }
    const refused = {
      code: 1,
      stderr: expect.stringContaining(`grant the sandboxpaths ${prefix}/bin/cat`),
      isMade: false
    }
    for (const binary of ['cat', join(prefix, 'bin/cat')]) {
      expect(await create({ binary }, '--deny', 'sandboxpaths')).toEqual(refused)
      expect(await create({ binary }, '--grant', 'sandboxpaths=/opt/other')).toEqual(refused)
      expect(
        await create({ binary }, '--grant', `sandboxpaths=${prefix}`, '--grant', `sandboxpaths=${SYSTEM}`)
      ).toMatchObject({ code: 0 })
    }
    // The second is installed elsewhere on this machine.
    for (const binary of ['sh', '/opt/absent/bin/sh']) {
      const program = {
        binary: 'node',
        args: [ADAPTER, 'stdio', '--', binary],
        settings: ['adapter=stdio', 'sandboxpaths=/opt/absent']
      }
      expect(adaptedOf(program)?.words).toEqual([binary])
      expect(decideOnNeeds(program, { deny: ['sandboxpaths'] })).toEqual({})
    }
  })

  it('keeps its adapter and options in a deploy of a file, until that says none', async () => {
    const json = { adapter: 'http', adapteroptions: { timeout: 2 }, binary: 'node', binargs: ['bin/app.js'] }
    const project = await folderOf({ 'contract.json': JSON.stringify(json), 'bin/app.js': '', 'next.js': '' })
    const replaces = await prepare(project, {})
    const next = join(project, 'next.js')
    expect((await prepare(next, { replaces })).args).toEqual([
      ADAPTER,
      'http',
      'hashkeys=true',
      'timeout=2',
      '--',
      'node',
      'bin/next.js'
    ])
    const bare = await prepare(next, { replaces, adapter: 'none' })
    expect([bare.args, bare.settings]).toEqual([['bin/next.js'], undefined])
    expect((await prepare(project, { adapter: 'none' })).settings).toBeUndefined()
  })

  it.each([
    [{ adapter: 'stdio', adapteroptions: { writes: ['/a'] } }, '"writes" in "adapteroptions" has no effect'],
    [{ adapter: 'http', adapteroptions: { stderr: true } }, 'has no effect with the http adapter'],
    [{ adapteroptions: { timeout: 2 } }, 'has no effect without an adapter']
  ])('gets a warning with %j', async (json, words) => {
    const text = JSON.stringify({ binary: 'node', binargs: ['bin/app.js'], ...json })
    const project = await folderOf({ 'contract.json': text, 'bin/app.js': '' })
    const { notes } = await prepareProgram(project, { workDir: await makeTempDir() })
    expect(notes).toContainEqual(expect.stringContaining(words))
  })

  it('is made by `new`, which names a missing program', async () => {
    const dir = join(await makeTempDir(), 'node')
    const missing = await callCli(['new', dir, '--binary', 'cat -u', '--adapter', 'stdio'])
    expect([missing.code, missing.stderr]).toEqual([1, expect.stringContaining('--binargs')])
    expect((await callCli(['new', dir, '--binary', 'cat', '--adapter', 'stdio'])).code).toBe(0)
    expect((await loadConfig(dir)).contract.settings).toContain('adapter=stdio')
    expect(existsSync(join(dir, ADAPTER))).toBe(true)
  })

  it.each([
    [{ adapter: 'ftp' }, 'one of none, stdio, http'],
    [{ adapteroptions: { timeout: 0 } }, 'a whole number from 1'],
    [{ linger: 1500 }, 'move it into "adapteroptions"'],
    [{ adapteroptions: { host: 1 } }, 'takes only timeout']
  ])('is refused with %j', (json, words) => {
    expect(() => parseContractJson(JSON.stringify({ binary: 'cat', ...json }), 'contract.json')).toThrow(words)
  })

  it('gets its arguments as they were quoted, with paths as the state sees them', () => {
    expect(splitWords(` -c '{a: "b c"}' "" x'y z'`)).toEqual(['-c', '{a: "b c"}', '', 'xy z'])
    expect(() => splitWords("it's")).toThrow('does not close')
    const words = ['bin/a', './state/db', '--file=bin/a', 'cabin/a', 'state', 'session.save_path=bin/a']
    expect(words.map((word) => relocate(word, '../bin'))).toEqual([
      '../bin/a',
      './db',
      '--file=../bin/a',
      'cabin/a',
      'state',
      'session.save_path=../bin/a'
    ])
  })
})
