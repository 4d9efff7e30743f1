import assert from 'node:assert/strict'
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises'
import type { Logger } from 'pino'
import {
  encodeConsensusConfig,
  encodeGenesis,
  encodeOutputList,
  findWeakValidator,
  genesisLedger,
  LIMITS,
  networkIdOf
} from '../../base/codec/index.ts'
import type { History } from '../../base/model/history.ts'
import type { Certificate, ConsensusConfig, Genesis, Hash, Ledger, UserOutput } from '../../base/model/index.ts'
import { Changes } from '../../base/util/collections/index.ts'
import { durationMs, isDuration } from '../../base/util/duration.ts'
import { Mutex } from '../../base/util/mutex.ts'
import { STORAGE_FORMAT } from '../../base/util/storage-format.ts'
import { ActivityIndex } from './activity.ts'
import { isInDoubt } from './ambiguous-history.ts'
import { DedupRecords } from './dedup-records.ts'
import { EarlierLedgers, type KeptLedgers } from './earlier.ts'
import { LedgerStoreError } from './errors.ts'
import { Executions } from './executions.ts'
import { checkFormatFile, FORMAT_MARK, readFormatMark, writeFormatMarks } from './format-mark.ts'
import { readGenesisFile, writeGenesisFile } from './genesis-file.ts'
import { encodeSeq, KEYS } from './keys.ts'
import { type LEVEL_FILES, LedgerDb, type WriteOp, type WriteOptions } from './leveldb/db.ts'
import { decodeLinkRecord } from './link-record.ts'
import { OlderLedgers } from './older.ts'
import type { Pending } from './older-record.ts'
import { olderUsersOps, type ProvenRun } from './prepend.ts'
import { type KeptRange, rangeOp } from './ranges.ts'
import { LedgerReader } from './reader.ts'
import { Reclaimer } from './reclaimer.ts'
import { LedgerTable } from './records.ts'
import { NamedRecoveries } from './recovery.ts'
import { setAsideValues } from './set-aside-values.ts'
import { loadChain } from './start.ts'
import { checkStart, type Start, writeStart } from './start-from.ts'
import {
  appendAllOps,
  type ClosedLedger,
  dropUsersOps,
  endRangeOps,
  outputsOps,
  pruneOps,
  replaceOps,
  usersBefore
} from './writing.ts'

export interface LedgerStoreOptions {
  log: Logger
  /** The ledgers to keep, which are never fewer than `KEPT_FOR_OTHERS`. Default 'full'. */
  history?: History
  /** The recoveries that a start or a verification accepts. Default: none. */
  recoveries?: readonly Hash[] | undefined
  /** Why that list may be incomplete. It is thrown where the store would otherwise call a recovery unaccepted. */
  recoveriesError?: Error | undefined
  /**
   * Reads on the main thread. Waking the thread pool costs far more than a cached read, so a walk over the whole chain
   * takes a fraction of the time. A running node must not do this, because a slow disk would hold up its votes.
   */
  blockingReads?: boolean
  levelFiles?: typeof LEVEL_FILES
}

/** The store always keeps this many ledgers, because a validator needs them to vote. */
export const KEPT_MIN = LIMITS.forwardLedgers
/** A joining node fetches `KEPT_MIN` ledgers, which must not be pruned while it does. */
export const KEPT_FOR_OTHERS = 3 * KEPT_MIN
/** A node that leaves its history to the backfill starts with this many ledgers. */
export const RECENT_LEDGERS = 4 * KEPT_MIN
const PIN_POLL_MS = 20
/** Ledgers that one batch of pruning drops. */
const PRUNE_BATCH = 32
/** Pruning starts once the store holds this many ledgers beyond `history`. */
const PRUNE_SLACK = 32
/** Name and size of a meta value. */
const META_NAME = /^[a-z0-9][a-z0-9.-]{0,63}$/
const META_BYTES = 64 * 1024

/**
 * Keeps a node's closed ledgers in LevelDB, with certificates, configs, outputs and small values. Writes are
 * serialised. A user list is stored once for all ledgers that share it. This class has the writes and the pruning,
 * and `LedgerReader` has the queries.
 */
