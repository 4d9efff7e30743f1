/**
 * A stack of runs on disk, for a history that may not fit in memory. Its file has no name, so a crash frees the space,
 * and it shrinks with each pop, so the disk need not hold the history twice.
 */

import { type FileHandle, open, rm } from 'node:fs/promises'
import { HistoryRun } from '../../base/codec/pb/sync.ts'
import { readRange, withOpen } from '../../base/util/files.ts'
import type { KeptRange } from '../../storage/ledger/index.ts'
import type { NumberedRun } from './ledger-runs.ts'

export class RunStack {
  private readonly file: FileHandle
  readonly #entries: (KeptRange & { bytes: number })[] = []

  private constructor(file: FileHandle) {
    this.file = file
  }

  /** The stack exists until `use` has ended. */
  static async during(path: string, use: (stack: RunStack) => Promise<void>): Promise<void> {
    await withOpen(open(path, 'a+', 0o600), async (file) => {
      await rm(path)
      await use(new RunStack(file))
    })
  }

  get length(): number {
    return this.#entries.length
  }

  /** @param requireRoom throws if the disk cannot take that many bytes */
  async push(run: NumberedRun, requireRoom: (bytes: number) => void): Promise<void> {
    const encoded = HistoryRun.encode(run)
    requireRoom(encoded.length)
    await this.file.appendFile(encoded)
    this.#entries.push({ first: run.first, last: run.last, bytes: encoded.length })
  }

  /** Pops one run after another, each with its encoded size. */
  async *drain(): AsyncGenerator<NumberedRun & { bytes: number }> {
    let { size } = await this.file.stat()
    for (let entry = this.#entries.pop(); entry !== undefined; entry = this.#entries.pop()) {
      size -= entry.bytes
      const run = HistoryRun.decode(await readRange(this.file, size, entry.bytes))
      await this.file.truncate(size)
      yield { ...run, ...entry }
    }
  }
}
