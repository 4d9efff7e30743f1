/**
 * The components of a running node, as the code in src/operator uses them. node.ts supplies this object, so that this
 * folder need not import the composition root. A few queries about the quorum that several files share are here too.
 */

import type { Logger } from 'pino'
import type { Genesis, Hash, PublicKey } from '../base/model/index.js'
import type { StrayErrors } from '../base/util/stray-errors.js'
import { quorumOf } from '../consensus/quorum.js'
import type { ContractRunner } from '../contract/index.js'
import type { NodeConfig } from '../engine/config/index.js'
import type { LedgerStore } from '../engine/ledger/index.js'
import type { CloseTimes } from '../engine/replication/close-times.js'
import type { Differences } from '../engine/replication/differences/differences.js'
import type { Chain } from '../engine/replication/driver/chain.js'
import type { ConsensusDriver } from '../engine/replication/driver/consensus-driver.js'
import type { ProposalPool } from '../engine/replication/driver/proposal-pool.js'
import type { Backlog } from '../engine/replication/execution/backlog.js'
import type { Executor } from '../engine/replication/execution/executor.js'
import type { StateRepair } from '../engine/replication/execution/state-repair.js'
import type { PeerChoice } from '../engine/replication/fetch/peer-choice.js'
import type { FileWatch } from '../engine/replication/file-watch.js'
import type { Backfill } from '../engine/replication/history/backfill.js'
import type { CatchUp } from '../engine/replication/history/catch-up.js'
import type { ForkWatch } from '../engine/replication/history/fork-watch.js'
import type { Scrub } from '../engine/replication/history/scrub.js'
import type { UserInputs } from '../engine/replication/inputs/user-inputs.js'
import type { NetworkClock } from '../engine/replication/network-clock.js'
import type { Recoveries } from '../engine/replication/recovery/recoveries.js'
import type { RestoreGate } from '../engine/replication/recovery/restore-gate.js'
import type { StateStore } from '../engine/state/index.js'
import type { Approvals } from '../governance/approvals.js'
import type { Programs } from '../governance/deploy/programs.js'
import type { Trials } from '../governance/deploy/trials.js'
import type { Guests } from '../governance/guests.js'
import type { Invitations } from '../governance/invitations.js'
import type { WireUpgrade } from '../governance/wire-upgrade.js'
import type { Network } from '../network/index.js'
import type { IntegrationStore } from '../users/integrations/store.js'
import type { ContractReads } from '../users/reads/service/contract-reads.js'
import type { Gateway } from '../users/server/service/gateway.js'
import type { Webhooks } from '../users/webhooks/service/webhooks.js'
import type { QuorumStatus } from './admin-api/index.js'
import type { Lateness } from './diagnosis/lateness.js'
import type { OwnNonVotingReasons } from './diagnosis/own-non-voting-reasons.js'

/** The parts of a running node that operators see. */
export interface NodeView {
  readonly config: NodeConfig
  readonly publicKey: PublicKey
  readonly networkId: Hash
  readonly genesis: Genesis
  readonly chain: Chain
  readonly clock: NetworkClock
  readonly recoveries: Recoveries
  readonly forks: ForkWatch
  readonly restoreGate: RestoreGate
  readonly approvals: Approvals
  readonly programs: Programs
  readonly trials: Trials
  readonly invitations: Invitations
  readonly guests: Guests
  readonly integrations: IntegrationStore
  readonly webhooks: Webhooks
  readonly nonVotingReasons: OwnNonVotingReasons
  readonly lateness: Lateness
  readonly wire: WireUpgrade
  readonly state: StateStore
  readonly log: Logger
  readonly startedAtMs: number
  readonly files: Pick<FileWatch, 'rescued' | 'failures' | 'lostTables'>
  readonly strayErrors: Pick<StrayErrors, 'count' | 'last'>
  /** Aborted when the node stops. */
  readonly signal: AbortSignal
  readonly ledgers: LedgerStore
  readonly network: Network
  readonly driver: ConsensusDriver
  readonly pool: ProposalPool
  readonly executor: Executor
  readonly differences: Differences
  readonly backlog: Backlog
  readonly stateRepair: StateRepair
  readonly catchUp: CatchUp
  readonly scrub: Scrub
  readonly backfill: Backfill
  readonly users: UserInputs
  readonly gateway: Gateway
  readonly reads: ContractReads
  readonly runner: ContractRunner
  readonly closes: CloseTimes
  readonly peers: PeerChoice
}

/**
 * The quorum of the config that the node shows. The driver has the next config a moment earlier, while its ledger is
 * being stored, and that quorum does not fit these validators.
 */
export function quorumNeeded({ chain: { agreed } }: Pick<NodeView, 'chain'>): number {
  return quorumOf(agreed.unl.length, agreed.threshold)
}

/** Counts the connected validators, including this node if it is a validator. */
function validatorsPresent(node: NodeView): number {
  return node.peers.validators().length + (node.chain.agreed.unl.includes(node.publicKey) ? 1 : 0)
}

/** Lists the validators that are not connected to this node. */
export function missingValidators(node: Pick<NodeView, 'chain' | 'peers' | 'publicKey'>): PublicKey[] {
  const present = new Set([...node.peers.validators(), node.publicKey])
  return node.chain.agreed.unl.filter((key) => !present.has(key))
}

export function quorumStatus(node: NodeView): QuorumStatus {
  const { agreed } = node.chain
  const missing = missingValidators(node)
  return { needed: quorumNeeded(node), present: validatorsPresent(node), validators: agreed.unl.length, missing }
}
