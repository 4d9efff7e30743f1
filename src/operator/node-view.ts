/**
 * The components of a running node, as the code in src/operator uses them. node.ts supplies this object, so that this
 * folder need not import the composition root. A few queries about the quorum that several files share are here too.
 */

import type { PublicKey } from '../base/model/index.ts'
import type { StrayErrors } from '../base/util/stray-errors.ts'
import { quorumOf } from '../consensus/quorum.ts'
import type { Engine, NodeContext } from '../engine/api/engine.ts'
import type { Governance } from '../governance/open.ts'
import type { IntegrationStore } from '../users/integrations/store.ts'
import type { Users } from '../users/open.ts'
import type { QuorumStatus } from './admin-api/index.ts'
import type { Lateness } from './diagnosis/lateness.ts'

/** The parts of a running node that operators see. */
export interface NodeView extends NodeContext, Governance, Pick<Users, 'gateway' | 'reads' | 'webhooks'> {
  readonly engine: Engine
  readonly integrations: IntegrationStore
  readonly lateness: Lateness
  readonly startedAtMs: number
  readonly strayErrors: Pick<StrayErrors, 'count' | 'last'>
}

/**
 * The quorum of the config that the node shows. The engine has the next config a moment earlier, while its ledger is
 * being stored, and that quorum does not fit these validators.
 */
export function quorumNeeded({ chain: { agreed } }: Pick<NodeView, 'chain'>): number {
  return quorumOf(agreed.unl.length, agreed.threshold)
}

/** Counts the connected validators, including this node if it is a validator. */
export function validatorsPresent(node: Pick<NodeView, 'chain' | 'engine' | 'publicKey'>): number {
  return node.engine.status.connectedValidators.length + (node.chain.agreed.unl.includes(node.publicKey) ? 1 : 0)
}

/** Lists the validators that are not connected to this node. */
export function missingValidators(node: Pick<NodeView, 'chain' | 'engine' | 'publicKey'>): PublicKey[] {
  const present = new Set([...node.engine.status.connectedValidators, node.publicKey])
  return node.chain.agreed.unl.filter((key) => !present.has(key))
}

export function quorumStatus(node: NodeView): QuorumStatus {
  const { agreed } = node.chain
  const missing = missingValidators(node)
  return { needed: quorumNeeded(node), present: validatorsPresent(node), validators: agreed.unl.length, missing }
}

/** True if a program runs here in a sandbox without a network. */
export function isConfined({ engine, config }: Pick<NodeView, 'engine' | 'config'>): boolean {
  return engine.status.contract.sandbox.active && config.contract.sandbox.network === 'none'
}
