import type { TargetEntry } from '../engine/target.ts'
import { adapterTargets } from './adapters.ts'
import { backupTargets } from './backup.ts'
import { callTargets } from './calls.ts'
import { codecTargets } from './codec.ts'
import { configTargets } from './config.ts'
import { consensusTargets } from './consensus.ts'
import { contractTargets } from './contract.ts'
import { differenceTargets } from './differences.ts'
import { eventTargets } from './events.ts'
import { gossipTargets } from './gossip.ts'
import { hotPocketUserTargets } from './hotpocket-users.ts'
import { httpTargets } from './http.ts'
import { interfaceTargets } from './interfaces.ts'
import { ledgerTargets } from './ledger.ts'
import { networkTargets } from './network.ts'
import { nodeTargets } from './node.ts'
import { receiptTargets } from './receipts.ts'
import { requestBatchTargets } from './request-batches.ts'
import { rolloutTargets } from './rollout.ts'
import { stateTargets } from './state.ts'
import { userTargets } from './users.ts'

/** Every target. docs/development/faults.md says how to add one. */
export const TARGETS: readonly TargetEntry[] = [
  ...codecTargets,
  ...requestBatchTargets,
  ...consensusTargets,
  ...nodeTargets,
  ...differenceTargets,
  ...rolloutTargets,
  ...receiptTargets,
  ...ledgerTargets,
  ...backupTargets,
  ...stateTargets,
  ...networkTargets,
  ...gossipTargets,
  ...contractTargets,
  ...userTargets,
  ...eventTargets,
  ...callTargets,
  ...httpTargets,
  ...hotPocketUserTargets,
  ...configTargets,
  ...adapterTargets,
  ...interfaceTargets
]
