/**
 * Raises the network's wire version automatically after a rolling update. The wire version is the version of the
 * protocol and of the consensus rules, and is part of the agreed config. Once all validators are connected and support
 * a newer version, this validator approves it in its proposals. It does not wait for absent validators to approve
 * `WIRE.oldestPeer`, because one that lacks that version could not connect anyway. The version in force also sets the oldest
 * release that may connect. "Wire versions" in protocols/network.md has the rules.
 */

import type { Logger } from 'pino'
import type { ConfigApproval, Ledger, PublicKey } from '../base/model/index.ts'
import { WIRE, wireOf } from '../base/model/wire.ts'
import { abbreviate } from '../base/util/format.ts'
import { NodeError } from '../base/util/node-error.ts'
import type { AgreedChain, Engine, LedgerListener } from '../engine/api/engine.ts'
import type { Network } from '../network/index.ts'
import type { ApprovalSource } from './approvals.ts'

type WireNetwork = Pick<Network, 'peer' | 'dropOutdated'>

/** Approves the newest wire version that every validator supports. */
export class WireUpgrade implements LedgerListener, ApprovalSource {
  readonly #chain: Pick<AgreedChain, 'agreed' | 'isValidator'>
  readonly #self: PublicKey
  readonly #log: Logger
  #network: WireNetwork | null = null
  #version: number
  /** The version that this validator approves, or 0. */
  #approved = 0

  constructor(chain: Pick<AgreedChain, 'agreed' | 'isValidator'>, self: PublicKey, log: Logger) {
    this.#chain = chain
    this.#self = self
    this.#log = log
    this.#version = this.#readVersion()
  }

  /** Attaches the network. It is built after this object, because it asks this object which peers to accept. */
  connect(network: WireNetwork): void {
    this.#network = network
  }

  /** Returns the oldest wire version with which this peer may connect. */
  oldestFor(peer: PublicKey): number {
    if (this.#chain.isValidator(peer)) return this.#version
    return Math.max(this.#version, this.#approved)
  }

  approvals(others: readonly ConfigApproval[]): ConfigApproval[] {
    if (this.#version >= WIRE.newest) return []
    const before = this.#approved
    const common = Math.min(WIRE.newest, ...this.#listValidators(others).map((key) => this.#versionOf(key)))
    const isPossible = this.#chain.isValidator(this.#self) && common > this.#version
    this.#approved = isPossible ? common : 0
    // Disconnect older observers before the ledger that they could not read, so that they learn the reason.
    if (this.#approved > before) this.#network?.dropOutdated()
    return isPossible ? [{ kind: 'wire', version: common }] : []
  }

  /** Requests a ledger immediately if an upgrade is approved, so that it takes no idle round. */
  hasten(own: readonly ConfigApproval[], engine: Pick<Engine, 'requestLedger'>): void {
    if (own.some(({ kind }) => kind === 'wire')) engine.requestLedger()
  }

  ledgerClosed({ config, header }: Ledger): void {
    if (config === null || wireOf(config) === this.#version) return
    this.#version = this.#readVersion()
    this.#log.info(`ledger ${header.seq} moves the network to wire version ${this.#version}`)
    this.#network?.dropOutdated()
  }

  /** Names the validators that keep the network on an old version. Returns null if there are none. */
  describeDelay(approvals: readonly ConfigApproval[]): string | null {
    if (this.#version >= WIRE.newest) return null
    const next = this.#version + 1
    const lagging = this.#listValidators(approvals).filter((key) => this.#versionOf(key) < next)
    if (lagging.length === 0) return null
    const names = lagging.map((key) => {
      const version = this.#network?.peer(key).wireVersion ?? null
      return `${abbreviate(key)} (${version === null ? 'not connected' : `speaks ${version}`})`
    })
    return `the network stays at wire version ${this.#version}, with the rules of an older release, until all validators speak ${next}: upgrade, start or remove ${names.join(', ')}`
  }

  /**
   * Lists the validators and the approved candidates. One ledger could otherwise add a candidate and also move to a
   * version that it lacks.
   */
  #listValidators(approvals: readonly ConfigApproval[]): PublicKey[] {
    const coming = approvals.flatMap((approval) => (approval.kind === 'add-validator' ? [approval.key] : []))
    return [...this.#chain.agreed.unl, ...coming]
  }

  /** Returns the newest wire version that a node is known to support. */
  #versionOf(key: PublicKey): number {
    return key === this.#self ? WIRE.newest : (this.#network?.peer(key).wireVersion ?? WIRE.oldestPeer)
  }

  #readVersion(): number {
    const version = wireOf(this.#chain.agreed)
    if (version <= WIRE.newest) return version
    throw new NodeError(
      `the network is at wire version ${version}, and this release speaks ${WIRE.newest}: update hp-p2p`
    )
  }
}
