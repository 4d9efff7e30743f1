/**
 * Installs the package as its users do, and tries what was installed:
 * `npm run check:install [-- [--npm VERSION] tarball | git | client]`. It uses the Node.js that runs it, and by default
 * its npm. Under root, everything but `npm pack` runs as the user nobody.
 * The tarball holds the working tree, and the git URL the last commit.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { findFreeRow } from '../test/helpers/ports.ts'

const ROOT = fileURLToPath(new URL('../', import.meta.url))
const { values, positionals: ways } = parseArgs({ options: { npm: { type: 'string' } }, allowPositionals: true })
const STEP_MS = 20 * 60_000
const PATH = [dirname(process.execPath), ...(process.env.PATH ?? '').split(delimiter)]
  // `npm run` adds the project's tools, which a user does not have.
  .filter((folder) => !folder.includes('node_modules'))
  .join(delimiter)

/** The options that the manual gives for a git URL. */
const GIT_OPTIONS =
  readFileSync(join(ROOT, 'docs/reference/operation.md'), 'utf8').match(/--allow-\S+(?=.*git\+https)/g) ?? []

const IMPORTS = `const { VERSION, startNode } = await import('hp-p2p')
  const { HotPocketClient, verifyReceipt } = await import('hp-p2p/client')
  const { serve } = await import('hp-p2p/contract')
  const { startNetwork } = await import('hp-p2p/testing')
  const parts = [startNode, HotPocketClient.connect, verifyReceipt, serve, startNetwork]
  console.log(parts.every((part) => typeof part === 'function') && VERSION)`

const [, FIRST_CONTRACT = ''] = /```js\n(.*?)```/s.exec(readFileSync(join(ROOT, 'README.md'), 'utf8')) ?? []

const CLIENT_IMPORTS = `const { HotPocketClient, verifyReceipt } = await import('hp-p2p/client')
  const { seal } = await import('hp-p2p/seal')
  const others = (await import('node:fs')).readdirSync('node_modules').filter((name) => !/^(\\.|hp-p2p$)/.test(name))
  console.log([HotPocketClient.connect, verifyReceipt, seal].every((part) => typeof part === 'function'), others)`

function inCheckout(command: string, ...args: string[]): string {
  return execFileSync(command, args, { cwd: ROOT, env: { ...process.env, PATH }, encoding: 'utf8' }).trim()
}

/** Each puts its source into the folder, and returns what `npm install` is given. */
const SOURCES: Record<string, (folder: string) => string> = {
  client: (folder) => join(folder, inCheckout('npm', 'run', '--silent', 'pack:client', '--', folder)),
  tarball: (folder) => join(folder, inCheckout('npm', 'pack', '--silent', '--pack-destination', folder)),
  git(folder) {
    const repository = join(folder, 'hp-p2p.git')
    inCheckout('git', 'clone', '--quiet', '--bare', '--depth', '1', pathToFileURL(ROOT).href, repository)
    return `git+${pathToFileURL(repository).href}`
  }
}

/** npm is to reach the same registry as for the caller, whose files another user may not read. */
function copyNpmSettings(home: string): void {
  const files = ['globalconfig', 'userconfig'].map((key) => inCheckout('npm', 'config', 'get', key)).filter(existsSync)
  writeFileSync(join(home, '.npmrc'), files.map((file) => readFileSync(file, 'utf8')).join('\n'), { mode: 0o600 })
}

function handOver(home: string): { uid?: number; gid?: number } {
  if (process.getuid?.() !== 0) return {}
  const [uid, gid] = ['-u', '-g'].map((flag) => Number(inCheckout('id', flag, 'nobody'))) as [number, number]
  inCheckout('chown', '-R', `${uid}:${gid}`, home)
  return { uid, gid }
}

async function check(way: string, home: string): Promise<void> {
  const source = SOURCES[way]?.(home)
  if (source === undefined) throw new Error(`the ways to install are ${Object.keys(SOURCES).join(', ')}`)
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string }
  const prefix = join(home, '.local')
  mkdirSync(join(home, 'tmp'))
  copyNpmSettings(home)
  const user = handOver(home)
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(npm_|xdg_|init_cwd)/i.test(name))),
    HOME: home,
    TMPDIR: join(home, 'tmp'),
    PATH: join(prefix, 'bin') + delimiter + PATH
  }

  function step(title: string, [command = '', ...args]: string[], { cwd = home, input = '', prints = '' } = {}): void {
    const result = spawnSync(command, args, { ...user, cwd, env, input, encoding: 'utf8', timeout: STEP_MS })
    if (result.status !== 0 || !result.stdout.includes(prints)) {
      const printed = result.error?.message ?? result.stdout + result.stderr
      throw new Error(`${title} must exit with 0 and print ${JSON.stringify(prints)}, but gave:\n${printed}`)
    }
    console.log(`ok    ${way}: ${title}`)
  }

  async function dev(
    title: string,
    project: string,
    talk = { input: 'add 2\nadd 3\n', prints: '2\n5\n' }
  ): Promise<void> {
    const command = ['hp-p2p', 'dev', '--once', '--base-port', String(await findFreeRow(40))]
    step(title, command, { cwd: join(home, project), ...talk })
  }

  if (values.npm !== undefined)
    step(`npm ${values.npm}`, ['npm', 'install', '--global', '--prefix', prefix, `npm@${values.npm}`])
  if (way === 'client') {
    step('npm init', ['npm', 'init', '--yes'])
    step('npm install, without a registry', ['npm', 'install', '--offline', '--engine-strict', source])
    return step('import', ['node', '--input-type=module', '--eval', CLIENT_IMPORTS], { prints: 'true []' })
  }
  const options = ['--global', '--engine-strict', '--prefix', prefix, ...(way === 'git' ? GIT_OPTIONS : [])]
  step('npm install --global', ['npm', 'install', ...options, source])
  // What was installed must not depend on the cache, where npm builds a git URL.
  rmSync(join(home, '.npm'), { recursive: true, force: true })
  step('--version', [join(prefix, 'bin', 'hp-p2p'), '--version'], { prints: version })
  step('init', ['hp-p2p', 'init', 'counter'])
  await dev('dev', 'counter')
  step("the README's init", ['hp-p2p', 'init', 'hello', '--template', 'node'])
  writeFileSync(join(home, 'hello/bin/contract.mjs'), FIRST_CONTRACT)
  await dev("the README's first contract", 'hello', { input: 'Ada\n', prints: 'Hello Ada, you are visitor 1' })
  step('devnet', ['hp-p2p', 'devnet', '--once'], { prints: 'HELLO' })
  step('import', ['node', '--input-type=module', '--eval', IMPORTS], { cwd: join(prefix, 'lib'), prints: version })
}

console.log(`Node.js ${process.versions.node}, npm ${values.npm ?? inCheckout('npm', '--version')}`)
for (const way of ways.length > 0 ? ways : Object.keys(SOURCES)) {
  // Root's own TMPDIR may be closed to other users.
  const home = mkdtempSync('/tmp/hp-install-')
  try {
    await check(way, home)
  } catch (error) {
    console.log(`FAIL  ${way}: ${(error as Error).message}`)
    process.exitCode = 1
  } finally {
    rmSync(home, { recursive: true, force: true })
  }
}
