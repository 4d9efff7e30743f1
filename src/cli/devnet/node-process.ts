import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { LOG_FILES, readLastLines } from '../../base/logs/index.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { findStatus, type NodeStatus } from '../../operator/admin-api/index.ts'
import { CliError } from '../errors.ts'
import { ENDS_WITH_PARENT } from '../start/parent.ts'
import { formatLogLine, type NodeLogFile, openNodeLog } from '../terminal/log.ts'
import { printable } from '../terminal/output.ts'

/** This entry point sets the size of the thread pool before it loads the program. */
const PROGRAM = join(PACKAGE_DIR, 'dist/cli/bin.cjs')
/** All nodes share this machine's cores. The garbage collector's helper threads would slow the other nodes down. */
const NODE_FLAGS = ['--single-threaded-gc']
const TAIL_LINES = 12
const TAIL_BYTES = 16 * 1024
const POLL_MS = 50
/** A node has this long to shut down cleanly before it is killed. It may wait most of that for an adapted server to save. */
const STOP_TIMEOUT_MS = 60_000

const lastLines = (lines: string[]): string[] => lines.filter((line) => line !== '').slice(-TAIL_LINES)

/** One node of the local network: a child process with its log. */
export class NodeProcess {
  readonly dir: string
  readonly exited: Promise<string>
  readonly logPath: string
  readonly #child: ChildProcess
  readonly #log: NodeLogFile
  #tail = ''
  #stopping = false
  #alive = true

  /**
   * @param runtime the Node.js program that runs the node
   * @param variables settings of the node for this run
   */
  constructor(dir: string, runtime = process.execPath, variables: Record<string, string> = {}) {
    this.dir = dir
    this.logPath = join(dir, 'log', LOG_FILES.node)
    this.#log = openNodeLog(dir)
    // The node gets its own process group, so that Ctrl-C reaches it only through this process. The IPC channel tells
    // the node when this process dies.
    this.#child = spawn(runtime, [...NODE_FLAGS, PROGRAM, 'run', dir, '--no-logfile'], {
      detached: true,
      env: { ...process.env, ...variables, ...ENDS_WITH_PARENT },
      stdio: ['ignore', 'pipe', 'pipe', 'ipc']
    })
    this.#child.stdout?.on('data', (chunk: Buffer) => this.#take(chunk))
    this.#child.stderr?.on('data', (chunk: Buffer) => this.#take(chunk))
    this.exited = new Promise((resolve) => {
      this.#child.once('error', (error) => this.#ended(error.message, resolve))
      this.#child.once('close', (code, signal) => this.#ended(signal ?? `exit code ${code}`, resolve))
    })
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  get isAlive(): boolean {
    return this.#alive
  }

  /** True once the process has been asked to stop, or killed. */
  get isStopping(): boolean {
    return this.#stopping
  }

  #ended(how: string, resolve: (how: string) => void): void {
    if (!this.#alive) return
    this.#alive = false
    this.#log.close()
    resolve(how)
  }

  #take(chunk: Buffer): void {
    if (this.#alive) this.#log.write(chunk)
    this.#tail = (this.#tail + chunk.toString()).slice(-TAIL_BYTES)
  }

  onLogLine(listener: (line: string) => void): void {
    if (this.#child.stdout) createInterface({ input: this.#child.stdout }).on('line', listener)
  }

  /** The last lines of the log, for people. */
  tail(): string {
    return lastLines(this.#tail.split('\n'))
      .map((line) => `    ${formatLogLine(line)}`)
      .join('\n')
  }

  /** Quotes the end of the log that explains a contract's failure. The node's log is used if the contract logged nothing. */
  async explainFailure(): Promise<string> {
    const path = join(this.dir, 'log', LOG_FILES.stderr)
    const said = lastLines(await readLastLines(path, Number.POSITIVE_INFINITY, TAIL_BYTES).catch(() => []))
    if (said.length === 0) return `the node's log, ${this.logPath}, ends with:\n${this.tail()}`
    return `the contract's log, ${path}, ends with:\n${said.map((line) => `    ${printable(line)}`).join('\n')}`
  }

  /** Returns null if the node does not answer. */
  status(): Promise<NodeStatus | null> {
    return findStatus(this.dir, { timeoutMs: 5000 })
  }

  /** Waits until the node is synced and connected to a quorum. */
  async waitUntilReady(timeoutMs: number, signal: AbortSignal): Promise<NodeStatus> {
    const endMs = Date.now() + timeoutMs
    let last: NodeStatus | null = null
    while (!signal.aborted) {
      if (!this.#alive)
        throw new CliError(`the node in ${this.dir} ended (${await this.exited}); its log ends with:\n${this.tail()}`)
      last = await this.status()
      if (last !== null && last.sync === 'synced' && last.quorum.present >= last.quorum.needed) return last
      if (Date.now() > endMs) {
        const state =
          last === null
            ? 'does not answer'
            : `is ${last.sync}, ${last.quorum.present} of ${last.quorum.needed} validators`
        throw new CliError(`the node in ${this.dir} ${state} after ${timeoutMs / 1000} s; its log is ${this.logPath}`)
      }
      await delay(POLL_MS)
    }
    throw new CliError('interrupted')
  }

  /** Asks the node to stop, and kills it when it takes too long. */
  async stop(): Promise<void> {
    this.#stopping = true
    if (!this.#alive) return
    this.#child.kill('SIGTERM')
    const timer = setTimeout(() => this.kill(), STOP_TIMEOUT_MS)
    await this.exited
    clearTimeout(timer)
  }

  kill(): void {
    this.#stopping = true
    this.#child.kill('SIGKILL')
  }
}
