/**
 * Keeps a network that was restored as a whole from going on before it has the newest backup.
 *
 * Restored validators abstain until their operators run `forget-votes`, except where the quorum needs them all, as with
 * two or three. Those cannot leave each other behind, but they could leave an observer behind. So a restored validator
 * proposes nothing until one of these holds:
 * - Each observer that it knows of has connected, and had no later ledger than this node, or has been expelled.
 * - Another validator remembers its votes. Then not the whole network was restored, or an operator has decided to go on.
 *
 * A ledger needs the proposals of a quorum, so one waiting validator holds such a network. To consensus the wait looks
 * like a slow execution, and no rule of safety depends on it.
 */
import type { Logger } from 'pino'
import * as v from 'valibot'
import type { PublicKey } from '../../../base/model/index.ts'
import type { Network } from '../../../network/index.ts'
import {
  type LedgerStore,
  type MetaStore,
  RESTORED_META,
  readStored,
  writeStored
} from '../../../storage/ledger/index.ts'
import type { Lifecycle } from '../../lifecycle/lifecycle.ts'
import type { Chain } from '../driver/chain.ts'
import type { ConsensusDriver } from '../driver/consensus-driver.ts'

const POLL_MS = 200

export interface RestoreGateOptions {
  ledgers: MetaStore & Pick<LedgerStore, 'tip'>
  chain: Pick<Chain, 'isValidator'>
  network: Pick<Network, 'peers'>
  driver: Pick<ConsensusDriver, 'abstentionEndedBy' | 'isValidator' | 'holdProposals'>
  /** The observers that this node admits by name. */
  admitted(): PublicKey[]
  /** The observers that an operator has expelled since the restore. */
  expelled(): PublicKey[]
  lifecycle: Pick<Lifecycle, 'signal' | 'watch'>
  log: Logger
}

/** The observers that a restored node's backup lists. Null if the node was not restored, or its wait is over. */
export const readAwaitedObservers = (ledgers: MetaStore): Promise<PublicKey[] | null> =>
  readStored(ledgers, RESTORED_META, v.array(v.string()))

export class RestoreGate {
  readonly #options: RestoreGateOptions
  /** The observers that were connected at the time of the backup. Null once the wait is over. */
  #listed: PublicKey[] | null
  readonly #compared = new Set<PublicKey>()
  #timer: NodeJS.Timeout | undefined

  private constructor(options: RestoreGateOptions, listed: PublicKey[] | null) {
    this.#options = options
    this.#listed = listed
  }

  /** Must be called before the first execution. */
  static async open(options: RestoreGateOptions): Promise<RestoreGate> {
    const { ledgers, driver, lifecycle } = options
    const gate = new RestoreGate(options, await readAwaitedObservers(ledgers))
    if (gate.#listed === null) return gate
    driver.holdProposals(true)
    gate.#timer = setInterval(() => gate.#poll(), POLL_MS)
    lifecycle.signal.addEventListener('abort', () => clearInterval(gate.#timer))
    gate.#poll()
    return gate
  }

  /** The observers whose backups may be newer than this validator's ledgers. */
  get awaited(): PublicKey[] {
    const { chain, driver, admitted, expelled } = this.#options
    if (this.#listed === null || !driver.isValidator) return []
    const known = new Set(this.#listed).difference(new Set(expelled())).union(new Set(admitted()))
    return [...known].filter((key) => !chain.isValidator(key) && !this.#compared.has(key))
  }

  #poll(): void {
    const { ledgers, network, driver, lifecycle, log } = this.#options
    const peers = network.peers().filter(({ connected }) => connected)
    const awaited = new Set(this.awaited)
    for (const { publicKey, seq } of peers)
      if (seq !== null && seq <= ledgers.tip().seq && awaited.delete(publicKey)) this.#compared.add(publicKey)
    const remembers = peers.some(
      ({ inUnl, nonVotingReasons }) => inUnl && nonVotingReasons?.includes('journal-lost') === false
    )
    if (awaited.size > 0 && !remembers && driver.abstentionEndedBy === null) return
    clearInterval(this.#timer)
    if (this.#compared.size > 0 && awaited.size === 0)
      log.info(`no known observer has a later ledger than ${ledgers.tip().seq}`)
    this.#listed = null
    driver.holdProposals(false)
    lifecycle.watch(writeStored(ledgers, RESTORED_META, null))
  }
}
