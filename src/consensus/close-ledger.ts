/**
 * The state transition of the chain: builds the next ledger (block) from the last one and a set of proposals.
 *
 * Validators vote only on a ledger's hash, and each builds the ledger itself, so everything here must be deterministic.
 * `closeLedger` derives from the proposals the ledger's time, the agreed result of the previous execution, any change
 * of the config, the inputs and their order, and the list of users. A set of proposals that makes one ledger is called
 * a candidate. `LedgerTip` is all that the function needs to know of the chain so far.
 *
 * protocols/consensus.md, "closeLedger", specifies the rules.
 */

import {
  configHashOf,
  EMPTY_OUTPUTS_ROOT,
  inputsHashOf,
  ledgerHashOf,
  retryHashOf,
  usersHashOf
} from '../base/codec/ledger.ts'
import { LIMITS } from '../base/codec/limits.ts'
import { REQUEST_BATCH } from '../base/codec/request-batch.ts'
import { blake3Hex } from '../base/crypto/index.ts'
import type {
  AgreedResult,
  ConsensusConfig,
  ExecutionResult,
  Hash,
  Ledger,
  LedgerInput,
  Proposal,
  ProposalInput,
  PublicKey
} from '../base/model/index.ts'
import { isBatch, isSigned, requestsIn } from '../base/model/inputs/index.ts'
import { carriedIn, workOf } from '../base/model/retry.ts'
import { WIRE, wireOf } from '../base/model/wire.ts'
import { changeConfig } from './approvals.ts'
import { keepStrictAnswers } from './certainty.ts'
import { advanceDedupLog, type DedupLog, dedupLogAt, linkAfter } from './dedup-log.ts'
import { roomBeside } from './input-room.ts'
import { advanceNonces, isPremature, isStale, NO_NONCES, type Nonces, orderByNonce } from './nonces.ts'
import { quorumOf, safeFaults, supportNeeded } from './quorum.ts'
import { admitBatches, orderBatches } from './request-batches.ts'
import { chooseLanes, planRetries, type RetryPlan, type Unsettled, unsettledOf } from './retries.ts'
import { applyTrial, isOnTrial } from './trial.ts'

/** The facts about the last ledger that the next ledger builds on. */
export interface LedgerTip {
  networkId: Hash
  seq: number
  hash: Hash
  timeMs: number
  /** Agreed state root after the execution of seq - 1. */
  stateRoot: Hash
  configHash: Hash
  /** The number of inputs that the ledger executes. */
  inputCount: number
  /** The forwarded inputs that recent ledgers took and that have not expired, each with its last valid ledger. */
  forwarded: ReadonlyMap<Hash, number>
  nonces: Nonces
  hasSignedInputs: boolean
  /** The deduplication log: the ids of the request batches that recent ledgers have included. */
  taken: DedupLog
  /** The inputs that may have to run again (see retries.ts). If it is absent, nothing is retried. */
  unsettled?: Unsettled
}

const NONE: ReadonlyMap<Hash, number> = new Map()

/**
 * Builds the tip for `ledger`. Its deduplication log has no records yet: `extendDedupLog` adds them.
 *
 * @param before the previous `LIMITS.forwardLedgers` ledgers, in any order; older ledgers are not needed
 */
export function tipOf(ledger: Ledger, before: readonly Pick<Ledger, 'header' | 'inputs'>[] = []): LedgerTip {
  const { seq } = ledger.header
  const forwarded = new Map<Hash, number>()
  for (const { inputs } of [...before, ledger]) {
    for (const { id, untilSeq } of inputs) if (untilSeq > seq) forwarded.set(id, untilSeq)
  }
  const nonces = [...before]
    .sort((a, b) => a.header.seq - b.header.seq)
    .reduce((known, { header, inputs }) => advanceNonces(known, header.seq, inputs), NO_NONCES)
  return describeTip(ledger, forwarded.size === 0 ? NONE : forwarded, nonces, dedupLogAt(ledger.header.taken))
}

