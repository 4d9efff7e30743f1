import { pipe } from 'it-pipe'
import type { Logger } from 'pino'
import { CodecError, parseLedgerRecord } from '../../codec/index.js'
import * as pb from '../../codec/pb/sync.js'
import { BoundedMap } from '../../collections/index.js'
import type { Certificate, ConsensusConfig, Ledger, PublicKey } from '../../consensus/types.js'
import { findLedgerProblem, type LedgerLink } from '../../ledger/index.js'
import { RequestError, type RequestOptions } from '../../network/index.js'
import { pause } from '../pause.js'
import { LEDGERS_PER_REQUEST } from '../requests/services.js'

/** Messages of the next ledger often come before the last votes of this one: wait this long before asking for it. */
const PATIENCE_MS = 300
/** A node that is further behind has really missed ledgers, and asks at once. */
const FEW_LEDGERS = 2
const RETRY_MS = 1000
/** This many known ledgers in a row show that the node closes ledgers with the others again. */
const LATE_RECORDS = 3
/** This interval keeps the requests far below a peer's rate limit. */
const ROUND_MIN_MS = 50
/** A slow or hostile peer must not keep the node from asking others. */
const ANSWER_TIMEOUT_MS = 60_000
/** A peer that sends nothing for this long may be down, and other peers have the same ledgers. */
const SILENCE_MS = 5000
/** Such a peer is asked last for this long. A Byzantine validator could otherwise delay every single ledger. */
const DEMOTION_MS = 60_000
/** This bound exceeds the number of connections and validators. */
const CLAIMS_MAX = 1024
/** The next ledger counts as lost only after this many rounds, because a peer that has it may fail to answer. */
const GAP_ROUNDS = 3

export interface CatchUpOptions {
  log: Logger
  /** seq of the last ledger that is durable here. */
  tip: () => number
  /** The last durable ledger, and the config that it agreed on. */
  link: () => Promise<{ link: LedgerLink; config: ConsensusConfig }>
  /** Peers that may have the ledger `seq`, best first. */
  peersAt: (seq: number) => PublicKey[]
  /** Encoded ledger records from a peer, ascending from `from`. */
  fetch: (
    peer: PublicKey,
    request: Uint8Array,
    timeouts: NonNullable<RequestOptions['timeouts']>,
    signal: AbortSignal
  ) => AsyncIterable<Uint8Array>
  /** Hands a checked ledger to consensus; resolves once it is in place. */
  adopt: (ledger: Ledger, certificate: Certificate) => Promise<void>
  /** The peer sent what no honest node sends. */
  onBadLedger: (peer: PublicKey, detail: string) => void
  /** Called repeatedly while these peers are ahead, and all of them have pruned the next ledger. */
  onGap: (peers: PublicKey[]) => Promise<void>
  /** How long a gap must last before `onGap`. The wait is ten times as long while a peer does not answer. */
  gapPatienceMs: number
}

interface Fetched {
  /** The number of ledgers stored. */
  adopted: number
  /** The peer sent everything that was asked for. */
  whole: boolean
  /** The peer answered that it has none of the ledgers. */
  isGap: boolean
  /** The peer did not answer, or broke off. */
  isSilent: boolean
}

/** Fetches the ledgers that this node has missed, each checked against the UNL that was agreed before it. */
export class CatchUp {
  readonly #options: CatchUpOptions
  readonly #stopping = new AbortController()
  /** The newest ledger that each peer claims. */
  readonly #claims = new Map<PublicKey, number>()
  /** How often each peer has failed to deliver. Peers with fewer failures are asked first. */
  readonly #failures = new Map<PublicKey, number>()
  /** When peers last left a request unanswered, by performance.now(). This outlasts a run. */
  readonly #silentAtMs = new BoundedMap<PublicKey, number>(CLAIMS_MAX)
  /** Rounds in a row in which peers were further and nobody had the ledger `next`. */
  #gaps = { next: 0, rounds: 0, sinceMs: 0 }
  #running: Promise<void> | null = null

  constructor(options: CatchUpOptions) {
    this.#options = options
  }

  /** True while ledgers are being fetched. */
  get active(): boolean {
    return this.#running !== null && this.target > this.#options.tip()
  }

