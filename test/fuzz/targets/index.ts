import type { TargetEntry } from '../engine/target.js'
import { adapterTargets } from './adapters.js'
import { backupTargets } from './backup.js'
import { callTargets } from './calls.js'
import { codecTargets } from './codec.js'
import { configTargets } from './config.js'
import { consensusTargets } from './consensus.js'
import { contractTargets } from './contract.js'
import { differenceTargets } from './differences.js'
import { eventTargets } from './events.js'
import { gossipTargets } from './gossip.js'
import { hotPocketUserTargets } from './hotpocket-users.js'
import { httpTargets } from './http.js'
import { interfaceTargets } from './interfaces.js'
import { ledgerTargets } from './ledger.js'
import { networkTargets } from './network.js'
import { nodeTargets } from './node.js'
import { receiptTargets } from './receipts.js'
import { requestBatchTargets } from './request-batches.js'
import { rolloutTargets } from './rollout.js'
import { stateTargets } from './state.js'
import { userTargets } from './users.js'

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
