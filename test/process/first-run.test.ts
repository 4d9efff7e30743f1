import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { afterEach, expect, it, vi } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { adviseOnPath } from '../../src/cli/commands/init.ts'
import { prepareContract } from '../../src/cli/devnet/contract.ts'
import { hasTool } from '../../src/cli/project/tools.ts'
import { callCli } from '../helpers/call-cli.ts'
import { runCli } from '../helpers/cli.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { needs } from '../helpers/needs.ts'
import { MAIN } from '../helpers/node-process.ts'
import { findFreeRow } from '../helpers/ports.ts'
import { type Tree, writeTree } from '../helpers/trees.ts'

const PLACEHOLDER = '#!/bin/sh\nexit 1'
const read = (path: string) => readFileSync(join(PACKAGE_DIR, path), 'utf8')
const putOnPath = async (tools: Tree) =>
  vi.stubEnv('PATH', `${writeTree(await makeTempDir(), tools)}:${process.env.PATH}`)

afterEach(() => void vi.unstubAllEnvs())

it("the demo answers beside a Mac's placeholder for cc, and says that it has no sandbox", {
  timeout: 120_000
}, async () => {
  await putOnPath({ cc: PLACEHOLDER })
  vi.stubEnv('HP_P2P_PORTABLE', '1')
  const { stdout, stderr } = await runCli(['devnet', '--once', '-n', '1', '--base-port', String(await findFreeRow(10))])
  expect(stdout).toContain('HELLO')
  expect(stderr).toContain('echo-node runs instead')
  expect(stderr).toMatch(/^warning: .*sandbox/m)
})

it('the error of a working compiler does not lead to the fallback', async () => {
  await putOnPath({ cc: '#!/bin/sh\ntest "$1" = --version' })
  await expect(prepareContract('echo', await makeTempDir())).rejects.toThrow('could not be built')
})

it('init counts a placeholder as missing', async () => {
  await putOnPath({ python3: PLACEHOLDER })
  const { stderr } = await callCli(['init', await makeTempDir(), '--template', 'python'])
  expect(stderr).toContain('python3 is not installed')
})

it('a missing sqlite3 is told as such', async () => {
  const empty = await makeTempDir()
  vi.stubEnv('PATH', empty)
  await expect(prepareContract('sqlite3', empty, undefined, { adapter: 'stdio' })).rejects.toThrow(
    'sqlite3 is not installed'
  )
})

it.each([
  ['/home/ada/.local/lib/node_modules/hp-p2p', 'PATH=/home/ada/.local/bin:'],
  ['/home/ada/shop/node_modules/hp-p2p', 'PATH=/home/ada/shop/node_modules/.bin:'],
  ['/home/ada/hp-p2p', 'npm link']
])('init in %s advises %s', (folder, advice) => expect(adviseOnPath(folder)).toContain(advice))

it('a checkout has LF although git is set to CRLF', needs('git', await hasTool('git')), async () => {
  const cwd = writeTree(await makeTempDir(), { '.gitattributes': read('.gitattributes'), 'a.mjs': 'a\n' })
  for (const command of ['init', 'add .', 'checkout-index -a --prefix=out/'])
    execFileSync('git', ['-c', 'core.autocrlf=true', ...command.split(' ')], { cwd, stdio: 'pipe' })
  expect(readFileSync(join(cwd, 'out/a.mjs'), 'utf8')).toBe('a\n')
})

it.each([
  ["process, 'platform', { value: 'win32' }", /^.*use WSL2/],
  ["process.versions, 'node', { value: '24.16.0' }", /^hp-p2p needs Node.js 26 or later, and this is 24.16.0: .*\n$/],
  ["process.versions, 'node', { value: '26.0.0' }", /^$/]
])('with %s, the first words match %s', (fake, words) => {
  const args = ['--import', `data:text/javascript,Object.defineProperty(${fake})`, MAIN, '--version']
  expect(String(spawnSync(process.execPath, args).stderr)).toMatch(words)
})

it.each(['sdk/contract.js', 'sdk/testing.js', 'program/hp-adapter.mjs'])(
  '%s tells an older Node.js what it needs',
  (file) => {
    const fake = "data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '24.16.0' })"
    const { status, stderr } = spawnSync(process.execPath, ['--import', fake, join(MAIN, '../..', file)])
    expect(String(stderr)).toMatch(/^This program needs Node.js 26 or later, and .* is 24.16.0\n$/)
    expect(status).toBe(1)
  }
)

it('the build checks the platform first, in syntax that Node.js 12 knows', () => {
  const check = 'src/cli/start/check-platform.cjs'
  const { prepare, build } = JSON.parse(read('package.json')).scripts
  for (const script of [prepare, build]) expect(script.split(' && ')[0]).toBe(`node ${check}`)
  for (const code of [check, 'dist/cli/bin.cjs'].map(read))
    expect(transformSync(code, { target: 'node12.22' }).code).toBe(transformSync(code).code)
})
