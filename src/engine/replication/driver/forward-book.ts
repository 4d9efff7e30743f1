/**
 * A forward is a signed bundle of user inputs that a non-proposing node (an observer) hands to a validator, which
 * includes it unchanged in its proposals. See `../forwarding`.
 *
 * The same forward reaches a node many times: from the observer, and in each proposal until a ledger includes it. This
 * file verifies a forward once and caches it by hash. It also converts inputs to and from their wire form, which
 * forwards and proposals share.
 */

import {
  bytesToHex,
  CodecError,
  decodeForwardPayload,
  decodeSignedForward,
  type ForwardPayload,
  hexToBytes,
  isSignatureValid,
  KEY_BYTES,
  LIMITS,
  openBatch,
  openSignedInput,
  PROPOSAL_LIMITS,
  partHashOf,
  SIGNING_DOMAINS,
  type Signed
} from '../../../base/codec/index.ts'
import { inputIdOf } from '../../../base/codec/input-id.ts'
import { challengeOf } from '../../../base/codec/user-proof.ts'
import type { Hash, ProposalInput, ProposalUser, PublicKey } from '../../../base/model/index.ts'
import { hasSession, signatureOf } from '../../../base/model/inputs/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import type { PendingInput, Selection } from '../../mempool/types.ts'
import type { UserProofs } from './user-proofs.ts'

/** A forward with a valid signature and valid proofs. */
export interface Forward {
  hash: Hash
  /** The encoded forward. */
  part: Uint8Array
  observer: PublicKey
  /** The last ledger that may take it. */
  untilSeq: number
  users: ProposalUser[]
  inputs: ProposalInput[]
  /** The size of the inputs' content. */
  bytes: number
}

/** A forward that is well-formed and names this network. None of its signatures has been checked yet. */
export interface OpenedForward {
  hash: Hash
  part: Uint8Array
  signed: Signed
  forward: ForwardPayload
}

/** Valid forwards are cached, so that a waiting forward is not checked again with each proposal. */
const FORWARDS_KEPT = 2048
const BYTES_KEPT = 160 * 1024 * 1024

/** Decodes and checks forwards, and caches the valid ones until they expire. */
export class ForwardBook {
  readonly #networkId: Hash
  readonly #proofs: UserProofs
  readonly #known = new BoundedMap<Hash, Forward>(FORWARDS_KEPT, {
    max: BYTES_KEPT,
    of: ({ part }) => part.length
  })
  readonly #checking = new Map<Hash, Promise<Forward>>()

  constructor(networkId: Hash, proofs: UserProofs) {
    this.#networkId = networkId
    this.#proofs = proofs
  }

  get(hash: Hash): Forward | undefined {
    return this.#known.get(hash)
  }

  /** @throws CodecError when it is malformed or of another network */
  open(part: Uint8Array): OpenedForward {
    const signed = decodeSignedForward(part)
    const forward = decodeForwardPayload(signed.payload)
    if (forward.networkId !== this.#networkId) throw new CodecError('out-of-range', 'forward: of another network')
    return { hash: partHashOf(part), part, signed, forward }
  }

  /**
   * Checks the observer's signature, each user's proof of having connected to that observer, and the inputs'
   * signatures.
   *
   * @throws CodecError
   */
  check(opened: OpenedForward): Promise<Forward> {
    const known = this.#known.get(opened.hash)
    if (known !== undefined) return Promise.resolve(known)
    const checking = this.#checking.get(opened.hash)
    if (checking !== undefined) return checking
    const work = this.#check(opened).finally(() => this.#checking.delete(opened.hash))
    this.#checking.set(opened.hash, work)
    return work
  }

  /** Drops what no ledger from `seq` on may take. */
  forgetBefore(seq: number): void {
    for (const forward of this.#known.values()) if (forward.untilSeq < seq) this.#known.delete(forward.hash)
  }

  async #check({ hash, part, signed, forward }: OpenedForward): Promise<Forward> {
    if (!isSignatureValid(SIGNING_DOMAINS.forward, signed)) {
      throw new CodecError('malformed', 'forward: the signature is not its observer’s')
    }
    await this.#proofs.check(signed.key, forward.users)
    const inputs = identifyInputs(this.#networkId, signed.key, forward)
    if (new Set(inputs.map(({ id }) => id)).size < inputs.length) {
      throw new CodecError('out-of-range', 'forward: an input is in it twice')
    }
    const bytes = contentBytesOf(inputs)
    if (bytes > PROPOSAL_LIMITS.forwardContentBytes) {
      throw new CodecError('too-large', `forward: ${bytes} bytes of inputs`)
    }
    await this.#proofs.checkInputs(inputs)
    const checked = {
      hash,
      part,
      observer: signed.key,
      untilSeq: forward.untilSeq,
      users: forward.users,
      inputs,
      bytes
    }
    this.#known.set(hash, checked)
    return checked
  }
}

/** True when a ledger `seq` may take what the forward holds (see `closeLedger`). */
export function isInTime({ untilSeq }: { untilSeq: number }, seq: number): boolean {
  return untilSeq >= seq && untilSeq < seq + LIMITS.forwardLedgers
}

/**
 * Converts inputs from their wire form, and computes their ids.
 *
 * @param node the node that the users connected to
 * @throws CodecError
 */
export function identifyInputs(
  networkId: Hash,
  node: PublicKey,
  { users, inputs, untilSeq }: Pick<ForwardPayload, 'users' | 'inputs' | 'untilSeq'>
): ProposalInput[] {
  const challenges = new Array<string | undefined>(users.length)
  return inputs.map(({ user: index, ordinal, content, signature, key: named }) => {
    if (named !== undefined && signature !== undefined) {
      const user = bytesToHex(named, KEY_BYTES, 'user key')
      const opened = openBatch(user, content, signature, untilSeq)
      if (opened.batch.networkId !== networkId)
        throw new CodecError('out-of-range', 'request batch: of another network')
      return opened
    }
    const { key, proof } = users[index] as ProposalUser
    if (signature !== undefined) return { user: key, content, untilSeq, ...openSignedInput(content, signature) }
    const challenge = challenges[index] ?? challengeOf(networkId, node, proof.expiryMs, proof.nonce)
    challenges[index] = challenge
    return { kind: 'unsigned', user: key, id: inputIdOf(key, challenge, ordinal, content), content, untilSeq }
  })
}

/**
 * Converts inputs to their wire form. That names a connected user by index in `users`, and the signer of a batch by
 * key.
 */
export function indexInputs({ users, inputs }: Selection): ForwardPayload['inputs'] {
  const index = new Map(users.map(({ key }, position) => [key, position]))
  return inputs.map((input) => {
    const { user, ordinal, content } = input
    const signature = signatureOf(input)
    return hasSession(input)
      ? { user: index.get(user) as number, ordinal, content, signature }
      : { user: 0, ordinal: 0, content, signature, key: hexToBytes(user, KEY_BYTES, 'user key') }
  })
}

/** Converts an input of this node's queue to what its peers make of the wire form. */
export function toProposalInput(input: PendingInput): ProposalInput {
  const { user, id, content } = input
  switch (input.kind) {
    case 'batch':
      return { kind: 'batch', user, id, content, untilSeq: 0, batch: input.batch }
    case 'signed':
      return { kind: 'signed', user, id, content, untilSeq: 0, signed: input.signed }
    case 'unsigned':
      return { kind: 'unsigned', user, id, content, untilSeq: 0 }
  }
}

export function contentBytesOf(inputs: readonly { content: Uint8Array }[]): number {
  return inputs.reduce((sum, { content }) => sum + content.length, 0)
}
