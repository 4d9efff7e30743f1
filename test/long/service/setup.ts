/** Machines as the manual expects them: with Node.js, and with this package's tarball in the operator's home. */

import { mkdir, mkdtemp, readFile, realpath, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll } from 'vitest'
import { findInPath } from '../../../src/base/util/executable.ts'
import type { NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { type Machine, Machines } from '../../helpers/machines.ts'
import { pack, run } from '../../helpers/pack.ts'
import { waitUntil } from '../../helpers/wait.ts'

export const SETUP_MS = 1_800_000
const AUTHORITY = '/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt'

const machines = new Machines()
const folders: string[] = []
afterAll(async () => {
  await machines.remove()
  for (const folder of folders) await rm(folder, { recursive: true })
}, SETUP_MS)

/** Fills `folder` with the package's tarball, and a tree of files with which Debian can install it offline. */
export async function preparePackage(folder: string): Promise<{ files: string; tarball: string }> {
  const files = join(folder, 'files')
  const local = join(files, 'usr/local')
  for (const part of ['bin', 'etc', 'lib/node_modules']) await mkdir(join(local, part), { recursive: true })
  await run(local, 'cp', process.execPath, 'bin/node')
  await run(local, 'cp', '-rL', join(await realpath(findInPath('npm') ?? 'npm'), '../..'), 'lib/node_modules/npm')
  await run(local, 'ln', '-s', '../lib/node_modules/npm/bin/npm-cli.js', 'bin/npm')

  // The machines reach no registry, so an installation out here fills their cache.
  const tarball = await pack(folder)
  await writeFile(join(folder, 'package.json'), '{}')
  await run(folder, 'npm', 'install', '--no-audit', '--ignore-scripts', `--cache=${files}/root/.npm`, tarball)
  const registry = await run(folder, 'npm', 'config', 'get', 'registry')
  await writeFile(join(local, 'etc/npmrc'), `offline=true\nupdate-notifier=false\nregistry=${registry}`)
  return { files, tarball }
}

export async function startMachines(...names: string[]): Promise<Machine[]> {
  const folder = await mkdtemp('/var/tmp/hp-service-')
  folders.push(folder)
  const { files, tarball } = await preparePackage(folder)
  const started = await machines.start(names, 'orders.example', files)
  for (const machine of started) {
    await machine.receive(tarball)
    // Nor do they reach a certificate authority, so Caddy uses its own.
    const caddyfile = join(machine.root, 'etc/caddy/Caddyfile')
    await writeFile(caddyfile, `{\n\tlocal_certs\n\tskip_install_trust\n}\n${await readFile(caddyfile, 'utf8')}`)
  }
  return started
}

/** Asks the machine's own domain, and verifies its certificate. */
export function fetchHttps(machine: Machine, path: string, options = ''): Promise<string> {
  const curl = `sudo curl -fsS --cacert ${AUTHORITY} https://${machine.name}.orders.example`
  return waitUntil('https', async () => (await machine.attempt(`${curl}/`)).code === 0).then(() =>
    machine.run(`${curl}${path} ${options}`)
  )
}

export function waitForSync(machine: Machine, dir = ''): Promise<NodeStatus> {
  const ask = async () => {
    const { code, output } = await machine.attempt(`sudo hp-p2p status ${dir} --json`)
    const status: NodeStatus | null = code === 0 ? JSON.parse(output) : null
    return status?.sync === 'synced' ? status : null
  }
  const describe = () => machine.run('sudo journalctl --lines=30')
  return waitUntil(`the node of ${machine.name}`, ask, { everyMs: 1000, timeoutMs: 180_000, describe })
}