/** Advances `tip` by `ledger`. */
export function nextTip(tip: LedgerTip, ledger: Ledger): LedgerTip {
  const { seq } = ledger.header
  const hasNew = ledger.inputs.some(({ untilSeq }) => untilSeq > seq)
  const taken = advanceDedupLog(tip.taken, ledger)
  if (!hasNew && tip.forwarded.size === 0) return describeTip(ledger, NONE, tip.nonces, taken)
  const forwarded = new Map<Hash, number>()
  for (const [id, untilSeq] of tip.forwarded) if (untilSeq > seq) forwarded.set(id, untilSeq)
  for (const { id, untilSeq } of ledger.inputs) if (untilSeq > seq) forwarded.set(id, untilSeq)
  return describeTip(ledger, forwarded, tip.nonces, taken)
}

function describeTip(
  ledger: Ledger,
  forwarded: ReadonlyMap<Hash, number>,
  noncesBefore: Nonces,
  taken: DedupLog
): LedgerTip {
  return {
    networkId: ledger.header.networkId,
    seq: ledger.header.seq,
    hash: ledger.hash,
    timeMs: ledger.header.timeMs,
    stateRoot: ledger.header.result.stateRoot,
    configHash: ledger.header.result.configHash,
    inputCount: workOf(ledger).length,
    forwarded,
    nonces: advanceNonces(noncesBefore, ledger.header.seq, ledger.inputs),
    hasSignedInputs: ledger.inputs.some(isSigned),
    taken,
    unsettled: unsettledOf(ledger)
  }
}

/**
 * Builds the ledger that follows `tip`. The function is pure, so all nodes with the same candidate get the same ledger.
 *
 * @param proposals the candidate: at least a quorum of distinct validators, all for tip.seq + 1 and tip.hash
 * @param config the config in force, whose hash is tip.configHash
 */
export function closeLedger(tip: LedgerTip, proposals: Proposal[], config: ConsensusConfig): Ledger {
  const candidate = [...proposals].sort((a, b) => compare(a.validator, b.validator))
  const timeMs = Math.max(tip.timeMs + 1, median(candidate.map((proposal) => proposal.timeMs)))
  const { result, support, requested } = agreeOnResult(tip, candidate, config)
  const approved = changeConfig(requested ?? config, candidate, quorumOf(config.unl.length, config.threshold))
  const next = applyTrial(
    config,
    approved ? keepStrictAnswers(config, approved, tip.seq + 1) : requested,
    result.status
  )
  // Approvals may undo a change that the contract has requested, and the config then stays as it is.
  const changed = next === null || configHashOf(next) === tip.configHash ? null : next
  const plan = planRetries(tip.unsettled, {
    status: result.status,
    reports: candidate.map((proposal) => proposal.result.report),
    needed: safeFaults(config.unl.length, quorumOf(config.unl.length, config.threshold)) + 1,
    timeMs,
    lastTimeMs: tip.timeMs,
    execTimeoutMs: config.execTimeoutMs,
    wire: wireOf(config)
  })
  // The trial ledger of a new program has no inputs, so that no request can make the trial fail or be lost with it. The
  // inputs wait for the next ledger.
  const { inputs, proposer } = isOnTrial(changed)
    ? { inputs: [] }
    : chooseNewInputs(tip, candidate, config, timeMs, plan)
  const retry = plan.groups.length === 0 ? undefined : { groups: plan.groups, turn: plan.turn, proposer }
  const taken = linkAfter(tip.taken.link, tip.seq + 1, inputs)
  const users = chooseUsers(candidate, retry ? [...inputs, ...carriedIn(retry)] : inputs, config.listeners)
  const header = {
    networkId: tip.networkId,
    seq: tip.seq + 1,
    prevHash: tip.hash,
    timeMs,
    usersHash: usersHashOf(users),
    inputsHash: inputsHashOf(inputs),
    result: changed === null ? result : { ...result, configHash: configHashOf(changed) },
    support,
    proposals: candidate.map((proposal) => proposal.hash).sort(compare),
    ...(candidate.some(({ salt }) => salt !== undefined) && { isSalted: true as const }),
    ...(taken && { taken }),
    ...(retry && {
      retry: { hash: retryHashOf(retry), repeats: plan.repeats, runs: !isOnTrial(changed) && inputs.length === 0 }
    })
  }
  return { header, hash: ledgerHashOf(header), users, inputs, ...(retry && { retry }), config: changed }
}

function compare(a: string, b: string): number {
  if (a === b) return 0
  return a < b ? -1 : 1
}

