/**
 * Verifies two statements that validators sign. A no-effect proof (`verdict` on the wire) says that a batch has had no
 * effect and never will, so that its requests may be signed again. A time proof has the same form, and says that the
 * validators' clocks have reached a time. protocols/outcomes.md explains why they are sound.
 */
import { bytesToHex, hexToBytes } from '@noble/hashes/utils.js'
import { scanRequestBatch } from '../../base/codec/request-batch.ts'
import { bareIdOf, parseNetworkId } from '../../base/model/network-id.ts'
import { CLOCK_ID, type Claim, signedBytesOf, type TimeProof } from '../../base/model/no-effect-proof.ts'
import { quorumOf, safeFaults } from '../../consensus/quorum.ts'
import { malformed, ReceiptError } from './error.ts'
import { isSignedBy, proveValidators } from './ledgers.ts'
import { type Config, taggedHash } from './messages.ts'
import { fromBase64, parseNoEffectProof } from './parse.ts'
import { findWeakestSigners, refuseLoneKey } from './trust.ts'
import { checkSigners, recoveryOption, refuseUnnumbered, type VerifyOptions } from './verify.ts'

/** @throws ReceiptError unless an honest validator must be among the signers */
export function checkNoEffectProof(
  proof: unknown,
  { user, content }: { user: string; content: Uint8Array },
  options: Omit<VerifyOptions, 'expect'>
): void {
  const { networkId, expiryMs, isIdempotent } = scanRequestBatch(content)
  // The deduplication log records an idempotent ("sole") batch by its deduplication key and not by its id, so
  // validators would report the id as expired even after the batch has run.
  if (isIdempotent) throw new ReceiptError('other_request', 'a sole batch gets no verdict')
  if (bareIdOf(options.network) !== networkId)
    throw new ReceiptError('other_network', 'the request is signed for another network')
  const id = bytesToHex(taggedHash('hp-p2p/request-id/1', hexToBytes(user), content))
  checkClaim(proof, { id, expiryMs }, options)
}

/** Returns a time that the clocks of a quorum of validators have reached. @throws ReceiptError */
export function checkTimeProof(proof: unknown, options: Omit<VerifyOptions, 'expect'>): number {
  const { timeMs = -1, verdict } = (proof ?? {}) as Partial<TimeProof>
  if (!Number.isSafeInteger(timeMs) || timeMs < 0) throw malformed('"timeMs" must be a whole number')
  checkClaim(verdict, { id: CLOCK_ID, expiryMs: timeMs }, options)
  return timeMs
}

function checkClaim(
  proof: unknown,
  { id, expiryMs }: Omit<Claim, 'recoveredAt'>,
  options: Omit<VerifyOptions, 'expect'>
): void {
  const bytesOf = ({ recoveredAt }: Config) => signedBytesOf(bareIdOf(options.network), { id, expiryMs, recoveredAt })
  // An honest validator's ledgers are right, but its clock may be wrong.
  checkSignedByValidators(proof, options, bytesOf, id === CLOCK_ID)
}

/**
 * Checks that the signers of a statement include an honest validator. Returns their positions among the validators.
 *
 * @param bytesOf what the validator at this position has signed
 * @throws ReceiptError
 */
export function checkSignedByValidators(
  proof: unknown,
  options: Omit<VerifyOptions, 'expect'>,
  bytesOf: (config: Config, index: number) => Uint8Array,
  needsQuorum = false
): number[] {
  const trusted = parseNetworkId(options.network)
  if (trusted === null) throw new ReceiptError('other_network', "the network's id is malformed")
  const networkId = trusted.bare
  const recoveries = (options.recoveries ?? []).map(recoveryOption)
  const { signatures, ...lineage } = parseNoEffectProof(proof)
  const hashes = recoveries.map(({ hash }) => hash)
  const { config, recovery, steps } = proveValidators(lineage, networkId, hashes)
  if (recoveries.some(({ seq }) => recovery === null || seq > recovery.seq))
    throw new ReceiptError('abandoned', 'it comes from the ledgers that a recovery abandoned')
  refuseUnnumbered(recoveries, { recovery })
  const { unl, threshold } = config
  const signers = unl.filter((key, index) => {
    const signature = signatures[index] ?? ''
    return signature !== '' && isSignedBy(key, bytesOf(config, index), fromBase64(signature, 'signatures', 64))
  })
  const quorum = quorumOf(unl.length, threshold)
  const needed = needsQuorum ? quorum : Math.max(0, safeFaults(unl.length, quorum)) + 1
  if (signers.length < needed)
    throw new ReceiptError('unsigned', `${signers.length} validators have signed it, but ${needed} are needed`)
  const weakest = findWeakestSigners([...steps, { seq: Number.POSITIVE_INFINITY, signers }], trusted.named)
  if (options.refusesLoneKey) refuseLoneKey(weakest)
  if (options.validators !== undefined)
    checkSigners(signers, new Set(options.validators.map((key) => key.toLowerCase())))
  return signers.map((key) => unl.indexOf(key))
}
