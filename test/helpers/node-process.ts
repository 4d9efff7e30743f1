import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, readFileSync, readlinkSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ENDS_WITH_PARENT } from '../../src/cli/start/parent.ts'
import { loadConfig } from '../../src/config/index.ts'
import {
  AdminError,
  adminRequest,
  type NodeStatus,
  type PeerRow,
  type StateView
} from '../../src/operator/admin-api/index.ts'
import type { ClusterNode } from '../cluster/base.ts'
import { HOST } from './ports.ts'
import { waitUntil } from './wait.ts'

/** The program under test: what `npm run build` made, or what HP_P2P_MAIN names. */
export const MAIN = process.env.HP_P2P_MAIN ?? fileURLToPath(new URL('../../dist/cli/bin.cjs', import.meta.url))

const STOP_TIMEOUT_MS = 60_000
const alive = new Set<ChildProcess>()

// No node may outlive this process. If this handler does not run, the closed channel ends each child.
process.on('exit', () => {
  for (const child of alive) child.kill('SIGKILL')
})

/** Returns the environment of a machine on which `node` means this Node.js. */
export const environmentWith = (nodejs: string | null): NodeJS.ProcessEnv =>
  nodejs === null ? process.env : { ...process.env, PATH: `${dirname(nodejs)}:${process.env.PATH}` }

export interface LogEntry {
  level: number
  part?: string
  msg: string
  [field: string]: unknown
}

const LEVEL_WARN = 40

/** One node as a child process; may be started again after its end. */
export class NodeProcess implements ClusterNode {
  readonly dir: string
  readonly publicKey: string
  readonly userUrl: string
  readonly ports: { pubport: number; peerport: number; tcpport: number }
  launcher: string[]
  readonly logPath: string
  /** Flags of Node.js for the next start. */
  nodeFlags: string[] = []
  /** Another Node.js for the next start. */
  nodejs: string | null = null
  /** The program for the next start. */
  main = MAIN
  /** How long `stop` waits before it kills. */
  stopTimeoutMs = STOP_TIMEOUT_MS
  #child: ChildProcess | null = null
  #exited: Promise<string> = Promise.resolve('never started')

  /**
   * @param dir its node directory
   * @param launcher a program with arguments that starts what follows in its own place, such as `ip netns exec NAME`
   */
  constructor(
    dir: string,
    publicKey: string,
    userUrl: string,
    ports: { pubport: number; peerport: number; tcpport: number },
    launcher: string[] = []
  ) {
    this.dir = dir
    this.publicKey = publicKey
    this.userUrl = userUrl
    this.ports = ports
    this.launcher = launcher
    this.logPath = join(dir, 'log', 'node.log')
  }

  /** Takes the key and the ports from the directory's hp.cfg. */
  static async open(dir: string): Promise<NodeProcess> {
    const { keys, network, users } = await loadConfig(dir, { checkFiles: false })
    const ports = { pubport: users.port ?? 0, peerport: network.wsPort ?? 0, tcpport: network.tcpPort ?? 0 }
    return new NodeProcess(dir, keys.publicKey, `ws://${HOST}:${ports.pubport}`, ports)
  }

  get name(): string {
    return `the node in ${this.dir}`
  }
  get pid(): number {
    const pid = this.#child?.pid
    if (pid === undefined) throw new Error(`the node in ${this.dir} does not run`)
    return pid
  }
  get isRunning(): boolean {
    return this.#child !== null
  }
  /** Resolves with the signal or exit code when the process is gone. */
  get exited(): Promise<string> {
    return this.#exited
  }