export class LedgerStore extends LedgerReader {
  readonly executions = new Executions(this.db, this.table, this, (write) => this.#exclusive(write))
  readonly taken = new DedupRecords(this.db, (write) => this.#exclusive(write))
  readonly activity = new ActivityIndex(this.db, this.table, async (op) => {
    // A command that only reads must leave the store as it is.
    if (this.#isMarked) await this.#exclusive(() => this.db.write([op], { sync: false }))
  })
  readonly files = this.db.files
  readonly older: OlderLedgers = new OlderLedgers(this)
  /** Called after `putOutputs` has stored the outputs of a ledger. */
  onOutputs = (_seq: number): void => {}
  readonly #log: Logger
  #isMarked = false
  #history: History
  readonly #writes = new Mutex()
  readonly #pruning = new Mutex()
  readonly #holds = { execution: Number.POSITIVE_INFINITY, webhooks: Number.POSITIVE_INFINITY }
  #pins = 0
  /** The first ledger when this process last erased the pruned ones. */
  #erasedBelow = 1
  #reclaimer: Reclaimer | null = null
  /** The last ledger that this process has appended. */
  #appended: Hash | null = null
  #closing: Promise<void> | null = null
  readonly #appends = new Changes()

  private constructor(db: LedgerDb, options: LedgerStoreOptions) {
    super(db, new LedgerTable(db), new NamedRecoveries(options.recoveries, options.recoveriesError))
    const { history = 'full' } = options
    const isCount = typeof history === 'number' && Number.isSafeInteger(history) && history >= 1
    assert.ok(history === 'full' || isCount || isDuration(history), 'history: "full", a duration or at least 1')
    this.#log = options.log
    this.#history = history
  }

  /**
   * Opens or creates the store in the directory `path` and verifies its tip. A store of an older release keeps its mark
   * until the caller writes to it, so that release can still open it after a command that only reads.
   *
   * @throws LedgerStoreError 'locked', 'damaged', 'newer-layout' or 'io', each saying what to do
   */
  static async open(path: string, options: LedgerStoreOptions): Promise<LedgerStore> {
    await checkFormatFile(path)
    const db = await LedgerDb.open(path, options.log, options.levelFiles)
    db.blockingReads = options.blockingReads === true
    try {
      const store = new LedgerStore(db, options)
      const format = await readFormatMark(db, store.table)
      store.chain = await loadChain(db, store.table)
      await store.#openGenesis()
      await store.executions.load(store.chain?.tip.header.seq ?? 0)
      await store.older.load()
      const repaired = store.chain?.repaired ?? null
      if (repaired !== null) {
        options.log.warn(repaired, 'The ledger files were damaged: ledgers were dropped and must be fetched again')
      }
      if (store.chain !== null && (await store.#isHistoryInDoubt())) store.#history = 'full'
      const kept = () => ({ first: store.chain === null ? 1 : store.oldest(), last: store.chain?.tip.header.seq ?? 0 })
      store.#reclaimer = new Reclaimer(db, kept, options.log)
      if (format < STORAGE_FORMAT) db.addToNextWrite(FORMAT_MARK)
      return store
    } catch (error) {
      await db.close()
      throw error
    }
  }

  /** What the store keeps. That is 'full' while it is in doubt whether the option means minutes (ambiguous-history.ts). */
  get history(): History {
    return this.#history
  }

  async #isHistoryInDoubt(): Promise<boolean> {
    for (const { last } of [...this.earlier(), { last: Number.POSITIVE_INFINITY }]) {
      if (await isInDoubt(this.#history, await this.rangeOf(last), KEPT_FOR_OTHERS)) return true
    }
    return false
  }

  /** The ledgers that are kept before gaps, oldest first. */
  earlier(): KeptRange[] {
    return this.started().earlier.map((range) => ({ ...range }))
  }

  /** Like `first`, but counts the earlier ranges. */
  oldest(): number {
    return this.started().earlier[0]?.first ?? this.first()
  }

  /** The kept ledgers whose outputs a kept ledger agrees on, which are all but the last of each range. */
  settledRanges(from = 1, to = Number.POSITIVE_INFINITY): KeptRange[] {
    return [...this.started().earlier, { first: this.first(), last: this.tip().seq }]
      .map(({ first, last }) => ({ first: Math.max(first, from), last: Math.min(last - 1, to) }))
      .filter(({ first, last }) => first <= last)
  }

  /** Returns the range that has ledger `seq`, or else the next range. The newest range is the store itself. */
  async rangeOf(seq: number): Promise<KeptLedgers> {
    const chain = this.started()
    const range = chain.earlier.find(({ last }) => seq <= last)
    return range === undefined ? this : await EarlierLedgers.open(this.db, this.table, this, chain, range)
  }

  /** Durably shuts out older releases. Call this before anything else in the node's directory is written. */
  async markFormat(): Promise<void> {
    await this.#exclusive(() => writeFormatMarks(this.db, this.table))
    this.#isMarked = true
  }

  /** Keeps a copy of the genesis beside the database. An empty database takes its genesis from that copy. */
  async #openGenesis(): Promise<void> {
    const { path } = this.db
    if (this.chain !== null) return await writeGenesisFile(path, this.chain.genesis, this.db.aside)
    const known = await readGenesisFile(path)
    if (known === null) return
    this.#log.warn(`The ledger store ${path} is empty: the ledgers of its network must be fetched from peers`)
    await this.#begin(known)
  }

  /**
   * Binds the store to the network of `genesis`. Repeating the call does nothing.
   *
   * @throws LedgerStoreError 'other-network' if the store has another genesis, 'weak-key' if a validator has a weak key
   */
  async putGenesis(genesis: Genesis): Promise<void> {
    const weak = this.chain === null ? findWeakValidator(genesis.config) : null
    if (weak !== null) {
      const message = `The network begins with the validator ${weak.key}, whose key ${weak.fault}: no new node takes part in it. Begin a network without this key, from the old network's state if you have it.`
      throw new LedgerStoreError('weak-key', message)
    }
    await this.#begin(genesis)
  }

  async #begin(genesis: Genesis): Promise<void> {
    await this.#exclusive(async () => {
      const networkId = networkIdOf(genesis)
      if (this.chain !== null) {
        const stored = this.chain.genesisLedger.header.networkId
        if (stored === networkId) return
        const message = `The ledger store ${this.db.path} belongs to network ${stored}, but the configuration describes ${networkId}. Put the earlier configuration back, or use a new directory for the other network.`
        throw new LedgerStoreError('other-network', message)
      }
      await writeGenesisFile(this.db.path, genesis, this.db.aside)
      const ledger = genesisLedger(genesis)
      const { configHash } = ledger.header.result
      const config = encodeConsensusConfig(genesis.config)
      const ops = [
        { type: 'put' as const, key: KEYS.genesis, value: encodeGenesis(genesis) },
        { type: 'put' as const, key: KEYS.tip, value: encodeSeq(0, ledger.hash) },
        { type: 'put' as const, key: KEYS.hash(ledger.hash), value: encodeSeq(0) },
        { type: 'put' as const, key: KEYS.config(configHash), value: config }
      ]
      await this.db.write(ops, { sync: true })
      this.chain = { genesis, genesisLedger: ledger, tip: ledger, first: 1, earlier: [], repaired: null }
    })
  }

  /**
   * Starts the chain without its history. The `milestones` prove the `base`, which becomes the tip. Earlier ledgers
   * count as pruned. The start is atomic even across a crash, and needs bounded memory.
   *
   * @throws LedgerStoreError 'not-empty' if the store has ledgers, 'not-proven' if a record is malformed or does not
   * follow from the genesis
   */
  async startFrom(start: Start): Promise<void> {
    await this.#exclusive(async () => {
      const chain = this.started()
      if (chain.tip.header.seq > 0) {
        const message = `The ledger store ${this.db.path} already has ledgers: only a new directory can start without history.`
        throw new LedgerStoreError('not-empty', message)
      }
      const { header, hash } = await writeStart(this.db, chain, start, this.recoveries)
      chain.tip = { header, hash }
      chain.first = header.seq + 1
    })
  }

