/**
 * Two network namespaces without a way out. In the *office*, packets to `SILENT` vanish and `UNROUTED` has no route.
 * *Outside* has these addresses, the name `NAME`, and Debian's tinyproxy, which the office reaches.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { onCleanup } from './cleanup.ts'
import { needs } from './needs.ts'
import { waitUntil } from './wait.ts'

export const [SILENT, UNROUTED, NAME] = ['203.0.113.1', '203.0.113.2', 'node.example']
export const PASSWORD = 'Open-Sesame'
export const PROXY = `http://clerk:${PASSWORD}@10.0.0.1:3128`

export const NEEDS_OFFICE = needs(
  'tinyproxy, python3, ip and user namespaces',
  spawnSync('unshare', ['-rnm', 'sh', '-c', 'ip link add type veth && tinyproxy -v && python3 -V']).status === 0
)

type Environment = Record<string, string>

export class Place {
  readonly pid: number

  constructor(pid: number) {
    this.pid = pid
  }

  /** Starts a program that gets none of this machine's variables for proxies, and ends with the test. */
  start(command: string[], env: Environment = {}) {
    const inherited = Object.entries(process.env).filter(([name]) => !/proxy/i.test(name))
    const enter = [`--target=${this.pid}`, '--user', '--net', '--mount', '--preserve-credentials']
    const child = spawn('nsenter', [...enter, ...command], { env: { ...Object.fromEntries(inherited), ...env } })
    const closed = once(child, 'close')
    onCleanup(async () => {
      child.kill()
      await closed
    })
    return child
  }

  /** `output` has stdout and stderr. */
  async run(command: string[], env?: Environment): Promise<{ code: number | null; output: string }> {
    const child = this.start(command, env)
    child.stdin.end()
    const [out, error] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
    return { code: child.exitCode, output: (out + error).trim() }
  }

  async configure(script: string): Promise<void> {
    const { code, output } = await this.run(['sh', '-ec', script])
    if (code !== 0) throw new Error(output)
  }
}

const HOLD = ['sh', '-c', 'ip link set lo up && echo && exec cat']

/** @param ports those that the proxy allows */
export async function openOffice(dir: string, ports: number[]) {
  const holder = spawn('unshare', ['-rnm', ...HOLD])
  onCleanup(async () => void holder.kill())
  await once(holder.stdout, 'data')
  const outside = new Place(holder.pid as number)
  const inner = outside.start(['unshare', '-nm', ...HOLD])
  await once(inner.stdout, 'data')
  const office = new Place(inner.pid as number)
  await writeFile(join(dir, 'hosts'), `127.0.0.1 localhost\n${SILENT} ${NAME}\n`)
  await outside.configure(`mount --bind '${join(dir, 'hosts')}' /etc/hosts
    ip link add lan up type veth peer name lan netns ${office.pid}
    for each in 10.0.0.1/24 ${SILENT} ${UNROUTED}; do ip address add $each dev lan; done`)
  await office.configure(`ip address add 10.0.0.2/24 dev lan; ip link set lan up
    ip neighbour add 10.0.0.9 lladdr 02:00:00:00:00:09 dev lan; ip route add ${SILENT} via 10.0.0.9`)
  const settings = ['Port 3128', 'Listen 10.0.0.1', 'LogLevel Info', `BasicAuth clerk ${PASSWORD}`]
  await writeFile(join(dir, 'proxy.conf'), [...settings, ...ports.map((port) => `ConnectPort ${port}`), ''].join('\n'))
  let log = ''
  outside.start(['tinyproxy', '-d', '-c', join(dir, 'proxy.conf')]).stdout.on('data', (chunk) => {
    log += chunk
  })
  await waitUntil('the proxy', () => log.includes('Accepting connections'), { describe: () => log })
  return { outside, office, tunnels: () => [...log.matchAll(/: CONNECT (\S+) HTTP/g)].map(([, target]) => target) }
}