  async start(): Promise<void> {
    if (this.#child !== null) throw new Error(`the node in ${this.dir} runs already`)
    await mkdir(join(this.dir, 'log'), { recursive: true })
    const log = openSync(this.logPath, 'a')
    const level = process.env.HP_P2P_LOGLEVEL
    const node = [
      this.nodejs ?? process.execPath,
      ...this.nodeFlags,
      this.main,
      'run',
      this.dir,
      ...(level === undefined ? [] : ['--loglevel', level])
    ]
    const [program, ...args] = [...this.launcher, ...node] as [string, ...string[]]
    const child = spawn(program, args, {
      stdio: ['ignore', log, log, 'ipc'],
      env: { UV_THREADPOOL_SIZE: '16', HP_P2P_STRICT: '1', ...ENDS_WITH_PARENT, ...environmentWith(this.nodejs) }
    })
    closeSync(log)
    this.#child = child
    alive.add(child)
    this.#exited = new Promise((resolve) => {
      const end = (how: string): void => {
        alive.delete(child)
        this.#child = null
        resolve(how)
      }
      child.once('exit', (code, signal) => end(signal ?? `exit code ${code}`))
      child.once('error', (error) => end(error.message))
    })
  }

  /** kill -9. */
  async kill(): Promise<void> {
    this.#child?.kill('SIGKILL')
    await this.#exited
  }

  /** SIGTERM, and kill -9 when that does not help. Resolves with how it ended. */
  async stop(): Promise<string> {
    const child = this.#child
    if (child === null) return this.#exited
    child.kill('SIGTERM')
    const timer = setTimeout(() => child.kill('SIGKILL'), this.stopTimeoutMs)
    const how = await this.#exited
    clearTimeout(timer)
    return how
  }

  /** Null while the node does not answer. */
  async status(): Promise<NodeStatus | null> {
    try {
      return await adminRequest(this.dir, '/v1/status', { timeoutMs: 10_000 })
    } catch (error) {
      if (error instanceof AdminError) return null
      throw error
    }
  }

  async peers(): Promise<PeerRow[]> {
    return adminRequest(this.dir, '/v1/peers')
  }

  /** Describes the contract's state. */
  async state(): Promise<StateView> {
    return adminRequest(this.dir, '/v1/state')
  }

  /** Waits until `condition` holds for the node's status; fails at once when the process ends. */
  async waitFor(what: string, condition: (status: NodeStatus) => boolean, timeoutMs?: number): Promise<NodeStatus> {
    let last: NodeStatus | null = null
    const check = async (): Promise<NodeStatus | null> => {
      if (this.#child === null) throw new Error(`the node ended (${await this.#exited})\n${this.tail()}`)
      last = await this.status()
      return last !== null && condition(last) ? last : null
    }
    return waitUntil(`${what} (node in ${this.dir})`, check, {
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      describe: () => `${JSON.stringify(last)}\n${this.tail()}`
    })
  }

  log(): LogEntry[] {
    return readFileSync(this.logPath, 'utf8')
      .split('\n')
      .flatMap((line) => {
        try {
          return line === '' ? [] : [JSON.parse(line) as LogEntry]
        } catch {
          return [{ level: LEVEL_WARN, msg: line }]
        }
      })
  }

  hasLogged(words: RegExp): boolean {
    return this.log().some(({ msg }) => words.test(String(msg)))
  }

  /** Returns the log entries of level warn and above. */
  warnings(): LogEntry[] {
    // Whether the tests run as root is no part of what they test.
    return this.log().filter(({ level, msg }) => level >= LEVEL_WARN && !/its contract run as root/.test(msg))
  }

  /** The warnings that a slow machine cannot explain. A starved network rightly reports that it stands still. */
  faults(): LogEntry[] {
    return this.warnings().filter(({ msg }) => !msg.startsWith('no ledger has closed for'))
  }

  tail(lines = 15): string {
    try {
      return readFileSync(this.logPath, 'utf8')
        .split('\n')
        .slice(-lines - 1)
        .join('\n')
    } catch {
      return '(no log)'
    }
  }

  /** Kills a hanging contract that a killed node has left behind. */
  killContract(): void {
    let pid: number
    try {
      pid = Number(readFileSync(join(this.dir, 'log', 'contract.pid'), 'latin1').split(' ')[0])
      if (!(pid > 1) || readlinkSync(`/proc/${pid}/cwd`) !== this.dir) return
      process.kill(-pid, 'SIGKILL')
    } catch {
      // Nothing was left.
    }
  }
}
