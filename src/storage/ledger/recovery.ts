/**
 * A recovery is a ledger that operators add by hand when the quorum is lost. It replaces the UNL, and nobody signs it.
 * It counts only where an operator has named its hash. protocols/ledger.md has the rules.
 */
import { configHashOf, EMPTY_INPUTS_HASH, EMPTY_USERS_HASH, ledgerHashOf } from '../../base/codec/index.ts'
import type {
  AgreedResult,
  Certificate,
  ConsensusConfig,
  Hash,
  Ledger,
  LedgerHeader,
  PublicKey
} from '../../base/model/index.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { applyTrial } from '../../consensus/trial.ts'

type Link = Pick<Ledger, 'header' | 'hash'>

/** A recovery and its place in the chain. */
export interface Recovery {
  seq: number
  hash: Hash
}

/** The result that a recovery keeps, with the config that the contract has asked for. */
export type RecoveredResult = Omit<AgreedResult, 'configHash'> & { config?: ConsensusConfig }

/** The hashes of the recoveries that an operator has named. */
export type AcceptedRecoveries = Pick<ReadonlySet<Hash>, 'has'>

export const NO_RECOVERIES: AcceptedRecoveries = new Set()

/** For a search for damage: a stored recovery is sound data, whether or not the operator still names it. */
export const ALL_RECOVERIES: AcceptedRecoveries = { has: () => true }

/** The operator's list. Where a part of it could not be read, nobody can say that it lacks a hash. */
export class NamedRecoveries extends Set<Hash> {
  readonly #readError: Error | undefined

  constructor(hashes: readonly Hash[] = [], readError?: Error) {
    super(hashes)
    this.#readError = readError
  }

  override has(hash: Hash): boolean {
    if (super.has(hash)) return true
    if (this.#readError !== undefined) throw this.#readError
    return false
  }
}

/**
 * Builds the recovery that follows `last`. It reads no clock, so survivors with the same last ledger get the same hash.
 *
 * @param config in force after `last`
 * @param result of the execution of `last`, which users may have been told already
 */
export function buildRecovery(
  last: Link,
  config: ConsensusConfig,
  { status, stateRoot, outputsRoot, config: requested }: RecoveredResult,
  unl: readonly PublicKey[]
): { ledger: Ledger; certificate: Certificate } {
  const seq = last.header.seq + 1
  const next: ConsensusConfig = {
    ...(applyTrial(config, requested ?? null, status) ?? config),
    unl: [...new Set(unl)].sort(),
    wireVersion: Math.max(wireOf(config), WIRE.recovery),
    recoveredAt: seq
  }
  const header: LedgerHeader = {
    networkId: last.header.networkId,
    seq,
    prevHash: last.hash,
    timeMs: last.header.timeMs + 1,
    usersHash: EMPTY_USERS_HASH,
    inputsHash: EMPTY_INPUTS_HASH,
    result: { status, stateRoot, outputsRoot, configHash: configHashOf(next) },
    support: 0,
    proposals: [],
    ...(last.header.taken && { taken: last.header.taken })
  }
  const hash = ledgerHashOf(header)
  return {
    ledger: { header, hash, users: [], inputs: [], config: next },
    certificate: { seq, round: 0, hash, signatures: [] }
  }
}

/**
 * Checks a ledger whose config names another recovery than the config before it. Returns the problem, or null.
 *
 * All later configs repeat `recoveredAt`. A liar therefore cannot hide a recovery by leaving its milestone out.
 */
export function checkRecoveryLedger(
  { header, hash }: Link,
  next: ConsensusConfig,
  certificate: Certificate,
  accepted: AcceptedRecoveries
): string | null {
  if (next.recoveredAt === undefined) return 'its config leaves out the recovery before it'
  if (next.recoveredAt !== header.seq) return `it follows a recovery at ledger ${next.recoveredAt}, which is left out`
  const isEmpty = header.usersHash === EMPTY_USERS_HASH && header.inputsHash === EMPTY_INPUTS_HASH
  const hasVotes = certificate.signatures.length > 0 || certificate.round > 0 || certificate.isUnanimous === true
  if (!isEmpty || hasVotes || header.proposals.length > 0 || wireOf(next) < WIRE.recovery) {
    return 'it claims to be a recovery, and does not have the form of one'
  }
  return accepted.has(hash) ? null : describeUnaccepted(hash)
}

function describeUnaccepted(hash: Hash): string {
  return `it is a recovery, which replaced the validators without a quorum; if the network's operators confirm its hash, accept it with \`--recovery ${hash}\` for join and ledger verify, or for a node with \`hp-p2p recover <dir> --accept ${hash}\``
}
