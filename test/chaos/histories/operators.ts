/** What the operators of a network do while its users work. They use only the commands, as the manual describes them. */
import { execFile } from 'node:child_process'
import { rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { BackupResult } from '../../../src/operator/admin-api/index.ts'
import type { RestoreReport } from '../../../src/operator/backup/index.ts'
import type { ChaosNetwork } from '../network.ts'
import type { Timeline } from '../timeline.ts'
import type { Finding } from './model.ts'

export interface Backup extends BackupResult {
  node: number
  /** When the command was given, by the clock of the calls. */
  startMs: number
}

/** The one refusal that a healthy node may give, which asks for another try. */
const DEPLOYED_MEANWHILE = /a program was deployed during the backup|bin\/ cannot be read|changed while it was read/
/** A node that is copying the state after a long absence has none to save. */
const NO_STATE = /no agreed state of a kept ledger/

export class Operators {
  private readonly network: ChaosNetwork
  private readonly project: string
  private readonly timeline: Timeline
  private readonly now: () => number
  private readonly patienceMs: number
  /** The newest backup of each node. */
  readonly backups = new Map<number, Backup>()
  /** The hashes of some ledgers that a node with the full history has shown, and must show for ever. */
  readonly #archived: { node: number; seq: number; hash: string; sinceMs: number }[] = []
  #files = 0

  constructor(network: ChaosNetwork, project: string, timeline: Timeline, now: () => number, patienceMs: number) {
    this.network = network
    this.project = project
    this.timeline = timeline
    this.now = now
    this.patienceMs = patienceMs
  }

  async command<T>(...args: string[]): Promise<T> {
    const { main } = this.network.node(0)
    const options = { timeout: 2 * this.patienceMs, maxBuffer: 2 ** 28 }
    const { stdout } = await promisify(execFile)(process.execPath, [main, ...args, '--json'], options)
    return JSON.parse(stdout) as T
  }

  /** Returns false if the node has refused for a reason that passes. */
  async backUp(node: number): Promise<boolean> {
    const startMs = this.now()
    const file = join(this.network.dir, `node${node}.${++this.#files}.backup`)
    try {
      const made = await this.command<BackupResult>('backup', this.network.node(node).dir, file)
      this.backups.set(node, { ...made, node, startMs })
      this.timeline.tell(`node ${node}: backup with the state of ledger ${made.seq}, and ledgers up to ${made.tip}`)
      return true
    } catch (error) {
      const { message } = error as Error
      if (!DEPLOYED_MEANWHILE.test(message) && !NO_STATE.test(message)) throw error
      this.timeline.tell(`node ${node}: no backup: ${message.trim().split('\n').at(-1)}`)
      return false
    }
  }

  /** Deploys the same register with one changed file. */
  async deploy(validators: number[]): Promise<void> {
    await writeFile(join(this.project, 'bin', 'release.txt'), `${++this.#files}\n`)
    const dirs = validators.map((node) => this.network.node(node).dir)
    await this.command('deploy', ...dirs, this.project, '--wait', String(this.patienceMs / 1000))
    this.timeline.tell('a new program is in force')
  }

  async #hashOf(node: number, seq: number): Promise<string> {
    const { dir } = this.network.node(node)
    return (await this.command<{ hash: string }>('ledger', 'show', String(seq), dir)).hash
  }

  /** Remembers ledgers that a node holds, if it is told to keep them all. */
  async noteArchive(node: number, tip: number): Promise<void> {
    if (this.network.manifest.histories?.[node] !== 'full') return
    for (const seq of [tip - 1, tip]) {
      this.#archived.push({ node, seq, hash: await this.#hashOf(node, seq), sinceMs: this.now() })
    }
  }

  /** Forgets what a node was seen to hold after `sinceMs`, because its disk is damaged or goes back to a backup. */
  forgetArchive(node: number, sinceMs = 0): void {
    const kept = this.#archived.filter((each) => each.node !== node || each.sinceMs < sinceMs)
    this.#archived.splice(0, Infinity, ...kept)
  }

  async checkArchive(): Promise<Finding[]> {
    const findings: Finding[] = []
    for (const { node, seq, hash } of this.#archived) {
      const found = await this.#hashOf(node, seq).catch((error: Error) => error.message.trim().split('\n').at(-1))
      if (found === hash) continue
      findings.push({
        rule: 'lost history',
        words: `node ${node} keeps the full history, but for ledger ${seq}: ${found}`
      })
    }
    return findings
  }

  /** Replaces the directory of each stopped node by its backup. Returns the highest ledger that any has got. */
  async restoreAll(): Promise<number> {
    let newest = 0
    for (const { node, path, startMs } of this.backups.values()) {
      const { dir } = this.network.node(node)
      await rename(dir, `${dir}.lost`)
      const { seq, tip, holds } = await this.command<RestoreReport>('restore', path, dir)
      for (const name of holds.integrations) await this.command('integration', 'edit', dir, name, '--confirm')
      await this.network.placeLog(node)
      this.forgetArchive(node, startMs)
      this.timeline.tell(`node ${node}: restored with the state of ledger ${seq}, and ledgers up to ${tip}`)
      newest = Math.max(newest, tip)
    }
    return newest
  }

  async forgetVotes(): Promise<void> {
    const validators = this.network.nodes.slice(0, this.network.manifest.validators)
    for (const { dir } of validators) await this.command('forget-votes', dir)
  }
}
