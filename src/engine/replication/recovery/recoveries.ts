/**
 * Keeps a running node on the branch that its operator has chosen. A recovery is a ledger that replaces the validators
 * without a quorum, and counts only if hp.cfg names its hash. See "Recovery" in protocols/ledger.md.
 *
 * The node refuses to start with a recovery that is not named. It refuses peers that accept other recoveries or hold
 * abandoned ledgers (`gap.ts`), and warns the operator when peers report a recovery that this node lacks.
 */

import type { Logger } from 'pino'
import type { Hash, Ledger, PublicKey } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { abbreviate } from '../../../base/util/format.ts'
import { NodeError } from '../../../base/util/node-error.ts'
import type { HelloInfo, Network } from '../../../network/index.ts'
import { type LedgerStore, orNull, type Recovery } from '../../../storage/ledger/index.ts'
import type { LedgerListener } from '../../api/engine.ts'
import { describeGap, findGap } from '../../peers/gap.ts'
import type { Chain } from '../driver/chain.ts'

type RecoveryNetwork = Pick<Network, 'peer' | 'disconnect'>
type Greeting = Pick<HelloInfo, 'publicKey' | 'seq' | 'recoveries' | 'newestVersion'>

/** This bound exceeds the number of connections. */
const PEERS_MAX = 4096

/** Lists the recoveries in a store, oldest first. Each config names the last recovery before it. */
export async function listRecoveries(ledgers: LedgerStore): Promise<Recovery[]> {
  const found: Recovery[] = []
  let seq = (await ledgers.configAt(ledgers.tip().seq + 1))?.recoveredAt
  while (seq !== undefined) {
    // A node with a damaged recovery must still reach the peers that can repair it.
    const hash = (await orNull(ledgers.link(seq)))?.hash ?? (await ledgers.findRecovery(seq))
    if (hash !== null) found.unshift({ seq, hash })
    seq = (await orNull(ledgers.configAt(seq)))?.recoveredAt
  }
  return found
}

export class Recoveries implements LedgerListener {
  readonly #ledgers: Pick<LedgerStore, 'tip' | 'recoveries'>
  readonly #chain: Pick<Chain, 'isValidator'>
  readonly #log: Logger
  /** The number of each recovery that is in the ledgers. */
  readonly #held: Map<Hash, number>
  /**
   * The last recovery that a peer says this node lacks. Validators have their own entry, so that a stranger cannot
   * displace their report.
   */
  readonly #reportedGaps = new Map<'validator' | 'peer', { peer: PublicKey; words: string }>()
  /** The hellos of the peers that await a recovery together with this node. They may be on the abandoned branch. */
  readonly #waiting = new BoundedMap<PublicKey, Greeting>(PEERS_MAX)
  #network: RecoveryNetwork | null = null

  private constructor(ledgers: LedgerStore, chain: Pick<Chain, 'isValidator'>, held: Recovery[], log: Logger) {
    this.#ledgers = ledgers
    this.#chain = chain
    this.#held = new Map(held.map(({ hash, seq }) => [hash, seq]))
    this.#log = log
  }

  /** @throws NodeError if the ledgers hold a recovery that the operator has not named */
  static async open(ledgers: LedgerStore, chain: Pick<Chain, 'isValidator'>, log: Logger): Promise<Recoveries> {
    const held = await listRecoveries(ledgers)
    const unnamed = held.find(({ hash }) => !ledgers.recoveries.has(hash))
    if (unnamed === undefined) return new Recoveries(ledgers, chain, held, log)
    throw new NodeError(
      `ledger ${unnamed.seq} is a recovery, which replaced the validators without a quorum, and \`recoveries\` in hp.cfg does not name it; if the operators confirm it, run: hp-p2p recover <dir> --accept ${unnamed.hash}`
    )
  }

  /** The network is built later, because it asks this part which peers to accept. */
  connect(network: RecoveryNetwork): void {
    this.#network = network
  }

  /** All accepted recoveries, as hello tells them. One that is not in the ledgers yet has the number 0. */
  get listed(): Recovery[] {
    return [...this.#ledgers.recoveries].map((hash) => ({ hash, seq: this.#held.get(hash) ?? 0 }))
  }

  ledgerClosed({ header: { seq }, hash, config }: Ledger): void {
    if (config?.recoveredAt !== seq) return
    this.#held.set(hash, seq)
    this.#log.info(`ledger ${seq} is the recovery ${hash}, which hp.cfg accepts`)
    for (const [peer, greeting] of [...this.#waiting]) {
      const gap = findGap({ seq, recoveries: this.listed }, greeting)
      if (gap !== null) this.#network?.disconnect(peer, describeGap(gap))
      if (gap !== null || !this.#awaitsToo(greeting)) this.#waiting.delete(peer)
    }
  }

  /**
   * The ledgers of an abandoned branch have valid certificates, and a node that took one could not take the recovery.
   * A waiting peer is asked only once it has got further, because an abandoned branch does not grow.
   */
  mayFetchFrom(peer: PublicKey): boolean {
    const greeting = this.#waiting.get(peer)
    return greeting === undefined || (this.#network?.peer(peer).seq ?? 0) > greeting.seq
  }

  #awaitsToo({ recoveries = [] }: Greeting): boolean {
    return recoveries.some(({ hash, seq }) => seq === 0 && !this.#held.has(hash))
  }

  /** Returns why the peer is refused, or null. */
  judge(theirs: Greeting): string | null {
    const ours = { seq: this.#ledgers.tip().seq, recoveries: this.listed }
    const { publicKey: peer } = theirs
    const role = this.#chain.isValidator(peer) ? 'validator' : 'peer'
    const own = findGap(theirs, ours)
    if (own !== null) this.#reportedGaps.set(role, { peer, words: describeGap(own) })
    else if (this.#reportedGaps.get(role)?.peer === peer) this.#reportedGaps.delete(role)
    const gap = findGap(ours, theirs)
    if (gap === null && own === null && this.#awaitsToo(theirs)) this.#waiting.set(peer, theirs)
    else this.#waiting.delete(peer)
    return gap === null ? null : describeGap(gap)
  }

  /**
   * What the operator must do about a recovery, for `status` and `doctor`.
   *
   * @param hasQuorum a node that is in touch with a quorum passes on no stranger's advice
   */
  warnings(hasQuorum: boolean): string[] {
    const role = this.#reportedGaps.has('validator') || hasQuorum ? 'validator' : 'peer'
    const reported = this.#reportedGaps.get(role)
    const awaited = this.listed
      .filter(({ seq }) => seq === 0)
      .map(
        ({ hash }) =>
          `the recovery ${hash} is accepted, and not in the ledgers yet: it comes from a peer that has it; if the hash is wrong, take it out of \`recoveries\` in hp.cfg`
      )
    return reported === undefined
      ? awaited
      : [`${role} ${abbreviate(reported.peer)} says: ${reported.words}`, ...awaited]
  }
}
