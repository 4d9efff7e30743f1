import { SIGNING_DOMAINS, signingBytes, voteBytes } from '../../base/codec/index.ts'
import { verifySignature } from '../../base/crypto/index.ts'
import type { Verify } from '../../base/crypto/keys.ts'
import type { Certificate, Hash, PublicKey } from '../../base/model/index.ts'
import { messageOf } from '../../base/util/thrown.ts'

/**
 * Returns what is wrong with a certificate's signatures, or null. At least `q` distinct members of
 * `unl` must have signed a precommit for its network, seq, round and hash. A unanimous certificate needs the
 * prevotes of all members in round 0 instead. Every signature must be valid.
 *
 * Only `checkClosing` also checks that such prevotes were pledges, so callers must use that for a ledger.
 */
export function checkCertificateSignatures(
  certificate: Certificate,
  unl: readonly PublicKey[],
  q: number,
  networkId: Hash,
  verify: Verify = verifySignature
): string | null {
  const { round, signatures, isUnanimous } = certificate
  if (signatures.length > unl.length)
    return `certificate has ${signatures.length} signatures for a UNL of ${unl.length}`
  const members = new Set(unl)
  const signers = new Set(signatures.map(({ validator }) => validator))
  if (signers.size !== signatures.length) return 'certificate counts a validator twice'
  if (signers.size < q) return `certificate has ${signers.size} signatures, the quorum is ${q}`
  if (isUnanimous && (signers.size < unl.length || round > 0))
    return `certificate of prevotes has ${signers.size} of ${unl.length} signatures, from round ${round}`
  for (const signer of signers)
    if (!members.has(signer)) return `certificate signer ${signer} is not in the UNL in force`
  let signed: Uint8Array
  try {
    signed = certifiedBytes(certificate, networkId)
  } catch (error) {
    return messageOf(error)
  }
  const wrong = signatures.find(({ validator, signature }) => !verify(validator, signed, signature))
  return wrong === undefined ? null : `certificate signature of ${wrong.validator} is wrong`
}

/** The bytes that each validator of a certificate has signed. @throws CodecError */
export function certifiedBytes({ seq, round, hash, isUnanimous }: Certificate, networkId: Hash): Uint8Array {
  const kind = isUnanimous ? 'prevote' : 'precommit'
  return signingBytes(SIGNING_DOMAINS.vote, voteBytes(networkId, { seq, round, kind, hash }))
}
