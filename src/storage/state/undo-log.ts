/**
 * Lets `replay` step back from the snapshot to the state of a recent ledger, whatever the size of the state or the
 * distance to a checkpoint. Before each write to the snapshot's files, the node saves the operations that undo it.
 *
 * - A record is written before the files change, and its operations are idempotent. So a copy of the files may be made
 *   while the node writes: the records that exist afterwards, applied newest first, lead from any mix to the older state.
 * - Nothing here is synced or verified, and a crash may leave a gap. The reader must check the root that it gets.
 * - The log is a convenience. What it cannot save empties it, and never fails a commit.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import { readAtSync } from '../../base/util/file-io.ts'
import { listIfThere, withFd } from '../../base/util/files.ts'
import { Pacer } from '../../base/util/pacer.ts'
import { orElse } from '../../base/util/thrown.ts'
import { checkpointAt } from './checkpoint-files.ts'
import { OPEN_READ } from './disk/files.ts'
import { BLOCK_BYTES } from './disk/limits.ts'
import { weightOf } from './snapshot/overlay.ts'
import type { SnapshotWrite } from './snapshot/snapshot.ts'
import { TreeWriter } from './snapshot/writer.ts'
import { type Operation, planChanges } from './tree/changes.ts'

/** As many as there are ledgers between two checkpoints. */
const RECORDS_MAX = 1000
/** A record is built in memory, while a commit may wait. */
const RECORD_BYTES_MAX = 16 * 1024 * 1024
/** Even a small file takes this much of the disk. */
const FILE_BYTES_MIN = 4096

/** It leads back to the state of ledger `seq`, or to a later one if an earlier record has the same `seq`. */
interface UndoRecord {
  number: number
  seq: number
  bytes: number
}

/** Release 0.13 takes this for a pruned checkpoint. So it removes the log after a rollback, with the deleted data in it. */
const undoDir = (dir: string): string => checkpointAt(dir, 0, 0).path
const pathOf = (dir: string, { number, seq, bytes }: UndoRecord): string =>
  join(undoDir(dir), `${number}-${seq}-${bytes}`)

/** Lists the records of a node directory, oldest first. */
export async function listUndoRecords(dir: string): Promise<UndoRecord[]> {
  return (await listIfThere(undoDir(dir)))
    .flatMap((name) => {
      const match = /^(\d{1,15})-(\d{1,15})-(\d{1,15})$/.exec(name)
      return match === null ? [] : [{ number: Number(match[1]), seq: Number(match[2]), bytes: Number(match[3]) }]
    })
    .sort((a, b) => a.number - b.number)
}

/** Turns a finished copy of the snapshot of the node in `dir` into the state on which ledger `seq` ran. */
export async function stepBack(dir: string, seq: number, copy: { dir: string; scratchDir: string }): Promise<void> {
  const writer = new TreeWriter({ ...copy, repeat: true })
  try {
    for (const record of (await listUndoRecords(dir)).filter((each) => each.seq >= seq).reverse()) {
      // The node may be writing the newest record, and has then changed no file yet.
      const operations = orElse((): Operation[] => deserialize(fs.readFileSync(pathOf(dir, record))), [])
      for (const operation of operations) await writer.apply(operation)
    }
  } finally {
    writer.close()
  }
}

/** The node's side. It keeps the newest records within a budget of disk space. */
export class UndoLog {
  readonly #dir: string
  readonly #budget: number
  readonly #records: Promise<UndoRecord[]>

  constructor(dir: string, budget: number) {
    this.#dir = dir
    this.#budget = budget
    this.#records = listUndoRecords(dir).catch(() => [])
  }

  /** @param seq the last ledger that ran on the state which the files hold, if that is known */
  async add(write: SnapshotWrite, seq: number | undefined): Promise<void> {
    const records = await this.#records
    const last = records.at(-1)
    const reached = seq ?? last?.seq
    if (reached === undefined) return
    // A recovery has abandoned the later ledgers.
    if (last !== undefined && reached < last.seq) await this.removeBefore(Number.POSITIVE_INFINITY)
    const content = serialize(await invert(write, Math.min(this.#budget, RECORD_BYTES_MAX)))
    const record = { number: (last?.number ?? 0) + 1, seq: reached, bytes: Math.max(content.length, FILE_BYTES_MIN) }
    records.push(record)
    fs.mkdirSync(undoDir(this.#dir), { recursive: true })
    fs.writeFileSync(pathOf(this.#dir, record), content, { mode: 0o600 })
    let bytes = records.reduce((sum, each) => sum + each.bytes, 0)
    while (records.length > RECORDS_MAX || bytes > this.#budget) bytes -= this.#removeOldest(records)
  }

  async removeBefore(seq: number): Promise<void> {
    const records = await this.#records
    while (records[0] !== undefined && records[0].seq < seq) this.#removeOldest(records)
  }

  /** Returns the bytes that are freed. */
  #removeOldest(records: UndoRecord[]): number {
    const oldest = records[0] as UndoRecord
    fs.rmSync(pathOf(this.#dir, oldest), { force: true })
    records.shift()
    return oldest.bytes
  }
}

/** What a write destroys of one file. */
interface Overwritten {
  /** Nothing from this position on survives. */
  keptBytes: number
  ranges: { start: number; end: number }[]
}

async function findOverwritten(operations: ReturnType<SnapshotWrite['operations']>): Promise<Map<string, Overwritten>> {
  const files = new Map<string, Overwritten>()
  let file: Overwritten | undefined
  for await (const operation of operations) {
    if (operation.kind === 'file') {
      file = files.getOrInsert(operation.path, { keptBytes: operation.size, ranges: [] })
      file.keptBytes = operation.base === 'patch' ? Math.min(file.keptBytes, operation.size) : 0
    } else if (operation.kind === 'block') {
      const start = operation.index * BLOCK_BYTES + (operation.offset ?? 0)
      file?.ranges.push({ start, end: start + operation.data.length })
    }
  }
  return files
}

/** Returns the operations that undo a write. They hold only the bytes that it destroys. Throws beyond `maxBytes`. */
async function invert({ dir, from, to, operations }: SnapshotWrite, maxBytes: number): Promise<Operation[]> {
  const overwritten = await findOverwritten(operations())
  const undoing: Operation[] = []
  const pacer = new Pacer()
  let bytes = 0
  const count = (more: number): void => {
    bytes += more
    if (bytes > maxBytes) throw new Error('a commit has overwritten too much')
  }
  for (const change of await planChanges(to, from)) {
    if (pacer.due()) await pacer.pause()
    const isFile = change.kind === 'file'
    const head: Operation = isFile
      ? { kind: 'file', path: change.path, executable: change.node.executable, size: change.node.size, base: 'patch' }
      : change
    count(weightOf(head))
    undoing.push(head)
    if (!isFile) continue
    const { size } = change.node
    const { keptBytes = 0, ranges = [] } = overwritten.get(change.path) ?? {}
    withFd(fs.openSync(`${dir}/${change.path}`, OPEN_READ), (fd) => {
      for (const { start, end } of [...ranges, { start: keptBytes, end: size }]) {
        const length = Math.min(end, size) - start
        if (length <= 0) continue
        count(length)
        const data = new Uint8Array(length)
        readAtSync(fd, data, start)
        undoing.push({ kind: 'block', index: 0, offset: start, data })
      }
    })
  }
  return undoing
}
