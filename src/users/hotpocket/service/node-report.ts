/**
 * Reports this node's status to HotPocket 0.6 clients in that protocol's terms. It answers their `stat` and `lcl` (last
 * closed ledger) requests, and publishes events when a ledger closes or the validator list, sync state or connectivity
 * changes.
 */

import type { Ledger } from '../../../base/model/index.ts'
import type { NodeConfig } from '../../../config/index.ts'
import type { AgreedChain, Engine, LedgerListener } from '../../../engine/api/engine.ts'
import type { Network } from '../../../network/index.ts'
import type { SharedLedgers } from '../../../storage/ledger/index.ts'
import type { Reads } from '../../index.ts'
import type { Audience } from '../audience.ts'
import { HP_VERSION, keyBytes, type Message } from '../values.ts'
import { ledgerFields, shownHash } from './ledger-fields.ts'

const POLL_MS = 1000
const PEERS_SHOWN = 100
const DIRECT_ADDRESS = /^\/(?:ip4|ip6|dns[46]?)\/([\w.:-]+)\/tcp\/(\d+)(?!.*p2p-circuit)/

export interface NodeReportOptions {
  config: NodeConfig
  ledgers: SharedLedgers
  chain: AgreedChain
  network: Network
  engine: Engine
  reads: Reads
  signal: AbortSignal
}

export class NodeReport implements LedgerListener {
  readonly #node: NodeReportOptions
  readonly #audience: Audience
  /** The values that were last published, so that only changes are sent. */
  readonly #lastAnnounced: { unl: string; vote: string; connectivity: string }
  /**
   * The peers' addresses, cached until the next poll. Listing them costs the node far more than a request costs a user.
   */
  #addresses: string[] | null = null

  constructor(node: NodeReportOptions, audience: Audience) {
    this.#node = node
    this.#audience = audience
    this.#lastAnnounced = { unl: node.chain.agreed.unl.join(), vote: 'unknown', connectivity: '' }
    const timer = setInterval(() => this.#poll(), POLL_MS)
    node.signal.addEventListener('abort', () => clearInterval(timer))
  }

  lcl(): Message {
    const { seq, hash } = this.#node.ledgers.tip()
    return { ledger_seq_no: seq, ledger_hash: shownHash(seq, hash) }
  }

  stat(): Message {
    const { config, chain, ledgers, reads } = this.#node
    this.#addresses ??= this.#listAddresses()
    return {
      hp_version: HP_VERSION,
      ...this.lcl(),
      vote_status: this.#voteStatus(),
      round_time: chain.agreed.roundtimeMs,
      contract_execution_enabled: true,
      read_requests_enabled: reads.isEnabled,
      is_full_history_node: config.history === 'full' && ledgers.first() <= 1,
      weakly_connected: this.#lacksQuorum(),
      current_unl: chain.agreed.unl.map(keyBytes),
      peers: this.#addresses
    }
  }

  ledgerClosed(ledger: Ledger): void {
    this.#audience.publish('ledger_event', () => ({ event: 'ledger_created', ledger: ledgerFields(ledger) }))
    const unl = ledger.config?.unl
    if (unl !== undefined && this.#noteChange('unl', unl.join())) {
      this.#audience.publish('unl_change', () => ({ unl: unl.map(keyBytes) }))
    }
  }

  #poll(): void {
    this.#addresses = null
    const vote = this.#voteStatus()
    if (this.#noteChange('vote', vote))
      this.#audience.publish('ledger_event', () => ({ event: 'vote_status', vote_status: vote }))
    const health = {
      event: 'connectivity',
      peer_count: this.#node.network.connected().length,
      weakly_connected: this.#lacksQuorum()
    }
    if (this.#noteChange('connectivity', JSON.stringify(health))) this.#audience.publish('health_event', () => health)
  }

  #noteChange(subject: 'unl' | 'vote' | 'connectivity', value: string): boolean {
    const before = this.#lastAnnounced[subject]
    this.#lastAnnounced[subject] = value
    return before !== value
  }

  #voteStatus(): string {
    const { status } = this.#node.engine
    if (status.diverged !== null || status.isCatchingUp) return 'desync'
    if (this.#lacksQuorum()) return 'unreliable'
    return status.awaitsFirstLedger ? 'unknown' : 'synced'
  }

  #lacksQuorum(): boolean {
    const { status } = this.#node.engine
    return status.connectedValidators.length + Number(status.isValidator) < status.quorum
  }

  /** A restricted node tells no stranger where its peers are, and users are strangers. */
  #listAddresses(): string[] {
    const { config, network } = this.#node
    if (config.network.restrict) return []
    const found = network.peers().flatMap(({ connected, addresses }) => {
      const [, host, port] = addresses.map((address) => DIRECT_ADDRESS.exec(address)).find(Boolean) ?? []
      return connected && host !== undefined ? `${host.includes(':') ? `[${host}]` : host}:${port}` : []
    })
    return found.slice(0, PEERS_SHOWN)
  }
}
