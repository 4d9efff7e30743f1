/**
 * Creates, sends and verifies claims. A claim proves that a node holds an invitation: it is a signature by the
 * invitation's secret key over the network id and the new node's public key. Because it names that node, a validator
 * that sees it cannot reuse it for another one. ../invitations.ts is the receiving side.
 */

import * as v from 'valibot'
import { decodeCanonical, hashOf, hashToBytes, SIGNING_DOMAINS, signingBytes } from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/join.ts'
import { createKeyPair, Signer, verifySignature } from '../../base/crypto/index.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { readRequest } from '../../network/fetch/read-request.ts'
import { JOIN_SERVICES } from '../../network/fetch/service-names.ts'
import { type Network, RequestError } from '../../network/index.ts'
import { type MetaStore, readStored, writeStored } from '../../storage/ledger/index.ts'

export const CLAIM_BYTES = 128
export const INTRODUCTION_BYTES = CLAIM_BYTES + 64
/** An invitation that is taken lasts at least this long after its holder has last reported progress. */
export const HOLDER_GRACE_MS = 5 * 60_000
const META = 'claim'
const ATTEMPTS = 3
const TIMEOUTS = { firstByteMs: 10_000, totalMs: 15_000 }

/** `check` changes nothing. `take` binds the invitation to the sender, and renews it. `ready` says that the sender could vote now. */
const STAGES = ['check', 'take', 'ready'] as const
export type ClaimStage = (typeof STAGES)[number]

const CLAIM = v.object({ key: v.string(), signature: v.string(), expiresMs: v.number() })
export type Claim = v.InferOutput<typeof CLAIM>

export interface InvitationSecret {
  seed: Uint8Array
  expiresMs: number
}

function claimBytes(networkId: Hash, holder: PublicKey): Uint8Array {
  return signingBytes(SIGNING_DOMAINS.claim, Buffer.from(networkId + holder, 'hex'))
}

export function createClaim({ seed, expiresMs }: InvitationSecret, networkId: Hash, holder: PublicKey): Claim {
  const signer = new Signer(createKeyPair(seed))
  const signature = Buffer.from(signer.sign(claimBytes(networkId, holder))).toString('hex')
  return { key: signer.publicKey, signature, expiresMs }
}

/** Returns the expiry after a report of progress. It moves in steps, because each change is stored and announced. */
export const renewExpiry = (expiresMs: number): number =>
  expiresMs < Date.now() + HOLDER_GRACE_MS ? Date.now() + 2 * HOLDER_GRACE_MS : expiresMs

export function encodeClaim({ key, signature }: Claim, stage: ClaimStage): Uint8Array {
  return pb.Claim.encode({
    key: hashToBytes(key),
    signature: Buffer.from(signature, 'hex'),
    stage: STAGES.indexOf(stage)
  })
}

/** @throws RequestError unless the invitation's key has signed the claim for `from` */
export function openClaim(
  request: Uint8Array,
  networkId: Hash,
  from: PublicKey
): { key: PublicKey; stage: ClaimStage } {
  const claim = readRequest(() => decodeCanonical(pb.Claim, request, { maxBytes: CLAIM_BYTES, name: 'claim' }))
  const key = readRequest(() => hashOf(claim.key, 'claim: key'))
  const stage = STAGES[claim.stage]
  if (stage !== undefined && verifySignature(key, claimBytes(networkId, from), claim.signature)) return { key, stage }
  throw new RequestError('refused', 'the claim is not valid')
}

/** Wraps a claim for its way through a relay. `node` is the other end: first the inviter, and then the new node. */
export function encodeIntroduction(node: PublicKey, claim: Uint8Array): Uint8Array {
  return pb.Introduction.encode({ node: hashToBytes(node), claim })
}

/** @throws CodecError */
export function decodeIntroduction(bytes: Uint8Array): { node: PublicKey; claim: Uint8Array } {
  const { node, claim } = decodeCanonical(pb.Introduction, bytes, {
    maxBytes: INTRODUCTION_BYTES,
    name: 'introduction'
  })
  return { node: hashOf(node, 'introduction: node'), claim }
}

/**
 * Sends a claim, and retries after a timeout. That is safe because claims are idempotent.
 *
 * @throws RequestError with the validator's reason
 */
export async function sendClaim(
  network: Pick<Network, 'request'>,
  peer: PublicKey,
  claim: Claim,
  stage: ClaimStage,
  signal: AbortSignal
): Promise<void> {
  const options = { maxResponseBytes: 1024, timeouts: TIMEOUTS, signal }
  for (let attempt = 1; ; attempt++) {
    try {
      await network.request(peer, JOIN_SERVICES.claim, encodeClaim(claim, stage), options)
      return
    } catch (error) {
      if (attempt === ATTEMPTS || !(error instanceof RequestError) || error.code !== 'timeout') throw error
    }
  }
}

export const loadClaim = (store: MetaStore): Promise<Claim | null> => readStored(store, META, CLAIM)
export const saveClaim = (store: MetaStore, claim: Claim | null): Promise<void> => writeStored(store, META, claim)
