/**
 * An index of the ledgers that ran inputs or have outputs. Most ledgers of a long history are idle, and a search for
 * requests, events or missing outputs would otherwise read each header to learn that.
 *
 * The index is a cache of the headers, with one byte for each ledger. It fills as ledgers are appended or searched, and
 * a complete block is stored under /activity. Older releases ignore those keys, so any block may be absent or stale.
 *
 * Invariant: a ledger counts as idle only if its header has said so. A block's checksum covers the hash of its last
 * ledger, so a block that is damaged or belongs to a replaced chain is built again. The keys under /inputs and /outputs
 * cannot serve as the index, because a value that is lost or was never fetched would look like an idle ledger.
 */

import { EMPTY_OUTPUTS_ROOT, hasWork } from '../../base/codec/index.ts'
import { CHECKSUM_BYTES, checksumOf } from '../../base/crypto/index.ts'
import type { Hash, LedgerHeader } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import type { LedgerLink } from './check.ts'
import { orNull } from './errors.ts'
import { KEYS } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'
import type { KeptRange } from './ranges.ts'
import type { LedgerTable } from './records.ts'
import { RUN } from './runs.ts'
import { Run } from './scan.ts'

export const BLOCK_LEDGERS = 1024
const BLOCKS_CACHED = 2048
/** One call reads at most this many headers or blocks, so that its caller can pause or give up. */
const READS_MAX = 4

/** The flags of a header. Zero means that it has not been read. */
const KNOWN = 1
const RUNS_INPUTS = 2
const AGREES_ON_OUTPUTS = 4

interface Block {
  flags: Uint8Array
  /** The store has been asked for this block. */
  isLoaded: boolean
}

/** A run of ledgers of which none has its agreed outputs stored. `count` of them have outputs, including both ends. */
export interface Hole extends KeptRange {
  count: number
}

export const blockOf = (seq: number): number => Math.floor(seq / BLOCK_LEDGERS)
export const blockEndOf = (seq: number): number => (blockOf(seq) + 1) * BLOCK_LEDGERS - 1

/** The root of the previous ledger's agreed outputs, or null if it has none. */
export function outputsAgreedBy({ result }: LedgerHeader): Hash | null {
  return result.status === 'ok' && result.outputsRoot !== EMPTY_OUTPUTS_ROOT ? result.outputsRoot : null
}

export class ActivityIndex {
  readonly #blocks = new BoundedMap<number, Block>(BLOCKS_CACHED)
  readonly #db: LedgerDb
  readonly #table: LedgerTable
  readonly #save: (op: WriteOp) => Promise<void>

  constructor(db: LedgerDb, table: LedgerTable, save: (op: WriteOp) => Promise<void>) {
    this.#db = db
    this.#table = table
    this.#save = save
  }

  /** The store adds these operations to the batch that appends a ledger. */
  appendOps({ header, hash }: LedgerLink): WriteOp[] {
    const { seq } = header
    const { flags } = this.#blockAt(seq)
    flags[seq % BLOCK_LEDGERS] = flagsOf(header)
    return seq === blockEndOf(seq) && !flags.includes(0) ? [putOp(seq, flags, hash)] : []
  }

