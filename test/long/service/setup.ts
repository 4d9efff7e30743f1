/** Machines as the manual expects them: with Node.js, and with this package's tarball in the operator's home. */

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import type { NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { type Machine, Machines } from '../../helpers/machines.ts'
import { fetchNodeTree } from '../../helpers/node-tree.ts'
import { pack } from '../../helpers/pack.ts'
import { waitUntil } from '../../helpers/wait.ts'

export const SETUP_MS = 1_800_000
const AUTHORITY = '/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt'

const machines = new Machines()
const folders: string[] = []
afterAll(async () => {
  await machines.remove()
  for (const folder of folders) await rm(folder, { recursive: true })
}, SETUP_MS)

export async function startMachines(...names: string[]): Promise<Machine[]> {
  const folder = await mkdtemp('/var/tmp/hp-service-')
  folders.push(folder)
  const tarball = await pack(folder)
  const started = await machines.start(names, 'orders.example', await fetchNodeTree())
  for (const machine of started) {
    await machine.receive(tarball)
    // The machines reach no certificate authority, so Caddy uses its own.
    const caddyfile = join(machine.root, 'etc/caddy/Caddyfile')
    await writeFile(caddyfile, `{\n\tlocal_certs\n\tskip_install_trust\n}\n${await readFile(caddyfile, 'utf8')}`)
  }
  return started
}

export async function expectRefusal(machine: Machine, command: string, words: string): Promise<void> {
  expect(await machine.attempt(command)).toEqual({
    code: expect.toBeOneOf([1, 2, 3]),
    output: expect.stringContaining(words)
  })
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