/** Returns the lower median. It lies between two honest values as long as fewer than half of the values are false. */
function median(values: number[]): number {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[Math.floor((sorted.length - 1) / 2)] as number
}

/**
 * Returns how many users without input one validator may bring into a ledger. Each costs every node's contract two
 * descriptors. Equal shares keep a crowd at one node from taking the other nodes' places and time.
 *
 * @param listeners the config's total
 * @param validators the size of the UNL, or of the candidate
 */
export function listenersPerValidator(listeners: number, validators: number): number {
  return Math.ceil(listeners / validators)
}

/** Chooses all users with inputs, and each proposal's first idle users up to its share. */
function chooseUsers(candidate: Proposal[], inputs: LedgerInput[], listeners: number): PublicKey[] {
  const withInputs = new Set(inputs.map(({ user }) => user))
  const others = new Set<PublicKey>()
  for (const { users } of candidate) {
    let left = listenersPerValidator(listeners, candidate.length)
    for (const { key } of users) {
      if (withInputs.has(key)) continue
      if (left <= 0) break
      left--
      others.add(key)
    }
  }
  const places = Math.min(listeners, LIMITS.usersPerLedger - withInputs.size)
  return [...withInputs, ...[...others].sort(compare).slice(0, places)].sort(compare)
}

/** True if the ledgers that close under `config` may agree on a state without its outputs, as HotPocket does. */
export function separatesOutputs(config: ConsensusConfig): boolean {
  return config.interface === 'hotpocket' && wireOf(config) >= WIRE.separateOutputs
}

/**
 * Returns the result with enough support in the candidate, else the state with enough support, else a void result.
 *
 * A state needs the same support as a whole result, so it is as unique and as hard to forge. The whole result comes
 * first, so outputs that have their support are never dropped, and early answers stay true.
 */
function agreeOnResult(
  tip: LedgerTip,
  candidate: Proposal[],
  inForce: ConsensusConfig
): { result: AgreedResult; support: number; requested: ConsensusConfig | null } {
  const { unl, threshold } = inForce
  const needed = supportNeeded(candidate.length, unl.length, quorumOf(unl.length, threshold))
  const results = candidate.map(({ result }) => result)
  const whole = findCommonest(results)
  const isStateOnly = whole.support < needed && separatesOutputs(inForce)
  const { result, support } = isStateOnly ? findCommonest(statesOf(results)) : whole
  if (result === null || support < needed) {
    return {
      result: { status: 'void', stateRoot: tip.stateRoot, outputsRoot: EMPTY_OUTPUTS_ROOT, configHash: tip.configHash },
      support: whole.support,
      requested: null
    }
  }
  const { config = null, report: _, ...agreed } = result
  // The config is agreed with the state, so that a contract never finds one of them changed without the other.
  const requested = inForce.interface === 'hotpocket' && agreed.status === 'ok' ? config : null
  const status = isStateOnly ? 'state-only' : agreed.status
  return { result: { ...agreed, status, configHash: tip.configHash }, support, requested }
}

/** Returns the successful results without their outputs. */
function statesOf(results: ExecutionResult[]): ExecutionResult[] {
  const successful = results.filter(({ status }) => status === 'ok')
  return successful.map((result) => ({ ...result, outputsRoot: EMPTY_OUTPUTS_ROOT }))
}

function findCommonest(results: ExecutionResult[]): { result: ExecutionResult | null; support: number } {
  const counts = new Map<string, number>()
  let commonest: ReturnType<typeof findCommonest> = { result: null, support: 0 }
  for (const result of results) {
    const key = resultKeyOf(result)
    const support = (counts.get(key) ?? 0) + 1
    counts.set(key, support)
    if (support > commonest.support) commonest = { result, support }
  }
  return commonest
}

export function resultKeyOf({ status, stateRoot, outputsRoot, configHash, config }: ExecutionResult): string {
  return `${status} ${stateRoot} ${outputsRoot} ${configHash} ${config !== undefined}`
}

/**
 * Any validator can replay a forwarded input, so a ledger takes it only once and only before it expires. The inputs of
 * a validator's own users come only from that validator, which is responsible for not repeating them.
 */
function mayTake({ seq, forwarded }: LedgerTip, { id, untilSeq }: ProposalInput): boolean {
  if (untilSeq === 0) return true
  return untilSeq > seq && untilSeq <= seq + LIMITS.forwardLedgers && !forwarded.has(id)
}

