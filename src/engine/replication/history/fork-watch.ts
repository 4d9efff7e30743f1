/**
 * Finds out that the network has gone on without this node's last ledgers. That happens if the validators are restored
 * from older backups while this node is away. Both chains then have valid certificates, and neither side is lying.
 *
 * A peer's ledger *conflicts* if it cannot be on one chain with ours. Our chain is abandoned if such a ledger closed
 * after our last one, and either a quorum of our validators has certified it, or more than half of them show one. The
 * second way covers validators that changed between the backups. Strangers and former validators can fake neither.
 *
 * The finding changes no data. It is stored with our last ledger's hash, and so ends if our chain goes on after all.
 * The node restarts at either change, and opens no port for users while the finding holds.
 */
import type { Logger } from 'pino'
import * as v from 'valibot'
import { LIMITS, type ParsedRecord, parseLedgerRecord, unlessMalformed } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { Hash, Ledger, PublicKey } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { quorumOf } from '../../../consensus/quorum.ts'
import { SERVICES } from '../../../network/fetch/service-names.ts'
import type { Network } from '../../../network/index.ts'
import {
  checkBody,
  checkClosing,
  type LedgerStore,
  type MetaStore,
  orNull,
  readStored,
  writeStored
} from '../../../storage/ledger/index.ts'
import type { LedgerListener } from '../../api/engine.ts'
import type { Lifecycle } from '../../lifecycle/lifecycle.ts'
import type { Chain } from '../driver/chain.ts'

const META = 'abandoned-tip'
const POLL_MS = 2000
const PEERS_MAX = 1024
const TIMEOUTS = { firstByteMs: 5000, silenceMs: 5000, totalMs: 60_000 }

export interface ForkWatchOptions {
  ledgers: MetaStore & Pick<LedgerStore, 'tipLink' | 'link'>
  chain: Pick<Chain, 'agreed' | 'isValidator'>
  network: Pick<Network, 'connected' | 'peer' | 'requestStream'>
  signer: { publicKey: PublicKey }
  lifecycle: Pick<Lifecycle, 'signal' | 'restart'>
  log: Logger
}

export class ForkWatch implements LedgerListener {
  readonly #options: ForkWatchOptions
  #isAbandoned: boolean
  /** The last ledger that each peer had named when it turned out to be on another chain. */
  readonly #foreign = new BoundedMap<PublicKey, Hash | null>(PEERS_MAX)
  /** The validators that have shown a conflicting ledger which is later than our last one. */
  readonly #witnesses = new Set<PublicKey>()
  readonly #asking = new Set<PublicKey>()
  #hasClosedLedger = false

  private constructor(options: ForkWatchOptions, isAbandoned: boolean) {
    this.#options = options
    this.#isAbandoned = isAbandoned
  }

  static async open(options: ForkWatchOptions): Promise<ForkWatch> {
    const { ledgers, lifecycle } = options
    const watch = new ForkWatch(options, (await readStored(ledgers, META, v.string())) === ledgers.tipLink().hash)
    const timer = setInterval(() => void watch.poll(), POLL_MS)
    lifecycle.signal.addEventListener('abort', () => clearInterval(timer))
    return watch
  }

  get isAbandoned(): boolean {
    return this.#isAbandoned
  }

  /** True if the peer is known to be on another chain, so that its ledgers are of no use. */
  isForeign(peer: PublicKey): boolean {
    const named = this.#foreign.get(peer)
    return named !== undefined && named === this.#options.network.peer(peer).lcl
  }

