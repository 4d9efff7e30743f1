import { configHashOf, EMPTY_OUTPUTS_ROOT } from '../../src/base/codec/ledger.ts'
import type {
  AgreedResult,
  Attestation,
  ConfigApproval,
  ConsensusConfig,
  ExecutionResult,
  Hash,
  Ledger,
  Proposal,
  PublicKey,
  Vote
} from '../../src/base/model/index.ts'
import type { Lock } from '../../src/consensus/events.ts'
import type { ClosedLedger, Signatures } from './messages.ts'
import { mayDropOutputs } from './own-outputs.ts'
import { expectedQuorum, type Profile } from './profile.ts'
import { SignedHistory } from './signed-history.ts'

export type ViolationKind =
  | 'fork'
  | 'double-vote'
  | 'double-proposal'
  | 'double-result'
  | 'certificate'
  | 'precommit'
  | 'input-twice'
  | 'input-late'
  | 'signed-input'
  | 'config'
  | 'result'
  | 'time'
  | 'limit'
  | 'chain'
  | 'no-progress'
  /** The core has stopped itself. */
  | 'invariant'
  | 'crash'

/** An invariant that does not hold. */
export class Violation extends Error {
  readonly kind: ViolationKind
  constructor(kind: ViolationKind, message: string) {
    super(message)
    this.kind = kind
  }
}

/** What must hold whatever the network does, over the whole run and across restarts. */
export class Checks {
  readonly #profile: Profile
  readonly #signatures: Signatures
  /** Users of Byzantine nodes: whoever serves a user can send its inputs again. */
  readonly #lyingUsers: Set<PublicKey>
  readonly #byzantine: ReadonlySet<PublicKey>
  readonly #closed = new Map<number, ClosedLedger>()
  /** In force for a ledger, by its seq. */
  readonly #configs = new Map<number, ConsensusConfig>()
  readonly #votes = new Map<string, Hash | null>()
  readonly #proposals = new Map<string, Hash>()
  readonly #stated = new Map<string, ExecutionResult>()
  readonly #executed = new Set<Hash>()
  readonly #signed = new SignedHistory()
  readonly #honestResults = new Set<string>()
  /** The ledgers for which an honest node got other outputs than the true ones. */
  readonly #ownOutputs = new Set<number>()
  readonly #results = new Map<number, ExecutionResult>()
  /** Of executions, by the seq of their ledger: an honest node has told its users. */
  readonly #certain = new Map<number, { node: number; result: ExecutionResult }>()

  constructor(
    profile: Profile,
    signatures: Signatures,
    lyingUsers: Set<PublicKey>,
    byzantine: ReadonlySet<PublicKey> = new Set()
  ) {
    this.#profile = profile
    this.#byzantine = byzantine
    this.#configs.set(1, profile.config)
    this.#signatures = signatures
    this.#lyingUsers = lyingUsers
  }

  get ledgers(): number {
    return this.#closed.size
  }

  /** An honest validator signs a vote. */
  voteSigned(vote: Vote, lock: Lock | null): void {
    const key = `${vote.validator} ${vote.seq} ${vote.round} ${vote.kind}`
    const before = this.#votes.get(key)
    if (before !== undefined && before !== vote.hash) {
      throw new Violation('double-vote', `${describe(vote)} after ${vote.kind} ${short(before)} in the same round`)
    }
    this.#votes.set(key, vote.hash)
    if (vote.kind === 'prevote' || vote.hash === null) return
    if (lock?.ledger.hash !== vote.hash) throw new Violation('precommit', `${describe(vote)} without its content`)
    if (lock.prevotes === null) throw new Violation('precommit', `${describe(vote)} on a mere pledge`)
    const problem = this.#findVotesProblem(lock.prevotes, 'prevote')
    if (problem !== null || lock.round !== vote.round || lock.prevotes.round !== vote.round) {
      throw new Violation('precommit', `${describe(vote)} without a quorum of prevotes: ${problem}`)
    }
  }