  /** Like `appendOps`, for older ledgers, which complete a block at its start. */
  async prependOps(run: readonly LedgerLink[]): Promise<WriteOp[]> {
    const ops = run.flatMap((link) => this.appendOps(link))
    const last = run.at(-1)?.header.seq ?? 0
    const { flags } = this.#blockAt(last)
    const end = flags.includes(0) ? null : await orNull(this.#table.entry(blockEndOf(last)))
    return end === null ? ops : [...ops, putOp(end.header.seq, flags, end.hash)]
  }

  /**
   * Walks from `from` towards `to`, up or down, and lists a run of the ledgers that ran inputs. The list ends with the
   * ledger at which the walk has stopped, which is `to` at the latest and may be idle too.
   */
  withInputs(from: number, to: number): Promise<number[]> {
    return this.#select(RUNS_INPUTS, from, to, RUN.ledgers)
  }

  /** Like `withInputs`, for the ledgers that have agreed outputs. */
  async withOutputs(from: number, to: number, count = RUN.ledgers): Promise<number[]> {
    return (await this.#select(AGREES_ON_OUTPUTS, from + 1, to + 1, count)).map((seq) => seq - 1)
  }

  async skipWithoutOutputs(from: number, to: number): Promise<number> {
    return (await this.withOutputs(from, to, 1))[0] as number
  }

  /**
   * Finds the missing outputs of kept ledgers below the tip. The range should be about a block long. A ledger whose
   * result cannot be read counts as one with outputs.
   *
   * @param damaged the outputs of these ledgers count as missing, although they are stored
   */
  async findHoles({ first, last }: KeptRange, damaged?: ReadonlySet<number>): Promise<Hole[]> {
    const holes: Hole[] = []
    let stored: Set<number> | null | undefined
    let open: Hole | undefined
    for (let seq = first; seq <= last; seq++) {
      if (rulesOut(this.#cached(seq + 1) || (await this.#read(seq + 1)), AGREES_ON_OUTPUTS)) continue
      if (stored === undefined) stored = await orNull(this.#listOutputs(seq, last))
      // Damage ends a listing, but spares the single keys around it.
      const isStored = stored?.has(seq) ?? (await orNull(this.#db.has(KEYS.outputs(seq))))
      if (isStored && !damaged?.has(seq)) open = undefined
      else if (open === undefined) {
        open = { first: seq, last: seq, count: 1 }
        holes.push(open)
      } else {
        open.last = seq
        open.count++
      }
    }
    return holes
  }

  async #listOutputs(from: number, to: number): Promise<Set<number>> {
    const seqs = new Set<number>()
    for await (const seq of this.#db.seqs(KEYS.allOutputs, { from, to })) seqs.add(seq)
    return seqs
  }

  async #select(flag: number, from: number, to: number, count: number): Promise<number[]> {
    const seqs: number[] = []
    for (let seq = from, reads = 0; ; seq += Math.sign(to - from)) {
      const flags = this.#cached(seq)
      if (seq === to || (flags === 0 && reads++ === READS_MAX)) return [...seqs, seq]
      if (!rulesOut(flags || (await this.#read(seq)), flag) && seqs.push(seq) === count) return seqs
    }
  }

  #cached(seq: number): number {
    return this.#blocks.get(blockOf(seq))?.flags[seq % BLOCK_LEDGERS] ?? 0
  }

  /** Returns zero for a header that is pruned or damaged. */
  async #read(seq: number): Promise<number> {
    const block = this.#blockAt(seq)
    const { flags } = block
    const at = seq % BLOCK_LEDGERS
    const last = blockEndOf(seq)
    if (!block.isLoaded) {
      const isStored = await this.#load(last, flags)
      if (!isStored) await this.#build(last, flags)
      block.isLoaded = true
      if (isStored) return flags[at] as number
    }
    const entry = flags[at] === 0 ? await orNull(this.#table.entry(seq)) : null
    if (entry !== null) flags[at] = flagsOf(entry.header)
    const end = flags.includes(0) ? null : await orNull(this.#table.entry(last))
    if (end !== null) await this.#save(putOp(last, flags, end.hash))
    return flags[at] as number
  }

  async #load(last: number, flags: Uint8Array): Promise<boolean> {
    const value = await orNull(this.#db.get(KEYS.activity(last)))
    const end = value && (await orNull(this.#table.entry(last)))
    if (value?.length !== CHECKSUM_BYTES + BLOCK_LEDGERS || end === null) return false
    const stored = value.subarray(CHECKSUM_BYTES)
    if (!encodeBlock(stored, end.hash).equals(value)) return false
    flags.set(stored)
    return true
  }

  /** Only fills in unknown flags, because an append may set some meanwhile. */
  async #build(last: number, flags: Uint8Array): Promise<void> {
    const unknown = [...flags.keys()].filter((at) => flags[at] === 0).map((at) => last + 1 - BLOCK_LEDGERS + at)
    while (unknown.length > 0) {
      const links = await orNull(new Run(this.#db).readHeaders(unknown.splice(0, RUN.ledgers)))
      for (const { header } of links ?? []) flags[header.seq % BLOCK_LEDGERS] ||= flagsOf(header)
    }
  }

  #blockAt(seq: number): Block {
    return this.#blocks.touch(blockOf(seq), () => {
      const flags = new Uint8Array(BLOCK_LEDGERS)
      // No search for outputs reads the first two headers, so they would keep their block incomplete.
      if (blockOf(seq) === 0) flags.set([KNOWN, KNOWN | RUNS_INPUTS])
      return { flags, isLoaded: false }
    })
  }
}

function flagsOf(header: LedgerHeader): number {
  return KNOWN | (hasWork(header) ? RUNS_INPUTS : 0) | (outputsAgreedBy(header) === null ? 0 : AGREES_ON_OUTPUTS)
}

function rulesOut(flags: number, flag: number): boolean {
  return (flags & (KNOWN | flag)) === KNOWN
}

function encodeBlock(flags: Uint8Array, lastHash: Hash): Buffer {
  return Buffer.concat([checksumOf(Buffer.concat([Buffer.from(lastHash, 'hex'), flags])), flags])
}

function putOp(last: number, flags: Uint8Array, lastHash: Hash): WriteOp {
  return { type: 'put', key: KEYS.activity(last), value: encodeBlock(flags, lastHash) }
}

/** Sums up ascending holes as one. Returns null if there are none. */
export function spanOf(holes: readonly Hole[]): Hole | null {
  const [oldest, newest] = [holes[0], holes.at(-1)]
  if (oldest === undefined || newest === undefined) return null
  return { first: oldest.first, last: newest.last, count: holes.reduce((sum, { count }) => sum + count, 0) }
}
