/**
 * The source from which subscriptions read contract events, ledger by ledger.
 *
 * The head is the newest ledger whose events are final. The events of recent ledgers are cached in memory. For an older
 * ledger, `find` returns undefined, and the subscriber awaits `load`, which reads the store or fetches the ledger's
 * outputs from peers. Loads are queued and throttled, so that subscribers who catch up cannot slow consensus down.
 */
import { BoundedMap } from '../../base/util/collections/bounded-map.ts'
import { Changes } from '../../base/util/collections/changes.ts'
import { restAfter } from '../../base/util/pause.ts'
import { JobLine } from './job-line.ts'
import { LedgerEvents } from './ledger-events.ts'
import { matches, Summaries } from './summaries.ts'
import type { EventArchive, Head } from './types.ts'

const CACHED_LEDGERS = 1024
const CACHED_BYTES = 32 * 1024 * 1024
/** Ledgers without outputs are known before the executor reaches them. This many wait for the ledgers before them. */
const EARLY_MAX = 1024
/** One job reads one run from the store, and passes at most this many idle ledgers. */
const SPAN = 16_384
/** Peers are asked this often for a ledger's outputs, since a node that has just started may have no peers yet. */
const FETCH_TRIES = 10
const FETCH_RETRY_MS = 1000
/** Outputs that no peer has count as missing for this long. Meanwhile, those of other ledgers get only one try. */
const MISSING_MS = 60_000
/** Outputs that the backfill still expects are looked for again after this time. */
const AWAITED_MS = 5000

/** A subscriber that waits for a load. `masks` are its patterns as Bloom filter bits; see summaries.ts. */
export interface Reader {
  address: string
  masks: readonly number[]
  signal: AbortSignal
}

