/** Users and a new node on the worst link that deadlines must allow for, with a new project's defaults. */
import { execFile } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { makeTempDir } from '../../helpers/cluster.ts'
import { FIRST_SEED } from '../../helpers/long.ts'
import { MAIN, NodeProcess } from '../../helpers/node-process.ts'
import { succeed } from '../../helpers/project-network.ts'
import { createInternet, describeLab, onCleanup } from '../../netns/setup.ts'

const BYTES = 600_000
const DIST = new URL('../../../dist', import.meta.url).pathname
const WITH_HOSTS = 'mount --bind "$0" /etc/hosts && exec "$@"'
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ text }) => text)`
/** With two URLs, a client has the least patience. */
const JS_USER = `import { HotPocketClient } from '${DIST}/library/client.js'
const client = await HotPocketClient.connect(['ws://far.example:8080/a', 'ws://far.example:8080/b'])
client.on('close', ({ reason }) => console.log(reason))
console.log((await client.request('x'.repeat(${BYTES}))).length)
process.exit()`
const PYTHON_USER = `import sys; sys.path.append("${DIST}/sdk")
from hp_client import Client
print(len(Client("http://far.example:8080").request("x" * ${BYTES})))`

describeLab('256 kbit/s, a round trip of 2 s and 2 % loss, to a name with an IPv6 address out of reach', () => {
  it('carry large requests and answers of both clients, and a node that joins', { timeout: 1_200_000 }, async () => {
    const [dir, internet] = [await makeTempDir(), await createInternet()]
    const [project, hosts] = [join(dir, 'project'), join(dir, 'hosts')]
    const launcherOf = (name: string) => [
      'ip',
      'netns',
      'exec',
      internet.host(name).namespace,
      'sh',
      '-c',
      WITH_HOSTS,
      hosts
    ]
    const on = async (name: string, ...command: string[]) =>
      (await promisify(execFile)('env', [...launcherOf(name), ...command])).stdout.trim()
    const start = async (name: string) => {
      const { pubkey, ...config } = JSON.parse(await readFile(join(dir, name, 'cfg/hp.cfg'), 'utf8'))
      const node = new NodeProcess(join(dir, name), pubkey, '', config, launcherOf(name))
      onCleanup(() => node.kill())
      await node.start()
      return node
    }
    const { address } = await internet.addHost('far')
    await writeFile(hosts, `127.0.0.1 localhost\n${address} far.example\n2001:db8::1 far.example\n`)
    for (const name of ['js', 'python', 'new']) {
      await internet.addHost(name)
      await internet.setLinkQuality(name, { kbits: 256, lossPercent: 2 }, FIRST_SEED)
    }
    await internet.setDelay(1000)
    await succeed('init', project)
    await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
    const ports = ['--pubport', '8080', '--peerport', '22860']
    await succeed('new', join(dir, 'far'), '--binary', project, '--open', ...ports)
    const far = await start('far')
    await far.waitFor('its first ledger', ({ sync, seq }) => sync === 'synced' && seq > 0, 120_000)

    const hp = (...words: string[]) => on('new', process.execPath, MAIN, ...words)
    const [js, python] = await Promise.all([
      on('js', process.execPath, '--input-type=module', '-e', JS_USER),
      on('python', 'python3', '-B', '-c', PYTHON_USER),
      hp('join', join(dir, 'new'), 'far.example:22860', '--no-start', ...ports)
    ])
    expect([js, python]).toEqual([`${BYTES}`, `${BYTES}`])

    // The new node has to fetch both large requests.
    const tip = (await far.status())!.seq
    await (await start('new')).waitFor('its ledgers', ({ sync, seq }) => sync === 'synced' && seq >= tip, 600_000)
    expect(await hp('client', 'ws://127.0.0.1:8080', '--request', 'hello', '--timeout', '200')).toBe('hello')
  })
})