  ledgerClosed(): void {
    this.#hasClosedLedger = true
    this.#witnesses.clear()
    if (this.#isAbandoned)
      this.#options.lifecycle.restart("this node's chain is continuing after all: the node restarts")
  }

  /** Looks at the peers that are not ahead. The catch-up brings the ledgers of the others to `judge`. */
  async poll(): Promise<void> {
    const { network, log } = this.#options
    const isQuiet = !this.#hasClosedLedger && !this.#isAbandoned
    this.#hasClosedLedger = false
    if (!isQuiet) return
    const peers = network.connected().filter((peer) => !this.#asking.has(peer) && !this.isForeign(peer))
    await Promise.all(
      peers.map((peer) =>
        this.#compare(peer).catch((err: unknown) => log.debug({ err, peer }, "a peer's chain could not be compared"))
      )
    )
  }

  async #compare(peer: PublicKey): Promise<void> {
    const { ledgers, chain, network, lifecycle } = this.#options
    const { seq, lcl } = network.peer(peer)
    const tip = ledgers.tipLink()
    if (!seq || seq > tip.header.seq || lcl === tip.hash) return
    const own = await orNull(ledgers.link(seq))
    if (own === null ? this.#hasQuorum() : own.hash === lcl) return
    // Anybody can name a false hash and send a large ledger, so strangers are asked one at a time, and only in need.
    if (!chain.isValidator(peer) && (this.#asking.size > 0 || this.#hasQuorum())) return
    this.#asking.add(peer)
    try {
      const request = pb.LedgersRequest.encode({ from: seq, count: 1 })
      const options = { maxResponseBytes: LIMITS.recordBytes, timeouts: TIMEOUTS, signal: lifecycle.signal }
      for await (const record of network.requestStream(peer, SERVICES.ledgers, request, options)) {
        await this.judge(peer, parseLedgerRecord(record))
        return
      }
    } finally {
      this.#asking.delete(peer)
    }
  }

  /** Returns true if the ledger shows that the peer is on another chain, for which it is not to blame. */
  async judge(peer: PublicKey, record: ParsedRecord): Promise<boolean> {
    const { ledgers, chain, network, lifecycle, log } = this.#options
    const { ledger } = record
    if (checkBody(ledger) !== null || !(await this.#conflicts(ledger))) return false
    const isCertified = this.#isCertified(record)
    if (!isCertified && !chain.isValidator(peer)) return false
    if (this.#foreign.get(peer) === undefined)
      log.warn(`peer ${peer} is on another chain: its ledger ${ledger.header.seq} does not fit the ledgers here`)
    this.#foreign.set(peer, network.peer(peer).lcl)
    const tip = ledgers.tipLink()
    if (this.#isAbandoned || ledger.header.timeMs <= tip.header.timeMs || this.#hasQuorum()) return true
    if (chain.isValidator(peer)) this.#witnesses.add(peer)
    if (!isCertified && 2 * this.#witnesses.size <= chain.agreed.unl.length) return true
    this.#isAbandoned = true
    await writeStored(ledgers, META, tip.hash)
    lifecycle.restart('the validators have continued on another chain: the node restarts, and then serves no users')
    return true
  }

  async #conflicts({ header, hash }: Ledger): Promise<boolean> {
    const { ledgers } = this.#options
    const tip = ledgers.tipLink()
    if (header.networkId !== tip.header.networkId) return false
    if (header.seq === tip.header.seq + 1) return header.prevHash !== tip.hash
    const own = await orNull(ledgers.link(header.seq))
    // Times rise along a chain, which tells even where our ledger of that number is pruned.
    return own === null ? header.seq <= tip.header.seq && header.timeMs > tip.header.timeMs : own.hash !== hash
  }

  #isCertified(record: ParsedRecord): boolean {
    const { agreed } = this.#options.chain
    const check = () => checkClosing(record.ledger, record.certificate([...agreed.unl].sort()), agreed)
    return unlessMalformed(check) === null
  }

  /** A chain is alive while a quorum stands at its end, even if wrong clocks have given the other one later times. */
  #hasQuorum(): boolean {
    const { ledgers, chain, network, signer } = this.#options
    const { unl, threshold } = chain.agreed
    const { hash, header } = ledgers.tipLink()
    const isAtEnd = (key: PublicKey): boolean => {
      if (key === signer.publicKey) return true
      const { connected, lcl } = network.peer(key)
      // A peer's status may be one ledger late.
      return connected && (lcl === hash || lcl === header.prevHash) && !this.isForeign(key)
    }
    return unl.filter(isAtEnd).length >= quorumOf(unl.length, threshold)
  }
}
