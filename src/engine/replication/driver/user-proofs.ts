/**
 * Verifies the users' signatures in proposals and forwards, so that a node cannot invent users or forge signed inputs.
 * A user's proof is the signature over the login challenge of the node that the user connected to. Valid signatures are
 * cached, and long runs of checks yield to the event loop.
 */

import { CodecError, isForged, PROPOSAL_LIMITS } from '../../../base/codec/index.ts'
import { verifyUserProof } from '../../../base/codec/user-proof.ts'
import { toHex } from '../../../base/crypto/hex.ts'
import { blake3Hex } from '../../../base/crypto/index.ts'
import type { Hash, ProposalInput, ProposalUser, PublicKey } from '../../../base/model/index.ts'
import { isBatch, isUnsigned } from '../../../base/model/inputs/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'

/** Valid proofs are cached, so that a user costs one signature check per connection instead of one per ledger. */
const PROOFS_REMEMBERED = 65_536
/** Proofs checked in one go before other work gets its turn. */
const PROOFS_PER_YIELD = 50

export class UserProofs {
  readonly #networkId: Hash
  readonly #known = new BoundedMap<string, true>(PROOFS_REMEMBERED)
  /**
   * The valid signature of each input, or the hash of it. An input comes again when its user sent it to several nodes, or its
   * proposal missed a ledger.
   */
  readonly #inputs = new BoundedMap<string, string>(PROPOSAL_LIMITS.inputs)

  constructor(networkId: Hash) {
    this.#networkId = networkId
  }

  /**
   * Checks that every user signed a login challenge of `node`.
   *
   * @throws CodecError that names the first user without a valid proof
   */
  async check(node: PublicKey, users: readonly ProposalUser[]): Promise<void> {
    let checked = 0
    for (const { key, proof } of users) {
      const nonce = Buffer.from(proof.nonce).toString('latin1')
      const name = `${key}${node}${proof.expiryMs}${nonce}${Buffer.from(proof.signature).toString('latin1')}`
      if (this.#known.has(name)) continue
      if (!verifyUserProof(this.#networkId, node, key, proof)) {
        throw new CodecError('malformed', `there is no proof that user ${key} connected to ${node}`)
      }
      this.#known.set(name, true)
      checked++
      if (checked % PROOFS_PER_YIELD === 0) await new Promise((resolve) => setImmediate(resolve))
    }
  }

  /** @throws CodecError that names the first input with a false signature */
  async checkInputs(inputs: readonly ProposalInput[]): Promise<void> {
    let checked = 0
    for (const input of inputs) {
      const finding = isUnsigned(input) ? 'known' : this.#verify(input, false)
      if (finding === 'known') continue
      if (finding === 'forged')
        throw new CodecError('malformed', `input ${input.id} is not signed by user ${input.user}`)
      checked++
      if (checked % PROOFS_PER_YIELD === 0) await new Promise((resolve) => setImmediate(resolve))
    }
  }

  /**
   * Checks an input that comes straight from its user. Proposals that bring it later need no further check.
   *
   * @param isVerified this node has made or verified the signature already, so it is only remembered
   */
  isAuthentic(input: ProposalInput, isVerified = false): boolean {
    return this.#verify(input, isVerified) !== 'forged'
  }

  #verify(input: ProposalInput, isVerified: boolean): 'known' | 'valid' | 'forged' {
    const name = cacheKeyOf(input)
    const signature = isBatch(input) ? toHex(input.batch.signature) : input.id
    if (this.#inputs.get(name) === signature) return 'known'
    if (!isVerified && isForged(input)) return 'forged'
    this.#inputs.set(name, signature)
    return 'valid'
  }
}

/**
 * Returns a cache key that covers user and content. A batch's id is the hash of these two, whereas a signed input's id
 * is the hash of its signature.
 */
function cacheKeyOf(input: ProposalInput): string {
  const { user, id } = input
  return isBatch(input) ? id : user + id + blake3Hex(input.content)
}
