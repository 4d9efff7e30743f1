/**
 * How the agreed config changes. An approval is an operator's vote for one change, such as adding a validator. It
 * travels in the validator's proposals, or in a signed approval list that other validators' proposals carry.
 * `closeLedger` applies every approval that a quorum has given, in a fixed order, so that all nodes get the same
 * config.
 */

import { CONFIG_NUMBERS } from '../base/codec/approvals.ts'
import { CodecError } from '../base/codec/canonical.ts'
import { checkConsensusConfig } from '../base/codec/genesis.ts'
import { checkKey } from '../base/crypto/index.ts'
import { numberOf, withNumber } from '../base/model/config-numbers.ts'
import type { ApprovalList, ConfigApproval, ConsensusConfig, Hash, Proposal } from '../base/model/index.ts'
import { quorumOf } from './quorum.ts'

/** An approval of this hash leads back to the original program, which each node's hp.cfg names. */
export const ORIGINAL_PROGRAM: Hash = '0'.repeat(64)

const KINDS: Record<ConfigApproval['kind'], number> = {
  'add-validator': 1,
  'remove-validator': 2,
  set: 3,
  program: 4,
  wire: 5
}

/** Equal approvals have equal names. */
function nameOf(approval: ConfigApproval): string {
  if (approval.kind === 'set') return `${approval.name} ${approval.value}`
  if (approval.kind === 'wire') return `wire ${approval.version}`
  return `${approval.kind} ${approval.kind === 'program' ? approval.hash : approval.key}`
}

/** The order in which approvals stand in a proposal and are applied: by kind, then by key or by number of the field. */
export function compareApprovals(a: ConfigApproval, b: ConfigApproval): number {
  if (a.kind !== b.kind) return KINDS[a.kind] - KINDS[b.kind]
  if (a.kind === 'set' && b.kind === 'set') return CONFIG_NUMBERS[a.name] - CONFIG_NUMBERS[b.name] || a.value - b.value
  const first = nameOf(a)
  const second = nameOf(b)
  if (first === second) return 0
  return first < second ? -1 : 1
}

/** True if `config` already contains the approved change. */
export function isFulfilled(approval: ConfigApproval, config: ConsensusConfig): boolean {
  if (approval.kind === 'set') return numberOf(config, approval.name) === approval.value
  if (approval.kind === 'program') return (config.program ?? ORIGINAL_PROGRAM) === approval.hash
  if (approval.kind === 'wire') return (config.wireVersion ?? 0) >= approval.version
  return config.unl.includes(approval.key) === (approval.kind === 'add-validator')
}

/** A proposal or an approval list. */
type Supporter = Pick<Proposal, 'approvals'>

/** What the last ledger says about the approval lists that count in the next. */
export interface ApprovalTip {
  seq: number
  timeMs: number
  configHash: Hash
}

/** True if the list counts in the ledger after `tip`, which closes under `config`. */
export function isCurrent(list: ApprovalList, tip: ApprovalTip, config: ConsensusConfig): boolean {
  const isLive = tip.seq < list.untilSeq || tip.timeMs <= list.untilMs
  return isLive && list.configHash === tip.configHash && config.unl.includes(list.validator)
}

/**
 * What each validator approves: its proposal says so if the candidate has one, and otherwise its newest list that is carried.
 * All those lists are current, because the core takes no proposal with another.
 *
 * @param candidate sorted by validator, since the first of two equally new lists counts
 */
function findSupporters(candidate: Proposal[]): Supporter[] {
  const lists = new Map<string, ApprovalList>()
  for (const list of candidate.flatMap(({ carried = [] }) => carried)) {
    if (list.untilSeq > (lists.get(list.validator)?.untilSeq ?? -1)) lists.set(list.validator, list)
  }
  for (const { validator } of candidate) lists.delete(validator)
  return [...candidate, ...lists.values()]
}

/**
 * Chooses the lists for a proposal with the approvals `own`: those with an approval that has a quorum and can be applied. It
 * takes all such lists and not just a quorum, because a liar's proposal can take back what its list says.
 */
export function chooseCarried(lists: ApprovalList[], own: ConfigApproval[], config: ConsensusConfig): ApprovalList[] {
  const changed = applyAgreed(config, [...lists, { approvals: own }], quorumOf(config.unl.length, config.threshold))
  return lists.filter(({ approvals }) =>
    approvals.some((approval) => isFulfilled(approval, changed) && !isFulfilled(approval, config))
  )
}

/** Returns each distinct approval, with the number of validators that have given it. */
export function countApprovals(supporters: Supporter[]): { approval: ConfigApproval; count: number }[] {
  const carried = new Map<string, { approval: ConfigApproval; count: number }>()
  for (const { approvals } of supporters) {
    for (const approval of approvals) {
      const name = nameOf(approval)
      const entry = carried.get(name)
      if (entry === undefined) carried.set(name, { approval, count: 1 })
      else entry.count += 1
    }
  }
  return [...carried.values()]
}

/**
 * Applies the approvals that at least `quorum` validators have. Returns null if the config stays. A smaller number would
 * let faulty validators make a change. Contrary approvals never both pass, because two quorums share an honest validator.
 */
export function changeConfig(config: ConsensusConfig, candidate: Proposal[], quorum: number): ConsensusConfig | null {
  const changed = applyAgreed(config, findSupporters(candidate), quorum)
  return changed === config ? null : changed
}

function applyAgreed(config: ConsensusConfig, supporters: Supporter[], quorum: number): ConsensusConfig {
  const agreed = countApprovals(supporters).flatMap(({ approval, count }) => (count >= quorum ? [approval] : []))
  return applyApprovals(config, agreed)
}

/**
 * Applies the approvals that keep `config` valid. A refused approval is retried after the others, because a pair like
 * roundtime and minroundtime may be valid in only one order.
 */
export function applyApprovals(config: ConsensusConfig, approvals: ConfigApproval[]): ConsensusConfig {
  let current = config
  let left = approvals.filter((approval) => !isFulfilled(approval, config)).sort(compareApprovals)
  for (;;) {
    const refused: ConfigApproval[] = []
    for (const approval of left) {
      const next = applyApproval(current, approval)
      if (!addsWeakKey(approval) && isValid(next)) current = next
      else refused.push(approval)
    }
    if (refused.length === 0 || refused.length === left.length) return current
    left = refused
  }
}

function applyApproval(config: ConsensusConfig, approval: ConfigApproval): ConsensusConfig {
  if (approval.kind === 'set') return withNumber(config, approval.name, approval.value)
  if (approval.kind === 'program') {
    const { program: _, ...original } = config
    return approval.hash === ORIGINAL_PROGRAM ? original : { ...original, program: approval.hash }
  }
  if (approval.kind === 'wire') return { ...config, wireVersion: approval.version }
  const others = config.unl.filter((key) => key !== approval.key)
  return { ...config, unl: approval.kind === 'remove-validator' ? others : [...others, approval.key].sort() }
}

/** Anybody could vote with a weak key, and nodes would disagree on whether the vote counts. */
function addsWeakKey(approval: ConfigApproval): boolean {
  return approval.kind === 'add-validator' && checkKey(approval.key) !== null
}

function isValid(config: ConsensusConfig): boolean {
  try {
    checkConsensusConfig(config)
    return true
  } catch (error) {
    if (error instanceof CodecError) return false
    throw error
  }
}
