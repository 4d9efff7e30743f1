/** The node that the port fuzzer starts for itself on the loopback, and what can be measured of it from outside. */
import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import type { Genesis } from '../../../src/base/model/index.ts'
import { adminSocketPath } from '../../../src/operator/admin-api/socket-path.ts'
import type { Build } from '../../chaos/build.ts'
import { askForGenesis } from '../../helpers/hostile-peer.ts'
import { NodeProcess } from '../../helpers/node-process.ts'
import { findFreeRow, HOST } from '../../helpers/ports.ts'

const PROBE = fileURLToPath(new URL('./probe.cjs', import.meta.url))
const CONTRACT = fileURLToPath(new URL('../../fixtures/contracts/echo.sh', import.meta.url))
const MOMENT_MS = 30
/** The states of a listening socket in /proc/net/tcp, and of a connected one in /proc/net/unix. */
const TCP_LISTEN = '0A'
const UNIX_CONNECTED = '03'

export type PortName = 'pubport' | 'hpport' | 'peerport' | 'tcpport' | 'adminport'

export interface Measures {
  /** The longest block of the event loop since the last measurement, in processor time, and when it ended. */
  blockMs: number
  blockEndMs: number
  /** Objects and buffers that are still in use. */
  bytes: number
}

export class Subject {
  readonly node: NodeProcess
  readonly ports: Record<PortName, number>
  readonly genesis: Genesis
  readonly wireVersion: number
  /** How often in a row `whenIdle` has waited in vain. */
  restless = 0

  private constructor(node: NodeProcess, ports: Record<PortName, number>, genesis: Genesis, wireVersion: number) {
    this.node = node
    this.ports = ports
    this.genesis = genesis
    this.wireVersion = wireVersion
  }

  /** Starts a network of one validator in `dir`, with all its ports open. */
  static async start(build: Build, dir: string): Promise<Subject> {
    const first = await findFreeRow(5)
    const basic = { pubport: first, peerport: first + 1, tcpport: first + 2 }
    const more = { hpport: first + 3, adminport: first + 4 }
    const keys = createKeyPair()
    const path = join(dir, 'node')
    const contract = await build.prepareContract(CONTRACT, join(dir, 'build'))
    await build.createContractDir(path, {
      ...basic,
      keys,
      unl: [keys.publicKey],
      binary: contract.binary,
      binargs: contract.binargs,
      extra: {
        restrict: false,
        ...more,
        ip: HOST,
        upnp: 'off',
        mdns: false,
        relay: 'on',
        reads: 'on',
        wireversion: build.wireVersion
      }
    })
    await contract.install(path)
    const node = new NodeProcess(path, keys.publicKey, `ws://${HOST}:${first}`, basic)
    node.main = build.main
    node.nodeFlags = ['--require', PROBE]
    await node.start()
    try {
      await node.waitFor('the start', ({ sync }) => sync === 'synced')
      const genesis = await askForGenesis(`/ip4/${HOST}/tcp/${basic.tcpport}`)
      return new Subject(node, { ...basic, ...more }, genesis, build.wireVersion)
    } catch (error) {
      await node.kill()
      throw error
    }
  }

  get adminSocket(): string {
    return adminSocketPath(this.node.dir)
  }

  /** Resolves when the event loop has rested for half of a moment, or after `patienceMs`. */
  async whenIdle(patienceMs: number): Promise<void> {
    const busyMs = (): number => {
      const [running, waiting] = readFileSync(`/proc/${this.node.pid}/schedstat`, 'latin1').split(' ')
      return (Number(running) + Number(waiting)) / 1e6
    }
    const isRunnable = (): boolean => readFileSync(`/proc/${this.node.pid}/stat`, 'latin1').includes(') R ')
    const before = this.restless
    this.restless = 0
    for (const endMs = Date.now() + patienceMs; Date.now() < endMs;) {
      try {
        const beforeMs = busyMs()
        await delay(MOMENT_MS)
        if (busyMs() - beforeMs < MOMENT_MS / 2 && !isRunnable()) return
      } catch {
        // The node has ended, or the kernel keeps no such figures.
        return
      }
    }
    this.restless = before + 1
  }

  /** Returns null if the node has ended, or its event loop does not turn within `patienceMs`. */
  async measure(patienceMs: number): Promise<Measures | null> {
    const file = join(this.node.dir, 'probe.json')
    rmSync(file, { force: true })
    if (this.node.isRunning) process.kill(this.node.pid, 'SIGURG')
    for (const endMs = Date.now() + patienceMs; this.node.isRunning && Date.now() < endMs; await delay(50))
      if (existsSync(file)) return JSON.parse(readFileSync(file, 'utf8')) as Measures
    return null
  }

  /**
   * The node's connections, each named by its port. A TCP socket that was reset is in no table of the
   * kernel, although the node may still hold it.
   */
  connections(): string[] {
    const proc = `/proc/${this.node.pid}`
    const rows = (table: string): string[][] =>
      readFileSync(`${proc}/net/${table}`, 'latin1')
        .split('\n')
        .map((line) => line.trim().split(/\s+/))
    const held = new Map<string, string>()
    for (const fd of readdirSync(`${proc}/fd`)) {
      const inode = /^socket:\[(\d+)\]$/.exec(tryReadLink(`${proc}/fd/${fd}`))?.[1]
      if (inode !== undefined) held.set(inode, 'a socket that its caller has reset')
    }
    for (const [, local = '', , state, , , , , , inode = ''] of rows('tcp')) {
      const port = Number.parseInt(local.split(':')[1] ?? '', 16)
      const name = Object.entries(this.ports).find(([, number]) => number === port)?.[0]
      if (state === TCP_LISTEN) held.delete(inode)
      else if (held.has(inode)) held.set(inode, name ?? 'an outgoing connection')
    }
    // The other unix sockets are pipes to the contract.
    for (const [, , , , , state, inode = '', path] of rows('unix')) {
      if (state !== UNIX_CONNECTED || !path?.endsWith('admin.sock')) held.delete(inode)
      else if (held.has(inode)) held.set(inode, 'the admin socket')
    }
    return [...held.values()]
  }
}

function tryReadLink(path: string): string {
  try {
    return readlinkSync(path)
  } catch {
    // The descriptor was closed meanwhile.
    return ''
  }
}
