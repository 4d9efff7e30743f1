/**
 * Wires `NplBridge` to the contract runner and the network. The party line is the channel on which the validators'
 * contract instances exchange messages during an execution.
 */

import type { Logger } from 'pino'
import type { Signer } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import type { ContractRunner } from '../../../contract/index.ts'
import type { Network } from '../../../network/index.ts'
import type { LedgerStore } from '../../../storage/ledger/index.ts'
import type { Chain } from '../driver/chain.ts'
import type { PeerChoice } from '../fetch/peer-choice.ts'
import { NplBridge } from './npl-bridge.ts'

interface Parts {
  networkId: Hash
  signer: Signer
  ledgers: LedgerStore
  chain: Chain
  runner: ContractRunner
  network: Network
  peers: PeerChoice
  log: Logger
}

/** Connects the contract's party line to the gossip topic `npl`, in both directions. */
export function connectPartyLine({ networkId, signer, ledgers, chain, runner, network, peers, log }: Parts): NplBridge {
  const bridge = new NplBridge({
    networkId,
    signer,
    log,
    tipSeq: () => ledgers.tip().seq,
    isValidator: (key) => chain.isValidator(key),
    publish: (bytes, again) => peers.publish('npl', bytes, again),
    observers: () => network.connected().filter((key) => !chain.isValidator(key)),
    repeatTo: (peer, bytes) => network.repeatTo(peer, 'npl', bytes),
    deliver: (message) => runner.deliverNpl(message)
  })
  runner.onNpl = (message, to) => bridge.send(message, to)
  runner.tipSeq = () => ledgers.tip().seq
  runner.setNplPeers(() => peers.validators())
  network.onGossip('npl', (bytes, from) => bridge.receive(bytes, from))
  return bridge
}
