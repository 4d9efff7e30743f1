/**
 * Implements HotPocket's `peer_changeset`, with which a contract asks its node to connect to peers or to drop them. The
 * request is ignored unless the operator has set "contractpeers", and the number and rate of dials are limited.
 */

import type { Logger } from 'pino'
import type { PublicKey } from '../../../base/model/index.ts'
import { TokenBucket } from '../../../base/util/rates/token-bucket.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { type NodeConfig, peerToMultiaddr } from '../../../config/index.ts'
import type { ContractRunner, PeerChanges } from '../../../contract/index.ts'
import type { Network } from '../../../network/index.ts'
import type { Chain } from '../driver/chain.ts'

/** A contract can add at most this many peers. It may dial that many in a burst, and then one per second. */
const PEERS_MAX = 128

export interface ContractPeersOptions {
  config: { contract: Pick<NodeConfig['contract'], 'choosesPeers'> }
  runner: Pick<ContractRunner, 'onPeerChanges'>
  network: Pick<Network, 'connect' | 'disconnect' | 'connected'>
  chain: Pick<Chain, 'isValidator'>
  log: Logger
}

/** Makes the network obey a contract's `peer_changeset`, if the operator allows that. */
export function connectContractPeers(options: ContractPeersOptions): void {
  const peers = new ContractPeers(options)
  options.runner.onPeerChanges = (changes) => peers.change(changes)
}

/** The contract can drop only peers that it has added, and never a validator. */
class ContractPeers {
  readonly #options: ContractPeersOptions
  /** The peers by multiaddr. The key is null during the dial. */
  readonly #added = new Map<string, { key: PublicKey | null; isNew: boolean }>()
  readonly #dials = new TokenBucket(1, PEERS_MAX)
  #hasRefused = false

  constructor(options: ContractPeersOptions) {
    this.#options = options
  }

  change({ add, remove }: PeerChanges): void {
    const { config, network, log } = this.#options
    if (!config.contract.choosesPeers) {
      if (!this.#hasRefused) log.info('the contract asks to change peers, which is ignored: "contractpeers" allows it')
      this.#hasRefused = true
      return
    }
    const wanted = toMultiaddrs(add)
    const unwanted = remove === '*' ? [...this.#added.keys()] : toMultiaddrs(remove)
    for (const address of unwanted) if (!wanted.includes(address)) this.#drop(address)
    const connected = new Set(network.connected())
    for (const [address, { key }] of this.#added) if (key !== null && !connected.has(key)) this.#added.delete(address)
    for (const address of wanted) {
      if (this.#added.has(address) || this.#added.size >= PEERS_MAX || !this.#dials.take()) continue
      void this.#dial(address, connected)
    }
  }

  async #dial(address: string, connected: ReadonlySet<PublicKey>): Promise<void> {
    const { network, log } = this.#options
    this.#added.set(address, { key: null, isNew: false })
    try {
      const key = await network.connect(address)
      const isStillWanted = this.#added.has(address)
      this.#added.set(address, { key, isNew: !connected.has(key) })
      if (!isStillWanted) this.#drop(address)
    } catch (error) {
      this.#added.delete(address)
      log.info(`the contract's peer ${address} was not reached: ${messageOf(error)}`)
    }
  }

  #drop(address: string): void {
    const { network, chain } = this.#options
    const peer = this.#added.get(address)
    this.#added.delete(address)
    if (peer?.key && peer.isNew && !chain.isValidator(peer.key)) network.disconnect(peer.key, 'removed by the contract')
  }
}

const toMultiaddrs = (addresses: string[]): string[] => addresses.flatMap((text) => peerToMultiaddr(text) ?? [])