  /**
   * Like `startFrom`, for a store that has fallen behind the history of all peers. The stored ledgers become an
   * earlier range, and a start that contradicts them is refused.
   *
   * @param awaited leaves the gap to the backfill
   * @throws LedgerStoreError 'not-proven', also if the base is not above the tip
   */
  async skipTo(start: Start & { milestones: Uint8Array[] }, awaited?: Pending): Promise<void> {
    await this.#pruning.settled()
    await this.#exclusive(async () => {
      const chain = this.started()
      const { seq } = chain.tip.header
      await checkStart(chain, start, this.recoveries, (at) => this.link(at))
      if (decodeLinkRecord(start.base).header.seq <= seq) {
        throw new LedgerStoreError(
          'not-proven',
          `The ledger to resume from is not after ledger ${seq}, the last one here.`
        )
      }
      const ending = await endRangeOps(this.db, this.table, chain.first, chain.tip)
      if (awaited) ending.push(this.older.expectOp(this.#history, awaited))
      const { header, hash } = await writeStart(this.db, chain, start, this.recoveries, ending)
      if (chain.first <= seq) chain.earlier.push({ first: chain.first, last: seq })
      chain.tip = { header, hash }
      chain.first = header.seq + 1
    })
    // The store has moved, so the caller must not see a failure. Its restart reads the record again.
    if (awaited) await this.older.load().catch(() => {})
  }

