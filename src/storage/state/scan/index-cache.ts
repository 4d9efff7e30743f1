/**
 * The index is the scan cache on disk: each file's hashes and stat data, like git's index. It spares a restart from
 * hashing the whole state. This file decides when to save it, and index-file.ts encodes it.
 */

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import type { Logger } from 'pino'
import { Mutex } from '../../../base/util/mutex.ts'
import { loadIndex, NO_INDEX, type ScanIndex, saveIndex } from './index-file.ts'
import type { ScanStats } from './scanner.ts'
import { visitWritten } from './tracked.ts'

/** The index is saved once a restart would have to rehash this much. */
const UNSAVED_BYTES_MAX = 64 * 1024 * 1024
const UNSAVED_FILES_MAX = 5000
/** Saving writes the whole index, so the limits grow with it. The cost per changed file then stays constant. */
const UNSAVED_BYTES_PER_INDEX_BYTE = 20
const UNSAVED_FILES_PER_ENTRY = 1 / 4
const AWAITED_ENTRIES_MAX = 10_000

interface Amount {
  files: number
  bytes: number
}

/** A missing or outdated index is harmless: the next start only reads more files. */
export class IndexCache {
  readonly #file: string
  readonly #log: Logger
  /** An index from before a reboot is ignored. After a power cut, a file may lack data that its timestamps promise. */
  readonly #bootId = readBootId()
  #saved = NO_INDEX
  #savedBytes = 0
  readonly #saving = new Mutex()
  /** What scans have hashed since the index was last compared with the saved one. */
  #hashed: Amount = { files: 0, bytes: 0 }

  constructor(metaDir: string, log: Logger) {
    this.#file = path.join(metaDir, 'index')
    this.#log = log
  }

  async load(): Promise<ScanIndex> {
    if (this.#bootId !== undefined) this.#saved = await loadIndex(this.#file, this.#bootId)
    return this.#saved
  }

  async saveIfStale(index: ScanIndex, scan: ScanStats): Promise<void> {
    // The next write to a database outdates its saved hashes, so saving them again and again would spare a restart nothing.
    this.#hashed.files += scan.hashedFiles - scan.patchedFiles
    this.#hashed.bytes += scan.hashedBytes - scan.patchedBytes
    const isTooMuch = ({ files, bytes }: Amount) =>
      files > Math.max(UNSAVED_FILES_MAX, scan.entries * UNSAVED_FILES_PER_ENTRY) ||
      bytes > Math.max(UNSAVED_BYTES_MAX, this.#savedBytes * UNSAVED_BYTES_PER_INDEX_BYTE)
    if (!isTooMuch(this.#hashed)) return
    this.#hashed = { files: 0, bytes: 0 }
    // Most contracts change the same few files again and again, and a restart would read each of them only once.
    if (isTooMuch(await this.#measureUnsaved(index))) await this.saveSoon(index)
  }

  /** Does not wait for a large index, which would hold up a ledger. Its trees are immutable, so scans may go on. */
  async saveSoon(index: ScanIndex): Promise<void> {
    const saving = this.save(index)
    if ((index.state?.entries ?? 0) <= AWAITED_ENTRIES_MAX) await saving
  }

  save(index: ScanIndex): Promise<void> {
    return this.#saving.run(() => this.#write(index))
  }

  async #write(index: ScanIndex): Promise<void> {
    if (this.#bootId === undefined) return
    try {
      this.#savedBytes = await saveIndex(this.#file, index, this.#bootId)
      this.#saved = index
    } catch (error) {
      this.#log.warn({ err: error }, 'the state index could not be saved: the next start reads more files')
    }
  }

  async #measureUnsaved(index: ScanIndex): Promise<Amount> {
    const unsaved = { files: 0, bytes: 0 }
    for (const side of ['state', 'snapshot'] as const) {
      const now = index[side]
      if (now === undefined) continue
      await visitWritten(this.#saved[side], now, '', (_, { node }) => {
        if (node.kind !== 'file') return
        unsaved.files++
        unsaved.bytes += node.size
      })
    }
    return unsaved
  }
}

function readBootId(): string | undefined {
  try {
    return fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim() || undefined
  } catch {
    return process.platform === 'darwin' ? askBootSession() : undefined
  }
}

function askBootSession(): string | undefined {
  const { stdout } = spawnSync('/usr/sbin/sysctl', ['-n', 'kern.bootsessionuuid'], { encoding: 'utf8' })
  return stdout?.trim() || undefined
}
