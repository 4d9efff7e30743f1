/**
 * The queries of the ledger store: ledgers by number or hash, their certificates, configs and outputs.
 *
 * A node may prune old ledgers. It holds whole ledgers from `first()` to the tip. Below that it keeps only link records
 * (header, certificate, config) of the base, which is the ledger before `first()`, and of the milestones, which are the
 * ledgers that changed the config. Pruning runs concurrently with reads, so a read that fails checks whether its ledger
 * has just been pruned before it reports damage. Ledgers that are kept before a gap (earlier.ts) count as pruned here.
 */

import { outputsRootOf, parseLedgerRecord } from '../../base/codec/index.ts'
import type {
  Certificate,
  ConsensusConfig,
  Genesis,
  Hash,
  Ledger,
  LedgerHeader,
  PublicKey,
  UserOutput
} from '../../base/model/index.ts'
import type { LedgerLink } from './check.ts'
import { LedgerStoreError, orNull } from './errors.ts'
import { KEYS } from './keys.ts'
import type { LedgerDb } from './leveldb/db.ts'
import type { LedgerEntry } from './link-record.ts'
import type { LedgerTable } from './records.ts'
import { RUN } from './runs.ts'
import { type Outcome, Run, type RunParts, type ScannedLedger } from './scan.ts'
import type { Chain } from './start.ts'

export interface StoredLedger {
  ledger: Ledger
  /** null for the genesis ledger, which needs none. */
  certificate: Certificate | null
}

/** The default limit of `records`. */
const RECORDS_BYTES = 8 * 1024 * 1024
/** Each read waits for a turn of the event loop, which is long on a busy node. This many ledgers share their turns. */
const PREFETCHED = 8
/** Up to this many ledgers are read one by one. The scrub thereby tests the same lookups that a node relies on. */
export const FEW_TO_SCAN = 32

/** The reading half of the store. Missing data reads as null, and inconsistent data throws LedgerStoreError 'damaged'. */
export abstract class LedgerReader {
  /** The hashes of the recoveries that the operator has named. */
  readonly recoveries: ReadonlySet<Hash>
  protected readonly db: LedgerDb
  protected readonly table: LedgerTable
  /** null before there is a genesis. */
  protected chain: Chain | null = null

  protected constructor(db: LedgerDb, table: LedgerTable, recoveries: ReadonlySet<Hash>) {
    this.recoveries = recoveries
    this.db = db
    this.table = table
  }

  get path(): string {
    return this.db.path
  }

  /** Roughly what the whole store takes on the disk. */
  get diskBytes(): number {
    return this.db.tableBytes
  }

  getGenesis(): Genesis | null {
    return this.chain?.genesis ?? null
  }

  /** Ledgers that were dropped at this start because their files were damaged, or null. */
  repaired(): Chain['repaired'] {
    return this.chain?.repaired ?? null
  }

  /** The newest ledger. @throws LedgerStoreError 'missing' before `putGenesis` */
  tip(): { seq: number; hash: Hash } {
    const { header, hash } = this.started().tip
    return { seq: header.seq, hash }
  }

  /** Header and hash of the newest ledger, without a read. */
  tipLink(): LedgerLink {
    const { header, hash } = this.started().tip
    return { header, hash }
  }

  /** The number of the oldest complete ledger after the genesis, or tip + 1 if there is none. */
  first(): number {
    return this.started().first
  }