/** Holds the events of the ledgers whose result is final. */
export class EventLog {
  readonly summaries = new Summaries()
  onAdvance = (): void => {}
  readonly #archive: EventArchive
  readonly #cache = new BoundedMap<number, LedgerEvents>(CACHED_LEDGERS, {
    max: CACHED_BYTES,
    of: ({ heldBytes }) => heldBytes
  })
  readonly #early = new Map<number, LedgerEvents>()
  /** The ledgers whose outputs no peer has supplied. */
  readonly #absent = new BoundedMap<number, { state: 'missing' | 'awaited'; untilMs: number }>(CACHED_LEDGERS)
  /** After a restart, all subscribers come back with cursors of the same few ledgers. */
  readonly #times = new BoundedMap<number, number>(CACHED_LEDGERS)
  readonly #store: JobLine
  readonly #peers: JobLine
  readonly #advances = new Changes()
  #head: Head
  /** A fetch has failed recently, so until this time each fetch from peers gets only one try. */
  #noRetriesUntilMs = 0

  /** @param isBusy true while users wait for answers. Reads of old events then get a quarter of the time, else half. */
  constructor(archive: EventArchive, head: Head, isBusy: () => boolean) {
    this.#archive = archive
    this.#head = head
    this.#store = new JobLine((tookMs) => sleep(restAfter(tookMs, { factor: isBusy() ? 3 : 1 })))
    this.#peers = new JobLine(() => sleep(0))
  }

  /** The newest ledger that subscribers may get. */
  get head(): Head {
    return this.#head
  }

  /** The oldest ledger that can be read. */
  get first(): number {
    return this.#archive.first()
  }

  /**
   * Adds the final events of a ledger that the executor has reached. If earlier ledgers were not reported, the executor
   * has fast-forwarded past them, and the head skips them too.
   */
  settled(seq: number, timeMs: number, list: Uint8Array): void {
    if (this.summaries.timeOf(seq) !== null) return
    const ledger = new LedgerEvents(seq, timeMs, list)
    this.#remember(ledger)
    this.#advance(ledger)
  }

  /** Records a ledger that has no outputs, as the next ledger's header has confirmed. */
  foundEmpty(seq: number, timeMs: number): void {
    if (seq <= this.#head.seq) return
    const ledger = new LedgerEvents(seq, timeMs, new Uint8Array())
    this.#early.set(seq, ledger)
    this.#advance(this.#early.size > EARLY_MAX ? ledger : this.#head)
  }

  /** Waits until the head has reached `seq`, but at most `waitMs`. */
  async reach(seq: number, waitMs: number): Promise<void> {
    const endMs = performance.now() + waitMs
    while (this.#head.seq < seq && performance.now() < endMs) await this.#advances.next(endMs)
  }

  /** True if this ledger is not here yet, and must not be reported as pruned. */
  isAwaited(seq: number): boolean {
    return seq < this.first && this.#archive.awaitsOlder()
  }

  /** Returns undefined if the ledger needs a `load`. */
  find(seq: number): LedgerEvents | 'pruned' | 'missing' | 'awaited' | undefined {
    // The head's result may be certain before a ledger has agreed on it, and then the store cannot give it.
    if (this.#head.seq === seq && this.#head instanceof LedgerEvents) return this.#head
    const cached = this.#cache.get(seq)
    if (cached !== undefined) return cached
    if (seq < this.first) return 'pruned'
    const { state, untilMs = 0 } = this.#absent.get(seq) ?? {}
    return untilMs > performance.now() ? state : undefined
  }

  /** Reads a ledger for `find`, and some that the reader will need next. */
  async load(seq: number, reader: Reader): Promise<void> {
    const isHere = await this.#store.run(reader.address, () => this.#readFrom(seq, seq + SPAN, reader))
    if (!isHere) await this.#peers.run(reader.address, () => this.#fetch(seq, reader))
  }

  /** Reads a ledger's time from the store. Resolves with null if the ledger is pruned. */
  readTime(seq: number, { address, signal }: Reader): Promise<number | null> {
    return this.#store.run(address, async () => {
      const timeMs = this.#times.get(seq) ?? (signal.aborted ? null : await this.#archive.timeOf(seq))
      if (timeMs !== null) this.#times.set(seq, timeMs)
      return timeMs
    })
  }

  /** Drops the cached events of ledgers that the store has pruned, so that subscribers no longer get them. */
  forgetPruned(): void {
    for (const seq of this.#cache.keys()) if (seq < this.first) this.#cache.delete(seq)
  }

  /** Resolves when nothing reads any more. All readers must have ended. */
  async idle(): Promise<void> {
    await this.#store.idle()
    await this.#peers.idle()
  }

  /** Moves the head at least to `least`, and on through the ledgers that came early. */
  #advance(least: Head): void {
    const before = this.#head
    if (least.seq > before.seq) this.#head = least
    for (const early of this.#early.values()) {
      if (early.seq > this.#head.seq + 1) break
      this.#early.delete(early.seq)
      this.#remember(early)
      if (early.seq > this.#head.seq) this.#head = early
    }
    if (this.#head === before) return
    this.onAdvance()
    this.#advances.notify()
  }

  #remember(ledger: LedgerEvents): void {
    this.summaries.add(ledger.seq, ledger.timeMs, ledger.summary)
    if (ledger.lines.length > 0) this.#cache.set(ledger.seq, ledger)
  }

  /** Keeps only the summaries of the ledgers that the reader will skip. Returns false if `first` is not in the store. */
  async #readFrom(first: number, last: number, { masks, signal }: Reader): Promise<boolean> {
    if (signal.aborted || this.#isKnown(first, masks)) return true
    const summaries = new Map<number, number>()
    // The summary of such a ledger may be dropped meanwhile, and it must not pass for an idle one then.
    const spared = new Set<number>()
    const { next, wanted } = await this.#archive.read(first, Math.min(last, this.#head.seq), {
      knows: (seq) => {
        if (this.summaries.skipUntimed(seq, seq + 1, masks) > seq || this.summaries.rulesOut(seq, masks))
          spared.add(seq)
        return spared.has(seq)
      },
      wants: (seq, list) => {
        const { summary } = new LedgerEvents(seq, 0, list)
        summaries.set(seq, summary)
        // The reader waits for the first ledger, even if it is idle.
        return seq === first || matches(summary, masks)
      }
    })
    for (let seq = first; seq < next; seq++)
      if (!spared.has(seq)) this.summaries.addUntimed(seq, summaries.get(seq) ?? 0)
    // If the run overfills the cache, the ledgers that the reader needs first must stay.
    for (const { seq, timeMs, list } of wanted.toReversed()) this.#remember(new LedgerEvents(seq, timeMs, list))
    return wanted[0]?.seq === first
  }

  #isKnown(seq: number, masks: readonly number[]): boolean {
    return this.summaries.rulesOut(seq, masks) || this.find(seq) !== undefined
  }

  async #fetch(seq: number, reader: Reader): Promise<void> {
    for (let tries = 1; !reader.signal.aborted && !this.#isKnown(seq, reader.masks); tries++) {
      if ((await this.#archive.fetch(seq)) && (await this.#readFrom(seq, seq, reader))) return
      if (this.#archive.awaitsOutputs())
        return void this.#absent.set(seq, { state: 'awaited', untilMs: performance.now() + AWAITED_MS })
      if (tries === FETCH_TRIES || performance.now() < this.#noRetriesUntilMs) {
        this.#noRetriesUntilMs = performance.now() + MISSING_MS
        return void this.#absent.set(seq, { state: 'missing', untilMs: this.#noRetriesUntilMs })
      }
      await sleep(FETCH_RETRY_MS)
    }
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