  /** An honest validator signs a proposal. */
  proposalSigned(proposal: Proposal): void {
    const key = `${proposal.validator} ${proposal.seq}`
    const before = this.#proposals.get(key)
    if (before !== undefined && before !== proposal.hash) {
      throw new Violation('double-proposal', `${short(proposal.validator)} made two proposals for ${proposal.seq}`)
    }
    this.#proposals.set(key, proposal.hash)
    this.resultSigned(proposal)
  }

  /** An honest validator signs its result of the last ledger, in an attestation or a proposal. */
  resultSigned({ validator, seq, result }: Attestation): void {
    const key = `${validator} ${seq}`
    if (!isSame(this.#stated.get(key) ?? result, result)) {
      throw new Violation('double-result', `${short(validator)} signed two results of ledger ${seq - 1}`)
    }
    this.#stated.set(key, result)
  }

  /** An honest node persists a ledger. @returns true when it is the first to close it */
  ledgerClosed(node: number, { ledger, certificate }: ClosedLedger): boolean {
    const { seq } = ledger.header
    const problem = this.findCertificateProblem({ ledger, certificate })
    if (problem !== null) throw new Violation('certificate', `node ${node} closed ledger ${seq}: ${problem}`)
    const first = this.#closed.get(seq)
    if (first === undefined) {
      this.#checkFirst({ ledger, certificate })
      this.#closed.set(seq, { ledger, certificate })
    } else if (first.ledger.hash !== ledger.hash) {
      throw new Violation(
        'fork',
        `node ${node} closed ledger ${seq} as ${short(ledger.hash)} in round ${certificate.round}, ` +
          `another as ${short(first.ledger.hash)} in round ${first.certificate.round}`
      )
    }
    return first === undefined
  }

  /** The config in force for a ledger, whose predecessor has been closed by somebody. */
  configAt(seq: number): ConsensusConfig {
    const config = this.#configs.get(seq)
    if (config === undefined) throw new Error(`ledger ${seq - 1} is not closed`)
    return config
  }

  /** In force for the ledger after the newest one that somebody has closed. */
  get config(): ConsensusConfig {
    return this.configAt(this.ledgers + 1)
  }

  closedAt(seq: number): ClosedLedger | undefined {
    return this.#closed.get(seq)
  }

  /** The result that every honest node with a deterministic contract gets for a ledger. */
  expectResult(seq: number, result: ExecutionResult): void {
    this.#results.set(seq, result)
  }

  /** What an honest node got for a ledger: where the contract is not deterministic, each may get another result. */
  resultSeen(seq: number, result: ExecutionResult): void {
    if (this.#profile.differingRate === 0 && this.#profile.ownOutputsRate === 0) return
    this.#honestResults.add(keyOf(seq, result))
    if (result.status === 'ok') this.#honestResults.add(keyOf(seq, withoutOutputs(result)))
    if (result.outputsRoot !== this.#results.get(seq)?.outputsRoot) this.#ownOutputs.add(seq)
  }

  /** An honest node says that the next ledger agrees on this result of `seq`, whatever that ledger is. */
  resultCertain(node: number, seq: number, result: ExecutionResult): void {
    if (!this.#certain.has(seq)) this.#certain.set(seq, { node, result })
    const next = this.#closed.get(seq + 1)
    if (next !== undefined) this.#checkCertain(node, next.ledger, result)
  }

  #checkCertain(node: number, { header }: Ledger, result: ExecutionResult): void {
    if (isSame(header.result, result)) return
    throw new Violation(
      'result',
      `node ${node} was certain that ledger ${header.seq} agrees on ${short(result.stateRoot)}, and it is ${header.result.status} ${short(header.result.stateRoot)}`
    )
  }

  findCertificateProblem({ ledger, certificate }: ClosedLedger): string | null {
    if (certificate.hash !== ledger.hash) return 'its certificate is for another ledger'
    if (certificate.seq !== ledger.header.seq) return 'its certificate is for another seq'
    if (!certificate.isUnanimous) return this.#findVotesProblem(certificate, 'precommit')
    const { unl, threshold } = this.configAt(certificate.seq)
    const n = unl.length
    const q = expectedQuorum(n, threshold)
    const { wire } = this.#profile
    const isReleased = wire >= 6 ? Math.ceil(q / 2) >= 2 * q - n - 1 : 3 * q === 2 * n + 1
    if (wire < 5 || q === n || !isReleased) return 'prevotes close nothing in this network'
    if (certificate.round > 0 || ledger.header.proposals.length < n) return 'its prevotes were no pledges'
    if (certificate.signatures.length < n) return `${certificate.signatures.length} of ${n} prevotes`
    return this.#findVotesProblem(certificate, 'prevote')
  }

  #findVotesProblem(votes: ClosedLedger['certificate'], kind: Vote['kind']): string | null {
    const { seq, round, hash, signatures } = votes
    const { unl, threshold } = this.configAt(seq)
    const quorum = expectedQuorum(unl.length, threshold)
    const signers = new Set(signatures.map(({ validator }) => validator))
    if (signers.size !== signatures.length) return 'a validator is counted twice'
    if (signers.size < quorum) return `${signers.size} votes, the quorum is ${quorum}`
    for (const signer of signers) {
      if (!unl.includes(signer)) return `${short(signer)} is not in the UNL`
      if (!this.#signatures.isVoteSigned(signer, seq, round, kind, hash)) return `${short(signer)} did not sign`
    }
    return null
  }

  #checkFirst({ ledger }: ClosedLedger): void {
    const { seq, prevHash, result } = ledger.header
    const previous = this.#closed.get(seq - 1)
    if (previous !== undefined && previous.ledger.hash !== prevHash) {
      throw new Violation('chain', `ledger ${seq} does not follow the ledger before it`)
    }
    this.#checkConfig(ledger)
    this.#checkTime(ledger, previous?.ledger.header.timeMs ?? 0)
    this.#checkLimit(ledger)
    for (const { id, user, untilSeq } of ledger.inputs) {
      if (untilSeq > 0 && seq > untilSeq) {
        throw new Violation('input-late', `input ${short(id)} is in ledger ${seq}, its last was ${untilSeq}`)
      }
      if (this.#executed.has(id) && !this.#lyingUsers.has(user)) {
        throw new Violation('input-twice', `input ${short(id)} is executed again in ledger ${seq}`)
      }
      this.#executed.add(id)
    }
    const problem = this.#signed.add(ledger)
    if (problem !== null) throw new Violation('signed-input', problem)
    const certain = this.#certain.get(seq - 1)
    if (certain !== undefined) this.#checkCertain(certain.node, ledger, certain.result)
    this.#checkResult(seq, result, previous?.ledger.header.result.stateRoot)
  }

  /** A config changes as an agreed execution asked or a quorum of the validators approved, and not otherwise. */
  #checkConfig({ header, config }: Ledger): void {
    const { seq, proposals, result } = header
    const inForce = this.configAt(seq)
    const counts = result.status === 'ok' || result.status === 'state-only'
    const before = (counts && this.#results.get(seq - 1)?.config) || inForce
    const after = config ?? inForce
    if (after.patch !== before.patch)
      throw new Violation('config', `ledger ${seq} has the settings ${after.patch}, not ${before.patch}`)
    this.#configs.set(seq + 1, after)
    if (result.configHash !== configHashOf(after)) {
      throw new Violation('config', `ledger ${seq} names config ${short(result.configHash)} and has another`)
    }
    const approvals = proposals.map((hash) => this.#signatures.proposalOf(hash)?.approvals ?? [])
    const quorum = expectedQuorum(inForce.unl.length, inForce.threshold)
    const expect = (approval: ConfigApproval): void => {
      const name = JSON.stringify(approval)
      const count = approvals.filter((of) => of.some((other) => JSON.stringify(other) === name)).length
      if (count >= quorum) return
      throw new Violation('config', `ledger ${seq} makes the change ${name}, for which ${count} of ${quorum} approved`)
    }
    for (const key of after.unl) if (!before.unl.includes(key)) expect({ kind: 'add-validator', key })
    for (const key of before.unl) if (!after.unl.includes(key)) expect({ kind: 'remove-validator', key })
    for (const name of ['threshold', 'roundtimeMs', 'ledgerInputBytes'] as const) {
      if (before[name] !== after[name]) expect({ kind: 'set', name, value: after[name] })
    }
  }

  /** Where more than half of the proposals are honest, the time lies between two of theirs, or just after the last one. */
  #checkTime({ header }: Ledger, beforeMs: number): void {
    const { seq, timeMs, proposals } = header
    if (timeMs <= beforeMs)
      throw new Violation('time', `ledger ${seq} is of ${timeMs} ms, the one before of ${beforeMs}`)
    if (timeMs === beforeMs + 1) return
    const made = proposals.map((hash) => this.#signatures.proposalOf(hash))
    const honest = made.flatMap((one) => (one && !this.#byzantine.has(one.validator) ? [one.timeMs] : []))
    if (2 * honest.length <= proposals.length) return
    if (timeMs >= Math.min(...honest) && timeMs <= Math.max(...honest)) return
    throw new Violation(
      'time',
      `ledger ${seq} is of ${timeMs} ms, the honest said ${Math.min(...honest)}..${Math.max(...honest)}`
    )
  }

  #checkLimit({ header: { seq }, inputs }: Ledger): void {
    const bytes = inputs.reduce((sum, { content }) => sum + content.length, 0)
    const { ledgerInputBytes } = this.configAt(seq)
    if (bytes > ledgerInputBytes)
      throw new Violation('limit', `ledger ${seq} has ${bytes} bytes of inputs, at most ${ledgerInputBytes}`)
  }

  /** True for an input that a ledger has. */
  isExecuted(id: Hash): boolean {
    return this.#executed.has(id)
  }

  /**
   * True, or void where there may be too few true ones; never what no honest node got. Outputs that differ cost only
   * the outputs.
   */
  #checkResult(seq: number, result: AgreedResult, rootBefore: Hash | undefined): void {
    const { differingRate, byzantine, n, quorum, changeEveryMs } = this.#profile
    const expected = this.#results.get(seq - 1)
    if (expected === undefined) return
    const isStateOnly = result.status === 'state-only'
    const truth = isStateOnly && expected.status === 'ok' ? withoutOutputs(expected) : expected
    const isTrue = this.#honestResults.has(keyOf(seq - 1, result)) || (differingRate === 0 && isSame(result, truth))
    // With other validators there may be more false results than true ones.
    const mayBeVoid = differingRate > 0 || byzantine > n - quorum || (byzantine > 0 && changeEveryMs > 0)
    const isVoid = result.status === 'void' && result.stateRoot === (rootBefore ?? expected.stateRoot)
    const mayDrop = mayDropOutputs(this.configAt(seq)) && (mayBeVoid || this.#ownOutputs.has(seq - 1))
    if ((isTrue && (mayDrop || !isStateOnly)) || (mayBeVoid && isVoid)) return
    throw new Violation(
      'result',
      `ledger ${seq} agrees on ${result.status} ${short(result.stateRoot)}, not the true result`
    )
  }
}

function keyOf(seq: number, { status, stateRoot, outputsRoot }: Omit<AgreedResult, 'configHash'>): string {
  return `${seq} ${status} ${stateRoot} ${outputsRoot}`
}

function withoutOutputs({ stateRoot, configHash }: ExecutionResult): AgreedResult {
  return { status: 'state-only', stateRoot, outputsRoot: EMPTY_OUTPUTS_ROOT, configHash }
}

function isSame(a: AgreedResult, b: AgreedResult): boolean {
  return keyOf(0, a) === keyOf(0, b)
}

export function short(hash: Hash | null): string {
  return hash === null ? 'nil' : hash.slice(0, 8)
}

function describe(vote: Vote): string {
  return `${short(vote.validator)} signs ${vote.kind} ${short(vote.hash)} of ledger ${vote.seq} round ${vote.round}`
}
