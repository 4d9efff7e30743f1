/** Defines the bytes that nodes sign: a domain that names the kind of message, and then the payload. */

import type { Hash, Vote, VoteKind } from '../model/index.ts'
import { CodecError, checkInteger, HASH_BYTES, hexToBytes, UINT32_MAX } from './canonical.ts'
import * as pb from './pb/consensus.ts'

/** Domain of each signature: a signature made for one purpose never passes for another. */
export const SIGNING_DOMAINS = {
  proposal: 'hp-p2p/proposal/1',
  attestation: 'hp-p2p/attestation/1',
  vote: 'hp-p2p/vote/1',
  candidate: 'hp-p2p/candidate/1',
  approvals: 'hp-p2p/wishes/1',
  claim: 'hp-p2p/claim/1',
  npl: 'hp-p2p/npl/1',
  forward: 'hp-p2p/forward/1'
} as const

export type SigningDomain = (typeof SIGNING_DOMAINS)[keyof typeof SIGNING_DOMAINS]

/** A signature covers the ASCII domain, a zero byte and the payload. */
export function signingBytes(domain: SigningDomain, payload: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(domain.length + 1 + payload.length)
  for (let index = 0; index < domain.length; index++) bytes[index] = domain.charCodeAt(index)
  bytes[domain.length] = 0
  bytes.set(payload, domain.length + 1)
  return bytes
}

/** What a vote says; the validator is known from the key that signs. */
export type VoteContent = Pick<Vote, 'seq' | 'round' | 'kind' | 'hash'>

const VOTE_KINDS: Record<VoteKind, number> = { prevote: 1, precommit: 2 }

/** Canonical payload of a vote. @throws CodecError */
export function voteBytes(networkId: Hash, vote: VoteContent): Uint8Array {
  const kind: number | undefined = VOTE_KINDS[vote.kind]
  if (kind === undefined) throw new CodecError('out-of-range', `vote: kind ${vote.kind} is not known`)
  return pb.Vote.encode({
    networkId: hexToBytes(networkId, HASH_BYTES, 'vote: networkId'),
    seq: checkInteger(vote.seq, 0, Number.MAX_SAFE_INTEGER, 'vote: seq'),
    round: checkInteger(vote.round, 0, UINT32_MAX, 'vote: round'),
    kind,
    hash: vote.hash === null ? new Uint8Array(0) : hexToBytes(vote.hash, HASH_BYTES, 'vote: hash')
  })
}