  /**
   * Adds the next ledger. By default it is on disk when this returns.
   *
   * @throws AssertionError when it is not exactly the next ledger with its own certificate
   */
  async append(ledger: Ledger, certificate: Certificate, options: WriteOptions = { sync: true }): Promise<void> {
    await this.appendAll([{ ledger, certificate }], options)
  }

  /** Like `append` for consecutive ledgers. A crash keeps all of them or none. */
  async appendAll(run: readonly ClosedLedger[], options: WriteOptions): Promise<void> {
    const ledger = run.at(-1)?.ledger
    if (ledger === undefined) return
    await this.#exclusive(async () => {
      const chain = this.started()
      const config = await this.configOf(chain.tip.header.result.configHash)
      const to = { previous: chain.tip, config, first: chain.first, isPreviousWhole: chain.tip.hash === this.#appended }
      const ops = await appendAllOps(this.db, run, to)
      if (this.executions.hasDamagedOutputs) await this.executions.setAsideOutputs(chain.tip.header.seq)
      for (const each of run) {
        ops.push(...this.executions.appendOps(each.ledger), ...this.activity.appendOps(each.ledger))
        ops.push(...outputsOps(each, chain.first))
      }
      await this.db.write(ops, options)
      chain.tip = { header: ledger.header, hash: ledger.hash }
      this.#appended = ledger.hash
    })
    this.#appends.notify()
    this.#pruneLater(run.length)
    if (this.#pruning.isIdle) this.#reclaimer?.wake()
  }

  /**
   * Durably puts a run before the first ledger, once no reader has pinned the store. A run that closes a gap joins the
   * earlier range to the chain. Returns false after an abort, or if the first ledger has changed since the proof.
   */
  async prepend(run: ProvenRun, signal?: AbortSignal): Promise<boolean> {
    const chain = this.started()
    const fits = () => chain.first === run.last + 1
    const write = async (): Promise<void> => {
      if (this.#pins > 0 || !fits()) return
      const joined = chain.earlier.find(({ last }) => last === run.first - 1)
      const first = joined?.first ?? run.first
      const ops = [
        ...run.ops,
        ...(await olderUsersOps(this.db, run.ledgers, chain.tip.header.usersHash)),
        ...(await this.activity.prependOps(run.ledgers))
      ]
      if (joined !== undefined) ops.push({ type: 'del', key: KEYS.earlier(joined.last) })
      await this.db.write([...ops, { type: 'put', key: KEYS.first, value: encodeSeq(first) }], { sync: true })
      if (joined !== undefined) chain.earlier.pop()
      chain.first = first
      this.#erasedBelow = Math.min(this.#erasedBelow, first)
    }
    // The outputs of an earlier range's last ledger were dropped.
    if (run.lacksOutputs || chain.earlier.at(-1)?.last === run.first - 1) await this.older.noteOutputs(true)
    while (fits() && !signal?.aborted) {
      await (this.#pins > 0 ? delay(PIN_POLL_MS) : this.#inTurn(() => this.#exclusive(write)))
    }
    if (chain.first > run.last) return false
    await this.older.review('awaited')
    return true
  }

  /** Resolves once another ledger is appended, or after `mostMs`. */
  async nextAppend(mostMs: number): Promise<void> {
    await this.#appends.next(performance.now() + mostMs)
  }

  /**
   * Durably overwrites a damaged ledger with a copy that the caller has proven. Below `first()` only its link record is
   * written. A ledger that was pruned meanwhile stays pruned.
   *
   * @param config in force for the ledger
   */
  async replace(ledger: Ledger, certificate: Certificate, config: ConsensusConfig): Promise<void> {
    await this.#exclusive(async () => {
      const { first, tip } = this.started()
      const { seq } = ledger.header
      assert.ok(seq <= tip.header.seq, `replace: ledger ${seq} is not closed, the tip is ${tip.header.seq}`)
      if (seq < first - 1 && ledger.config === null) return
      const ops = replaceOps(ledger, certificate, { config, first })
      await setAsideValues(this.db, ops, `Ledger ${seq} was damaged, and is replaced`)
      await this.db.write(ops, { sync: true })
    })
  }

