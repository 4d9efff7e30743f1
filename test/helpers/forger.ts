import { randomBytes } from 'node:crypto'
import {
  type ConsensusMessage,
  EMPTY_OUTPUTS_ROOT,
  encodeCandidatePayload,
  encodeInputList,
  encodeNplPayload,
  encodeProposalPayload,
  encodeSigned,
  encodeUserList,
  networkIdOf,
  partHashOf,
  SIGNING_DOMAINS,
  signPayload,
  voteBytes
} from '../../src/base/codec/index.ts'
import { type KeyPair, Signer } from '../../src/base/crypto/index.ts'
import type { Genesis, Hash, ProposalUser, VoteKind } from '../../src/base/model/index.ts'

/** Signs messages that an honest node would not send. */
export class Forger {
  readonly networkId: Hash
  readonly unl: string[]
  /** The ledger that the honest nodes decide next. They ignore messages about closed ledgers. */
  seq = 1
  lcl: Hash = '00'.repeat(32)
  readonly #signer: Signer

  constructor(genesis: Genesis, keys: KeyPair) {
    this.networkId = networkIdOf(genesis)
    this.unl = [...genesis.config.unl].sort()
    this.#signer = new Signer(keys)
  }

  get publicKey(): string {
    return this.#signer.publicKey
  }

  /** A proposal for the current ledger (or `seq`), signed, with the parts that are given. */
  proposal(options: {
    seq?: number
    timeMs?: number
    users?: ProposalUser[]
    parts?: 'none' | 'all'
  }): ConsensusMessage {
    const { seq = this.seq, timeMs = Date.now(), users = [], parts = 'all' } = options
    const usersPart = parts === 'none' ? randomBytes(64) : encodeUserList(users)
    const inputsPart = encodeInputList([])
    const payload = encodeProposalPayload({
      networkId: this.networkId,
      seq,
      lcl: this.lcl,
      timeMs,
      usersHash: partHashOf(usersPart),
      inputsHash: partHashOf(inputsPart),
      approvals: [],
      forwards: [],
      result: {
        status: 'ok',
        stateRoot: randomBytes(32).toString('hex'),
        outputsRoot: EMPTY_OUTPUTS_ROOT,
        configHash: '00'.repeat(32)
      }
    })
    const signed = signPayload(SIGNING_DOMAINS.proposal, payload, this.#signer)
    return { type: 'proposal', proposal: { signed, parts: parts === 'none' ? [] : [usersPart, inputsPart] } }
  }

  vote(kind: VoteKind, hash: Hash | null, at: { seq?: number; round?: number; hint?: Hash[] } = {}): ConsensusMessage {
    const { seq = this.seq, round = 0, hint = [] } = at
    const payload = voteBytes(this.networkId, { seq, round, kind, hash })
    return { type: 'vote', vote: { signed: signPayload(SIGNING_DOMAINS.vote, payload, this.#signer), proposals: hint } }
  }

  /** A candidate of a round that it coordinates, with prevotes that nobody gave. */
  candidate(): ConsensusMessage {
    const own = this.unl.indexOf(this.publicKey)
    const round = 1 + ((own - this.seq - 1 + 4 * this.unl.length) % this.unl.length)
    const hash = randomHash()
    const payload = encodeCandidatePayload({
      networkId: this.networkId,
      seq: this.seq,
      round,
      hash,
      proposals: [hash],
      validRound: 0
    })
    const signatures = this.unl.map((validator) => ({ validator, signature: randomBytes(64) }))
    const prevotes = { seq: this.seq, round: 0, hash, signatures }
    return {
      type: 'candidate',
      candidate: { signed: signPayload(SIGNING_DOMAINS.candidate, payload, this.#signer), prevotes }
    }
  }

  /** One message of the party line for a ledger that comes soon. */
  npl(ordinal: number, data: Uint8Array): Uint8Array {
    const payload = encodeNplPayload({ networkId: this.networkId, seq: this.seq, lcl: this.lcl, ordinal, data })
    return encodeSigned(signPayload(SIGNING_DOMAINS.npl, payload, this.#signer))
  }
}

export function randomHash(): Hash {
  return randomBytes(32).toString('hex')
}
