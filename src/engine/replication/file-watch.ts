/**
 * Has a running node's files checked for deletion and truncation, each second and when the node stops, and keeps the
 * findings for `status`. Each part rescues its own files. The ledger store and the journals also check after their
 * writes, so no vote or answer depends on this timer.
 *
 * Nothing in cfg/ is written back, because it holds secrets. operator/diagnosis/saved-keys.ts reports their loss.
 */

import { join } from 'node:path'
import type { Logger } from 'pino'
import type { LevelFileGuard } from '../../base/leveldb/file-guard.ts'
import { RememberedFile } from '../../base/system/remembered-file.ts'
import type { FileLoss } from '../../base/system/watched-file.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { contractPaths, type NodeConfig } from '../../config/index.ts'
import { genesisFileOf } from '../../storage/ledger/index.ts'
import { DirectoryWatch } from '../lifecycle/directory-watch.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import type { Disk } from './disk.ts'

const POLL_MS = 1000
const LOSSES_KEPT = 16

interface FileOwner {
  /** Saves what was lost, and returns the losses since the last call. */
  rescue(): Promise<FileLoss[]>
}

interface Parts {
  config: NodeConfig
  disk: Pick<Disk, 'ledgers' | 'state' | 'journalFile'>
  delivered: FileOwner
  network: { files: LevelFileGuard }
  lifecycle: Lifecycle
  log: Logger
}

export class FileWatch {
  /** The newest losses, oldest first. */
  rescued: (FileLoss & { atMs: number })[] = []
  /** Why the last check or rescue has failed, by path. */
  readonly failures = new Map<string, string>()
  lostTables: string[] = []
  readonly #parts: Parts
  readonly #hist: DirectoryWatch
  readonly #owners: Map<string, FileOwner>

  constructor(parts: Parts) {
    const { config, disk, network, lifecycle } = parts
    const paths = contractPaths(config.dir)
    const genesis = genesisFileOf(paths.ledgers)
    this.#parts = parts
    this.#hist = new DirectoryWatch(paths.hist)
    this.#owners = new Map<string, FileOwner>([
      [genesis, new RememberedFile(genesis)],
      [paths.ledgers, disk.ledgers.files],
      [paths.journal, disk.journalFile],
      [paths.delivered, parts.delivered],
      [paths.peers, network.files],
      [join(paths.snapshot, 'journal'), disk.state]
    ])
    let polling: Promise<void> | null = null
    const timer = setInterval(() => {
      polling ??= this.#poll().finally(() => {
        polling = null
      })
    }, POLL_MS).unref()
    lifecycle.onStop('check of the files', async () => {
      clearInterval(timer)
      await polling
      await this.#poll()
      if (this.#hist.problem === null) await Promise.all([disk.ledgers.files.emptyLog(), network.files.emptyLog()])
    })
  }

  #noteLostTables(tables: string[]): void {
    if (tables.length > 0 && this.lostTables.length === 0)
      this.#parts.log.error(`${tables[0]} was deleted and held ledgers: run \`hp-p2p status\` before you stop the node`)
    this.lostTables = tables
  }

  async #poll(): Promise<void> {
    const { disk, lifecycle, log } = this.#parts
    for (const [path, owner] of this.#owners) {
      // A directory that was moved or removed must not come back.
      if (lifecycle.directory.problem !== null) return
      try {
        // Neither must one that was wiped: its key would start again without its votes.
        this.#hist.check()
        for (const loss of await owner.rescue()) {
          log.warn(`${loss.path} was ${loss.kind} while the node ran, and the node has saved its data`)
          this.rescued = [...this.rescued, { ...loss, atMs: Date.now() }].slice(-LOSSES_KEPT)
        }
        if (owner === disk.ledgers.files) this.#noteLostTables(await disk.ledgers.files.findLostTables())
        this.failures.delete(path)
      } catch (error) {
        if (!this.failures.has(path)) log.error(`${path} cannot be checked or written again: ${messageOf(error)}`)
        this.failures.set(path, messageOf(error))
      }
    }
  }
}