  /** Returns once all that was written before is on disk. */
  async sync(): Promise<void> {
    await this.#exclusive(async () => {
      const { header, hash } = this.started().tip
      await this.db.write([{ type: 'put', key: KEYS.tip, value: encodeSeq(header.seq, hash) }], { sync: true })
    })
  }

  /** Stores agreed outputs that came from a peer or a file. They are kept as long as their ledger. */
  async putOutputs(seq: number, outputs: UserOutput[], options: WriteOptions = { sync: false }): Promise<void> {
    await this.#exclusive(async () => {
      const { first, tip, earlier } = this.started()
      if (seq < first && !earlier.some((range) => range.first <= seq && seq < range.last)) return
      assert.ok(seq <= tip.header.seq, `putOutputs: ledger ${seq} is not closed, the tip is ${tip.header.seq}`)
      const ops: WriteOp[] = [{ type: 'put', key: KEYS.outputs(seq), value: encodeOutputList(outputs) }]
      await this.executions.setAsideOutputs(seq, ops)
      await this.db.write(ops, options)
      this.onOutputs(seq)
    })
  }

  /** Keeps a small value (at most 64 KiB) under a name of a-z, 0-9, dot and dash. On disk when this returns. */
  async putMeta(name: string, value: Uint8Array, options: WriteOptions = { sync: true }): Promise<void> {
    assert.match(name, META_NAME, `putMeta: name ${name}`)
    assert.ok(value.length <= META_BYTES, `putMeta: ${value.length} bytes for ${name}, at most ${META_BYTES}`)
    await this.#exclusive(() => this.db.write([{ type: 'put', key: KEYS.meta(name), value }], options))
  }

  /** Takes a small value that its owner cannot read out of the store. */
  async setAsideMeta(name: string): Promise<void> {
    const ops: WriteOp[] = [{ type: 'del', key: KEYS.meta(name) }]
    await this.#exclusive(async () => {
      await setAsideValues(this.db, ops, `The stored value "${name}" cannot be read, and is forgotten`)
      await this.db.write(ops, { sync: true })
    })
  }

  /** Protects the ledgers from `seq` on against pruning, because they await execution or delivery. Infinity releases them. */
  holdFrom(seq: number, holder: 'execution' | 'webhooks' = 'execution'): void {
    this.#holds[holder] = seq
  }

  get #heldFrom(): number {
    return Math.min(this.#holds.execution, this.#holds.webhooks)
  }

  get isPinned(): boolean {
    return this.#pins > 0
  }

  /** Suspends pruning and prepending for a reader of a long range, until the reader disposes of the pin. */
  async pin(): Promise<Disposable> {
    const pin = new DisposableStack()
    this.#pins += 1
    pin.defer(() => void this.#pins--)
    // A batch that is under way still drops ledgers, and moves `first()` only afterwards.
    await this.#pruning.settled()
    return pin
  }

  /**
   * Drops the ledgers below `keepFrom` in small batches, so that other work goes on. The newest `KEPT_MIN` ledgers and
   * the link records of milestones always stay.
   */
  prune(keepFrom: number): Promise<void> {
    return this.#inTurn(() => this.#prune(keepFrom))
  }

  /** Drops all ledgers that `history` no longer covers. An append does that only for `PRUNE_SLACK` ledgers at once. */
  pruneToHistory(): Promise<void> {
    return this.#inTurn(async () => this.#prune(await this.#findKeepFrom()))
  }

  /** Removes the inputs and outputs of pruned ledgers from the files. Pruning only marks them as deleted. */
  async erasePruned(signal: AbortSignal): Promise<void> {
    const first = this.oldest()
    if (first <= this.#erasedBelow) return
    const write = async (ops: WriteOp[]): Promise<void> => {
      // These deletions would hit a ledger that has been prepended since.
      if (this.oldest() >= first) await this.db.write(ops, { sync: false })
    }
    await this.#reclaimer?.erase(first, (ops) => this.#exclusive(() => write(ops)), signal)
    if (this.oldest() >= first) this.#erasedBelow = first
  }

  async #findKeepFrom(): Promise<number> {
    const { seq, timeMs } = this.started().tip.header
    const history = this.#history
    if (typeof history === 'number') return seq - Math.max(history, KEPT_FOR_OTHERS) + 1
    const spanMs = durationMs(history)
    if (spanMs === null) return 1
    // Pruning cannot be undone, so a ledger must be old by the agreed time and by this machine's clock.
    return Math.min(await this.#oldestSince(Math.min(timeMs, Date.now()) - spanMs), seq - KEPT_FOR_OTHERS + 1)
  }

  async #oldestSince(timeMs: number): Promise<number> {
    for (const { last } of this.earlier()) {
      const range = await this.rangeOf(last)
      const seq = await range.firstSince(timeMs)
      if (seq <= range.tip().seq) return seq
    }
    return await this.firstSince(timeMs)
  }

  /** Runs one pruning or prepending at a time. */
  async #inTurn(prune: () => Promise<void>): Promise<void> {
    try {
      await this.#pruning.run(prune)
    } finally {
      this.#reclaimer?.wake()
    }
  }

  async #prune(keepFrom: number): Promise<void> {
    const target = Math.min(keepFrom, this.tip().seq - KEPT_MIN + 1, this.#heldFrom)
    while (this.oldest() < target && this.#mayPrune()) {
      await this.#exclusive(() => this.#pruneBatch(target))
      await nextTurn()
    }
    const first = this.oldest()
    if (!this.#mayPrune()) return
    for (const hash of await usersBefore(this.db, first)) {
      if (!this.#mayPrune()) return
      await this.#exclusive(async () => this.db.write(await dropUsersOps(this.db, hash, first), { sync: false }))
      await nextTurn()
    }
  }

  /** Drops the oldest few ledgers below `target`. */
  async #pruneBatch(target: number): Promise<void> {
    const chain = this.started()
    const [range] = chain.earlier
    const first = this.oldest()
    if (!this.#mayPrune() || first >= target) return
    const last = Math.min(first + PRUNE_BATCH - 1, target - 1, range?.last ?? target)
    const ops = await pruneOps(this.db, this.table, { first, last }, last !== range?.last)
    ops.push(
      range ? rangeOp({ ...range, first: last + 1 }) : { type: 'put', key: KEYS.first, value: encodeSeq(last + 1) }
    )
    await this.db.write(ops, { sync: false })
    if (range === undefined) chain.first = last + 1
    else range.first = last + 1
    if (last === range?.last) chain.earlier.shift()
  }

  #mayPrune(): boolean {
    return this.#closing === null && this.#pins === 0
  }

  #pruneLater(appended: number): void {
    if (!this.#pruning.isIdle || !this.#mayPrune()) return
    const history = this.#history
    if (history === 'full') return
    const { seq } = this.tip()
    const report = (error: unknown): void => this.#log.error({ err: error }, 'Old ledgers could not be pruned')
    if (typeof history === 'number') {
      const keepFrom = Math.min(seq - Math.max(history, KEPT_FOR_OTHERS) + 1, this.#heldFrom)
      if (keepFrom >= this.oldest() + PRUNE_SLACK) this.prune(keepFrom).catch(report)
    } else if (seq % PRUNE_SLACK < appended) this.pruneToHistory().catch(report)
  }

  /** Ends pruning, waits for writes under way and closes the files. */
  async close(): Promise<void> {
    this.#closing ??= (async () => {
      await this.#reclaimer?.stop()
      await this.#pruning.settled()
      await this.#writes.settled()
      // A store that takes no more writes must still close. Nothing depends on these.
      await this.db.write(this.executions.closeOps(), { sync: false }).catch(() => {})
      await this.db.close()
    })()
    await this.#closing
  }

  /** Runs one write at a time, in the order of the calls. */
  async #exclusive<T>(write: () => Promise<T>): Promise<T> {
    if (this.#closing !== null) throw new LedgerStoreError('closed', `The ledger store ${this.db.path} is closed.`)
    return await this.#writes.run(write)
  }
}

/**
 * What higher layers get of a running node's store. They may read it, delay its pruning, and keep small values of
 * their own. They cannot write history.
 */
export type SharedLedgers = KeptLedgers &
  Pick<LedgerStore, 'history' | 'earlier' | 'oldest' | 'settledRanges' | 'rangeOf' | 'activity'> &
  Pick<LedgerStore, 'holdFrom' | 'putMeta' | 'setAsideMeta'> & {
    readonly executions: Pick<Executions, 'get' | 'outputs'>
    readonly older: Pick<
      OlderLedgers,
      'wanted' | 'awaited' | 'lacksOutputs' | 'backupFrom' | 'pending' | 'incompleteBefore' | 'findPrunedBefore'
    >
  }