  /** The newest ledger that somebody says is closed. */
  get target(): number {
    return Math.max(0, ...this.#claims.values())
  }

  /** Ledgers that this peer says it has are still to come. */
  isBehind(peer: PublicKey): boolean {
    return (this.#claims.get(peer) ?? 0) > this.#options.tip()
  }

  /**
   * A peer has closed ledger `seq`, as far as it says.
   *
   * @param isMissed the votes on that ledger will not arrive, so there is no reason to wait for them
   */
  hear(seq: number, peer: PublicKey, isMissed = false): void {
    if (this.#stopping.signal.aborted || seq <= this.#options.tip()) return
    if (!this.#claims.has(peer) && this.#claims.size >= CLAIMS_MAX) return
    this.#claims.set(peer, Math.max(seq, this.#claims.get(peer) ?? 0))
    this.#running ??= this.#run(isMissed)
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
  }

  async #run(isMissed: boolean): Promise<void> {
    const { log, tip } = this.#options
    if (!isMissed && this.target <= tip() + FEW_LEDGERS) await pause(PATIENCE_MS, this.#stopping.signal)
    while (!this.#stopping.signal.aborted && this.#isBehindAny()) {
      const startMs = performance.now()
      const before = tip()
      const adopted = await this.#fetchFromSomebody()
      if (adopted > 0) log.debug(`caught up from ledger ${before} to ${tip()}`)
      await pause(
        adopted > 0 ? Math.max(0, startMs + ROUND_MIN_MS - performance.now()) : RETRY_MS,
        this.#stopping.signal
      )
    }
    this.#claims.clear()
    this.#failures.clear()
    // No await lies between the last check and this line, so the next claim starts a new run.
    this.#running = null
  }

  #isBehindAny(): boolean {
    const seq = this.#options.tip()
    for (const [peer, claim] of this.#claims) if (claim <= seq) this.#claims.delete(peer)
    return this.#claims.size > 0
  }

  /** @returns the number of ledgers stored */
  async #fetchFromSomebody(): Promise<number> {
    const { tip, peersAt } = this.#options
    const next = tip() + 1
    const failures = (peer: PublicKey): number => this.#failures.get(peer) ?? 0
    const peers = [...new Set([...peersAt(next), ...this.#claims.keys()])]
    const sinceMs = performance.now() - DEMOTION_MS
    const wasSilent = (peer: PublicKey): boolean => (this.#silentAtMs.get(peer) ?? sinceMs) > sinceMs
    const rank = (peer: PublicKey): number => failures(peer) + Number(wasSilent(peer))
    peers.sort((a, b) => rank(a) - rank(b))
    const further: PublicKey[] = []
    let isSure = true
    for (const peer of peers) {
      if (this.#stopping.signal.aborted) return 0
      const { adopted, whole, isGap, isSilent } = await this.#fetchFrom(peer, next)
      if (isSilent) {
        isSure = false
        this.#silentAtMs.set(peer, performance.now())
      }
      if (isGap && (this.#claims.get(peer) ?? 0) > next) further.push(peer)
      if (!whole) this.#failures.set(peer, failures(peer) + 1)
      if (adopted > 0) {
        return adopted
      }
      // An unproven claim is forgotten until the peer repeats it.
      this.#claims.delete(peer)
      if (tip() >= next) return 0
    }
    if (this.#isGap(next, further.length > 0, isSure)) await this.#options.onGap(further)
    return 0
  }

  /** Whether by now nobody keeps the ledger `next` any more. */
  #isGap(next: number, wasGap: boolean, isSure: boolean): boolean {
    if (this.#gaps.next !== next || !wasGap) this.#gaps = { next, rounds: 0, sinceMs: performance.now() }
    if (wasGap) this.#gaps.rounds += 1
    const patienceMs = this.#options.gapPatienceMs * (isSure ? 1 : 10)
    if (this.#gaps.rounds < GAP_ROUNDS || performance.now() - this.#gaps.sinceMs < patienceMs) return false
    this.#gaps.rounds = 0
    return true
  }

  async #fetchFrom(peer: PublicKey, from: number): Promise<Fetched> {
    const { fetch, log, onBadLedger, tip } = this.#options
    const request = pb.LedgersRequest.encode({ from, count: LEDGERS_PER_REQUEST })
    const before = tip()
    const taken = { count: 0 }
    const adopted = (): number => (taken.count === 0 ? 0 : tip() - before)
    try {
      const timeouts = { firstByteMs: SILENCE_MS, silenceMs: SILENCE_MS, totalMs: ANSWER_TIMEOUT_MS }
      const records = fetch(peer, request, timeouts, this.#stopping.signal)
      const problem = await pipe(records, (source) => this.#takeAll(source, taken))
      if (problem === null) {
        // A short answer counts as a failure. Otherwise a peer that trickles single ledgers would stay the first choice.
        const isAll = taken.count >= LEDGERS_PER_REQUEST || tip() >= this.target
        return { adopted: adopted(), whole: taken.count > 0 && isAll, isGap: taken.count === 0, isSilent: false }
      }
      onBadLedger(peer, problem)
      return { adopted: 0, whole: false, isGap: false, isSilent: false }
    } catch (error) {
      log.debug(`ledgers from ${from} on could not be fetched from ${peer}: ${(error as Error).message}`)
      // A refusal means that the peer has pruned these ledgers.
      const isGap = error instanceof RequestError && error.code === 'refused'
      return { adopted: adopted(), whole: false, isGap, isSilent: !isGap }
    }
  }

  /** @returns why a record is not the next ledger, or null when all are in place */
  async #takeAll(records: AsyncIterable<Uint8Array>, taken: { count: number }): Promise<string | null> {
    let late = 0
    for await (const record of records) {
      const before = this.#options.tip()
      const problem = await this.#take(record)
      if (problem !== null) return problem
      taken.count += 1
      late = this.#options.tip() === before ? late + 1 : 0
      if (taken.count >= LEDGERS_PER_REQUEST || late >= LATE_RECORDS) break
    }
    return null
  }

  /** @returns why the record is not the next ledger, or null */
  async #take(record: Uint8Array): Promise<string | null> {
    const { link, config } = await this.#options.link()
    let ledger: Ledger
    let certificate: Certificate
    try {
      const parsed = parseLedgerRecord(record)
      ledger = parsed.ledger
      // Consensus may have closed this ledger meanwhile. The config in force may then not fit its certificate.
      if (ledger.header.seq <= link.header.seq) return null
      certificate = parsed.certificate([...config.unl].sort())
    } catch (error) {
      if (error instanceof CodecError) return error.message
      throw error
    }
    const problem = findLedgerProblem(ledger, certificate, link, config)
    if (problem !== null) return problem
    await this.#options.adopt(ledger, certificate)
    // A node that is stopping or whose disk is full takes no more: the peer is not to blame for what follows.
    if (this.#options.tip() < ledger.header.seq) throw new Error(`ledger ${ledger.header.seq} was not taken`)
    return null
  }
}
