import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createContractDir } from '../../../src/config/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { describeLab, onCleanup } from '../../netns/setup.ts'

/** A network of its own, in which packets to 10.8.0.0/16 go out and nothing comes back, and name servers there. */
const IN_SILENCE = `set -e
ip link set lo up
ip link add v0 type veth peer name v1
ip address add 10.9.0.1/24 dev v0
ip link set v0 up
ip link set v1 up
ip neighbour add 10.9.0.2 lladdr 02:00:00:00:00:01 dev v0
ip route add 10.8.0.0/16 via 10.9.0.2
mount --bind "$1" /etc/resolv.conf
shift
exec "$@"`

/** The system waits 150 s for an answer. */
const RESOLV_CONF = 'nameserver 10.8.0.1\noptions timeout:30 attempts:5\n'

async function startNode(): Promise<{ node: ChildProcess; dir: string }> {
  const parent = await mkdtemp(join(tmpdir(), 'hp-names-'))
  onCleanup(() => rm(parent, { recursive: true, force: true, maxRetries: 3 }))
  const [dir, resolvConf] = [join(parent, 'node'), join(parent, 'resolv.conf')]
  await writeFile(resolvConf, RESOLV_CONF)
  // Those of the DNS, and one that is asked of the system, for which a thread waits.
  const peers = [...Array.from({ length: 30 }, (_, index) => `node${index}.example:22860`), 'node.local:22860']
  const extra = { ip: '127.0.0.1', upnp: 'off', sandbox: 'off', peers }
  await createContractDir(dir, { binary: '/bin/true', extra })
  const command = ['sh', '-c', IN_SILENCE, 'sh', resolvConf, process.execPath, MAIN, 'run', dir]
  const node = spawn('unshare', ['--net', '--mount', ...command], { stdio: ['ignore', 'pipe', 'inherit'] })
  onCleanup(async () => void node.kill('SIGKILL'))
  await waitUntil('the node', () => adminRequest(dir, '/v1/status').catch(() => null))
  return { node, dir }
}

describeLab('a node whose name servers are silent', () => {
  it('ends when it is asked to', async () => {
    const { node } = await startNode()
    const exited = once(node, 'exit')
    node.kill('SIGTERM')
    expect(await exited).toEqual([0, null])
  }, 100_000)

  it('ends at once when it is asked to twice', async () => {
    const { node } = await startNode()
    const exited = once(node, 'exit')
    node.kill('SIGTERM')
    for await (const chunk of node.stdout!) if (String(chunk).includes('stopping (SIGTERM)')) break
    node.kill('SIGINT')
    // 0 where it has come to its end before.
    const [code] = await exited
    expect([0, 1]).toContain(code)
  }, 100_000)
})