  /** The oldest kept ledger whose time is `timeMs` or later, or tip + 1. Damage can only make the result lower. */
  async firstSince(timeMs: number): Promise<number> {
    let low = this.first()
    let high = this.tip().seq + 1
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      const header = await orNull(this.header(middle))
      if (header !== null && header.timeMs < timeMs) low = middle + 1
      else high = middle
    }
    return low
  }

  async get(seq: number): Promise<StoredLedger | null> {
    const { genesisLedger: zero, first } = this.started()
    if (seq === 0) return { ledger: zero, certificate: null }
    const entry = await this.#entry(seq)
    if (entry === null || seq < first) return null
    const read = async () => ({
      ledger: await this.table.body(entry),
      certificate: entry.certificate(await this.#unlOf(seq))
    })
    return await this.#unlessPruned(seq, read())
  }

  /** Like `get` without the certificate, whose signers would need a read of the ledger before. */
  async ledger(seq: number, run?: Run): Promise<Ledger | null> {
    if (seq === 0) return this.started().genesisLedger
    const scanned = seq < this.first() ? undefined : run?.record(seq)
    if (scanned !== undefined) return scanned.ledger
    const entry = await this.#entry(seq)
    return entry === null || seq < this.first() ? null : await this.#unlessPruned(seq, this.table.body(entry))
  }

  async getByHash(hash: Hash): Promise<StoredLedger | null> {
    const seq = await this.seqOf(hash)
    return seq === null ? null : await this.get(seq)
  }

  /** Returns a few of the ledgers' hashes that begin with these digits. */
  hashesLike(prefix: string): Promise<Hash[]> {
    return this.db.namesLike(KEYS.hash(prefix), 4)
  }

  /** Returns the number of the ledger with this hash. */
  async seqOf(hash: Hash): Promise<number | null> {
    const seq = await this.table.seqOf(hash)
    if (seq === null || seq === 0) return seq
    const entry = await this.#entry(seq)
    if (entry !== null && entry.hash !== hash)
      throw this.table.damaged(`ledger ${seq}`, 'the hash index contradicts it')
    return entry === null ? null : seq
  }

  /** The named recoveries that this chain has, each as `SEQ:HASH`. */
  async numberRecoveries(): Promise<string[]> {
    const numbered: string[] = []
    for (const hash of this.recoveries) {
      const seq = await this.table.seqOf(hash)
      if (seq !== null) numbered.push(`${seq}:${hash}`)
    }
    return numbered
  }

  /** Returns the named recovery that the index has at `seq`. This works even if its record is damaged. */
  async findRecovery(seq: number): Promise<Hash | null> {
    for (const hash of this.recoveries) if ((await orNull(this.table.seqOf(hash))) === seq) return hash
    return null
  }

  /** Headers are also kept for the genesis, the milestones and the base, which is the ledger before `first()`. */
  async header(seq: number): Promise<LedgerHeader | null> {
    return (await this.link(seq))?.header ?? null
  }

  /** Header and hash of a ledger, also of the genesis, of milestones and of the base. */
  async link(seq: number): Promise<LedgerLink | null> {
    if (seq === 0) return this.started().genesisLedger
    const entry = await this.#entry(seq)
    return entry === null ? null : { header: entry.header, hash: entry.hash }
  }

  /** Certificate of a ledger, also of milestones and of the base; null for the genesis. */
  async certificate(seq: number): Promise<Certificate | null> {
    const entry = seq === 0 ? null : await this.#entry(seq)
    return entry === null ? null : entry.certificate(await this.#unlOf(seq))
  }

  /**
   * Yields the exact bytes of the records in a range, in order. It stops at the first missing record, or before
   * `maxBytes` would be exceeded. The first record may have any size.
   */
  async *records(
    from: number,
    toInclusive: number,
    { maxBytes = RECORDS_BYTES }: { maxBytes?: number } = {}
  ): AsyncGenerator<Uint8Array> {
    let sent = 0
    const reads: (() => Promise<Uint8Array | null>)[] = []
    for (let seq = Math.max(from, 1); ; seq++) {
      const last = Math.min(toInclusive, this.tip().seq, seq + PREFETCHED - 1)
      while (seq + reads.length <= last) reads.push(this.table.prefetch(seq + reads.length))
      const read = reads.shift()
      if (read === undefined) return
      const bytes = await this.#unlessPruned(seq, read())
      if (seq < this.first()) return
      if (bytes === null || (sent > 0 && sent + bytes.length > maxBytes)) return
      sent += bytes.length
      yield bytes
    }
  }

  /** Yields a range of any length in runs, checked against damage. Like `records`, it stops at a missing ledger. */
  async *scan(from: number, toInclusive: number, { withOutputs = false } = {}): AsyncGenerator<ScannedLedger[]> {
    const to = Math.min(toInclusive, this.tip().seq)
    for (let seq = Math.max(from, 1); seq <= to;) {
      const run = to - seq < FEW_TO_SCAN ? [] : await this.#scanRun(seq, to, withOutputs)
      if (seq < this.first()) return
      if (run.length > 0) {
        seq += run.length
        yield run
        continue
      }
      const last = Math.min(to, seq + FEW_TO_SCAN - 1)
      for await (const bytes of this.records(seq, last, { maxBytes: Number.POSITIVE_INFINITY })) {
        seq++
        yield [{ ...parseLedgerRecord(bytes), encode: () => bytes, outputsBefore: 'unread' }]
      }
      if (seq <= last) return
    }
  }

  /** Returns the ledgers from `from` on, as far as they are sound and fit into one run. */
  async #scanRun(from: number, to: number, withOutputs: boolean): Promise<ScannedLedger[]> {
    const seqs = Array.from({ length: Math.min(RUN.ledgers, to - from + 1) }, (_, at) => from + at)
    const run = await this.readRun(seqs, { ledgers: true, outputs: withOutputs ? 'before' : undefined })
    const sound: ScannedLedger[] = []
    for (const seq of run.seqs) {
      const scanned = run.record(seq)
      if (scanned === undefined) break
      if (withOutputs) scanned.outputsBefore = run.outputsBefore(scanned.ledger.header)
      sound.push(scanned)
    }
    return sound
  }

  /** Reads ahead for `ledger` and `outcome`. If LevelDB meets damage, they read each ledger alone. */
  async readRun(seqs: number[], parts: RunParts): Promise<Run> {
    return (await orNull(Run.read(this.db, seqs, parts))) ?? new Run(this.db, seqs.slice(0, FEW_TO_SCAN))
  }

  async outcome(seq: number, run: Run): Promise<Outcome> {
    const scanned = seq >= this.first() && seq < this.tip().seq ? run.outcome(seq) : undefined
    return scanned ?? { next: await this.header(seq + 1), outputs: await this.getOutputs(seq) }
  }

  async #unlessPruned<T>(seq: number, reading: Promise<T>): Promise<T | null> {
    try {
      return await reading
    } catch (error) {
      // A ledger that was pruned during the read may lack its inputs.
      if (seq < this.first()) return null
      throw error
    }
  }

  async getConfig(hash: Hash): Promise<ConsensusConfig | null> {
    const { genesis, genesisLedger: zero } = this.started()
    return hash === zero.header.result.configHash ? genesis.config : await this.table.config(hash)
  }

  /** Returns the config in force for ledger `seq`, even if that ledger is pruned. Returns null beyond tip + 1. */
  async configAt(seq: number): Promise<ConsensusConfig | null> {
    const { genesis, first, tip } = this.started()
    if (!Number.isSafeInteger(seq) || seq > tip.header.seq + 1) return null
    if (seq <= 1) return genesis.config
    const previous = await this.header(seq - 1)
    if (previous !== null) return await this.getConfig(previous.result.configHash)
    if (seq >= first) return null
    const hash = await this.table.milestoneConfig(seq - 1)
    return hash === null ? genesis.config : await this.getConfig(hash)
  }

  /** Returns the link record of a kept ledger, the base or a milestone. Other ledgers and the genesis have none. */
  async linkRecord(seq: number): Promise<Uint8Array | null> {
    if (!Number.isSafeInteger(seq) || seq < 1 || seq > this.tip().seq) return null
    if (this.#isBeforeGap(seq + 1) && !(await this.db.has(KEYS.milestone(seq)))) return null
    return await this.table.linkRecord(seq)
  }

  /** Numbers of the ledgers that changed the config, ascending from ledger `from` on. */
  milestoneSeqs(from = 1): AsyncGenerator<number> {
    return this.db.seqs(KEYS.allMilestones, { from: Math.max(from, 1), to: this.tip().seq })
  }

  /** Returns the config hash of the last milestone up to `seq`, or null if there is no milestone. */
  async milestoneConfig(seq: number): Promise<Hash | null> {
    return await this.table.milestoneConfig(seq)
  }

  /** Link records of the ledgers that changed the config, ascending. */
  async *milestones(): AsyncGenerator<Uint8Array> {
    for await (const seq of this.milestoneSeqs()) {
      const bytes = await this.table.linkRecord(seq)
      if (bytes === null) throw this.table.damaged(`ledger ${seq}`, 'it changed the config, and is missing')
      yield bytes
    }
  }

  /** The agreed outputs of ledger `seq`. Null when they are not stored, and for the tip, on which nothing has agreed yet. */
  async getOutputs(seq: number): Promise<UserOutput[] | null> {
    const outputs = seq < this.tip().seq && !this.#isBeforeGap(seq) ? await this.table.outputs(seq) : null
    if (outputs === null) return null
    const agreed = (await this.header(seq + 1))?.result
    if (agreed?.status === 'ok' && outputsRootOf(outputs) !== agreed.outputsRoot) {
      throw this.table.damaged(`outputs of ledger ${seq}`, `they are not those that ledger ${seq + 1} agreed on`)
    }
    return outputs
  }

  /** False when the outputs of `seq` were never put, or are pruned. */
  async hasOutputs(seq: number): Promise<boolean> {
    return !this.#isBeforeGap(seq) && (await this.db.has(KEYS.outputs(seq)))
  }

  async getMeta(name: string): Promise<Uint8Array | null> {
    return await this.db.get(KEYS.meta(name))
  }

  async #entry(seq: number): Promise<LedgerEntry | null> {
    if (!Number.isSafeInteger(seq) || seq < 1 || seq > this.started().tip.header.seq) return null
    if (this.#isBeforeGap(seq + 1) && !(await this.db.has(KEYS.milestone(seq)))) return null
    return await this.table.entry(seq)
  }

  #isBeforeGap(seq: number): boolean {
    const { earlier, first } = this.started()
    return earlier.length > 0 && seq < first
  }

  async #unlOf(seq: number): Promise<PublicKey[]> {
    const config = await this.configAt(seq)
    if (config === null) throw this.table.damaged(`ledger ${seq}`, 'the config in force for it is missing')
    return config.unl
  }

  async configOf(hash: Hash): Promise<ConsensusConfig> {
    const config = await this.getConfig(hash)
    if (config === null) throw this.table.damaged(`config ${hash}`, 'it is missing')
    return config
  }

  protected started(): Chain {
    if (this.chain === null) throw new LedgerStoreError('missing', `The ledger store ${this.db.path} has no genesis.`)
    return this.chain
  }
}
