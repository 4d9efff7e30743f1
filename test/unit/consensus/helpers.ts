import { EMPTY_OUTPUTS_ROOT } from '../../../src/base/codec/ledger.ts'
import { blake3Hex } from '../../../src/base/crypto/index.ts'
import type {
  ConsensusConfig,
  ExecutionResult,
  Ledger,
  Proposal,
  PublicKey,
  Vote
} from '../../../src/base/model/index.ts'
import type { AbstentionReason } from '../../../src/consensus/abstention.ts'
import { closeLedger, type LedgerTip } from '../../../src/consensus/close-ledger.ts'
import { Consensus } from '../../../src/consensus/consensus.ts'
import { dedupLogAt } from '../../../src/consensus/dedup-log.ts'
import type { ConsensusEffect, ConsensusEvent, Journaled, TimerKind } from '../../../src/consensus/events.ts'

export function hashOf(text: string): string {
  return blake3Hex(Buffer.from(text))
}

const SIGNATURE = new Uint8Array(64)

export const TIP: LedgerTip = {
  networkId: hashOf('network'),
  seq: 6,
  hash: hashOf('ledger 6'),
  timeMs: 1000,
  stateRoot: hashOf('state before'),
  configHash: hashOf('config'),
  inputCount: 0,
  forwarded: new Map(),
  nonces: new Map(),
  hasSignedInputs: false,
  taken: dedupLogAt(undefined)
}

export const RESULT: ExecutionResult = {
  status: 'ok',
  stateRoot: hashOf('state'),
  outputsRoot: EMPTY_OUTPUTS_ROOT,
  configHash: TIP.configHash
}

export function makeUnl(n: number): PublicKey[] {
  return Array.from({ length: n }, (_, index) => hashOf(`validator ${index}`)).sort()
}

export function makeConfig(n: number, threshold = 67): ConsensusConfig {
  return {
    unl: makeUnl(n),
    threshold,
    roundtimeMs: 1000,
    minRoundtimeMs: 0,
    ledgerInputBytes: 1000,
    userOutputBytes: 1000,
    ledgerOutputBytes: 1000,
    nplBytes: 1000,
    execTimeoutMs: 1000,
    listeners: 4096
  }
}

export interface ProposalParts {
  timeMs?: number
  result?: ExecutionResult
  users?: PublicKey[]
  inputs?: { user: PublicKey; id: string; bytes?: number }[]
  tip?: LedgerTip
  salt?: string
}

export function makeProposal(validator: PublicKey, parts: ProposalParts = {}): Proposal {
  const { timeMs = 2000, result = RESULT, users = [], inputs = [], tip = TIP, salt = '' } = parts
  const keys = [...new Set([...users, ...inputs.map(({ user }) => user)])].sort()
  return {
    hash: hashOf(`proposal of ${validator} ${tip.seq} ${salt} ${timeMs} ${inputs.map(({ id }) => id).join()}`),
    validator,
    seq: tip.seq + 1,
    lcl: tip.hash,
    timeMs,
    result,
    users: keys.map((key) => ({ key, proof: { expiryMs: 0, nonce: new Uint8Array(16), signature: SIGNATURE } })),
    inputs: inputs.map(({ user, id, bytes = 10 }) => ({
      kind: 'unsigned',
      user,
      id,
      content: new Uint8Array(bytes),
      untilSeq: 0
    })),
    approvals: []
  }
}

export interface ValidatorOptions {
  self?: PublicKey
  tip?: LedgerTip
  journaled?: Journaled
  config?: ConsensusConfig
  abstention?: AbstentionReason
  wireOf?: () => number
}

/** The core of one of `n` validators, with what it does and says collected. */
export class Validator {
  readonly config: ConsensusConfig
  readonly unl: PublicKey[]
  readonly core: Consensus
  readonly effects: ConsensusEffect[] = []
  readonly proposals: Proposal[]

  constructor(n = 4, options: ValidatorOptions = {}) {
    this.config = options.config ?? makeConfig(n)
    this.unl = this.config.unl
    const self = options.self ?? (this.unl[0] as PublicKey)
    const { journaled = null, abstention, tip = TIP } = options
    const abstentionReasons = abstention === undefined ? [] : [abstention]
    this.core = new Consensus({ self, config: this.config, tip, journaled, abstentionReasons, wireOf: options.wireOf })
    this.proposals = this.unl.map((validator) => makeProposal(validator))
    this.effects.push(...this.core.start())
  }

  apply(...events: ConsensusEvent[]): ConsensusEffect[] {
    const effects = events.flatMap((event) => this.core.step(event))
    this.effects.push(...effects)
    return effects
  }

  propose(...indices: number[]): ConsensusEffect[] {
    return this.apply(...indices.map((index) => ({ type: 'proposal' as const, proposal: this.proposals[index]! })))
  }

  ledgerOf(...indices: number[]): Ledger {
    return closeLedger(
      TIP,
      indices.map((index) => this.proposals[index]!),
      this.config
    )
  }

  vote(indices: number[], kind: Vote['kind'], ledger: Ledger | null, round = 0): ConsensusEffect[] {
    return this.apply(
      ...indices.map((index) => ({ type: 'vote' as const, vote: this.makeVote(index, kind, ledger, round) }))
    )
  }

  makeVote(index: number, kind: Vote['kind'], ledger: Ledger | null, round = 0): Vote {
    const proposals = kind === 'prevote' ? (ledger?.header.proposals ?? []) : []
    const hash = ledger?.hash ?? null
    return { validator: this.unl[index]!, seq: 7, round, kind, hash, signature: SIGNATURE, proposals }
  }

  timer(kind: TimerKind, round = 0): ConsensusEffect[] {
    return this.apply({ type: 'timer', timer: { kind, seq: this.core.seq, round } })
  }

  /** "prevote <hash>" of each vote that the core asked for. */
  votes(): string[] {
    return this.effects.flatMap((effect) =>
      effect.type === 'vote' ? [`${effect.round} ${effect.kind} ${effect.hash}`] : []
    )
  }
}

export function typesOf(effects: ConsensusEffect[]): string[] {
  return effects.map(({ type }) => type)
}