/** @param batches the ids of the batches that the ledger may take */
function isAdmitted(
  tip: LedgerTip,
  { signedOnly }: ConsensusConfig,
  batches: ReadonlySet<Hash>,
  input: ProposalInput
): boolean {
  switch (input.kind) {
    case 'unsigned':
      return !signedOnly
    case 'signed':
      return !(isStale(tip, input) || isPremature(tip, input))
    case 'batch':
      return batches.has(input.id)
  }
}

/**
 * Returns what is hashed with a user's key to give that user's place. Everybody knows the last ledger, and could try
 * keys until one comes first. Nobody knows the proposals before they are made: they hold the other users' inputs.
 */
function seedOfOrder(tip: LedgerTip, candidate: Proposal[], config: ConsensusConfig): Hash {
  if (wireOf(config) < WIRE.unforeseenOrder) return tip.hash
  return blake3Hex(Buffer.from(tip.hash + candidate.map(({ hash }) => hash).join(''), 'hex'))
}

interface UserQueue {
  user: PublicKey
  order: Hash
  waiting: ProposalInput[]
  taken: ProposalInput[]
  /** The messages that further batches of the user may hold. */
  requestsLeft: number
}

function chooseNewInputs(
  tip: LedgerTip,
  candidate: Proposal[],
  config: ConsensusConfig,
  timeMs: number,
  plan: RetryPlan
): { inputs: LedgerInput[]; proposer?: PublicKey } {
  const carried = carriedIn(plan)
  for (const lane of chooseLanes(candidate, plan)) {
    const inputs = chooseInputs(tip, lane, config, admitBatches(tip, timeMs, lane), carried)
    if (inputs.length > 0) return { inputs, proposer: lane[0]?.validator }
  }
  return { inputs: [] }
}

/**
 * Merges the proposals' inputs without duplicates. Users are served round-robin, up to the limits on bytes, inputs and
 * users. A user whose next input does not fit waits for the next ledger, which orders the users differently. Each request
 * of a batch counts as an input.
 *
 * @param batches the ids of the batches that the ledger may take
 * @param carried the inputs that wait to run again. They take up room, and their users' later inputs wait.
 */
function chooseInputs(
  tip: LedgerTip,
  candidate: Proposal[],
  config: ConsensusConfig,
  batches: ReadonlySet<Hash>,
  carried: LedgerInput[]
): LedgerInput[] {
  const seed = seedOfOrder(tip, candidate, config)
  const queues = new Map<PublicKey, UserQueue>()
  const seen = new Set<Hash>()
  const busy = new Set(carried.map(({ user }) => user))
  for (const proposal of candidate) {
    for (const input of proposal.inputs) {
      if (busy.has(input.user) || seen.has(input.id) || !mayTake(tip, input)) continue
      if (!isAdmitted(tip, config, batches, input)) continue
      seen.add(input.id)
      let queue = queues.get(input.user)
      if (queue === undefined) {
        const order = blake3Hex(Buffer.from(seed + input.user, 'hex'))
        queue = { user: input.user, order, waiting: [], taken: [], requestsLeft: REQUEST_BATCH.userMessages }
        queues.set(input.user, queue)
      }
      queue.waiting.push(input)
    }
  }
  const ordered = [...queues.values()].sort((a, b) => compare(a.order, b.order))
  for (const queue of ordered) queue.waiting = orderBatches(orderByNonce(queue.waiting))
  let { bytes: bytesLeft, inputs: inputsLeft, users: usersLeft } = roomBeside(carried, config)
  let active = ordered
  for (let turn = 0; active.length > 0; turn++) {
    const next: UserQueue[] = []
    for (const queue of active) {
      const input = queue.waiting[turn]
      if (input === undefined || input.content.length > bytesLeft) continue
      const requests = requestsIn(input)
      const batched = isBatch(input) ? requests : 0
      if (requests > inputsLeft || batched > queue.requestsLeft) continue
      if (turn === 0 && usersLeft-- <= 0) break
      bytesLeft -= input.content.length
      inputsLeft -= requests
      queue.requestsLeft -= batched
      queue.taken.push(input)
      next.push(queue)
    }
    active = next
  }
  return ordered.flatMap(({ taken }) => taken)
}
