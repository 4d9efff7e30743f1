/**
 * Encodes a validator's proposal and its parts. The signed payload is small, and names the large parts by hash: the
 * list of users, the list of inputs, and the forwards. A forward is a signed bundle of inputs that an observer has
 * passed on to a validator. A part can thus be fetched separately, or left out if the receiver has it. See
 * protocols/consensus.md, "Proposals and their parts".
 */

import { taggedHash } from '../crypto/index.ts'
import type { Hash, Proposal, ProposalUser } from '../model/index.ts'
import { APPROVAL_LIST_BYTES } from './approval-list.ts'
import { decodeApprovals, encodeApprovals } from './approvals.ts'
import { fromPbResult, toPbResult } from './attestation.ts'
import {
  bytesToHex,
  CodecError,
  checkAscending,
  checkInteger,
  checkLength,
  decodeCanonical,
  hashOf,
  hashToBytes,
  hexToBytes,
  KEY_BYTES,
  SIGNATURE_BYTES
} from './canonical.ts'
import { LIMITS } from './limits.ts'
import * as pb from './pb/consensus.ts'
import { fromPbSigned, type Signed, toPbSigned } from './signed.ts'

export const PROPOSAL_LIMITS = {
  /** Connected users of one node that one proposal may name. */
  users: 4096,
  /** Inputs in one proposal. */
  inputs: 16_384,
  /** Encoded user list: a key, a proof and framing for each user. */
  usersBytes: 1024 * 1024,
  /** Encoded input list: content and framing. */
  inputsBytes: 72 * 1024 * 1024,
  /** Encoded payload: hashes, a result with its config, numbers, approvals, forwards, slow validators, approval lists. */
  payloadBytes: 8192 + LIMITS.configBytes + LIMITS.validators * APPROVAL_LIST_BYTES,
  /** Forwards in one proposal. */
  forwards: 64,
  /** One forward, encoded and with its signature. */
  forwardBytes: 9 * 1024 * 1024,
  /** Inputs of one forward. */
  forwardInputs: 4096,
  /** Content bytes of the inputs of one forward: with users and framing it stays below `forwardBytes`. */
  forwardContentBytes: 8 * 1024 * 1024,
  /** User entries of all forwards in one proposal; the users that they name are limited by `users`. */
  forwardUserEntries: 16_384,
  /** A proposal with all its parts. */
  messageBytes: 77 * 1024 * 1024,
  nonceBytes: 16,
  saltBytes: 16,
  /** Ledger times rise strictly. This limit leaves room for later ledgers even after a false time was agreed. */
  timeMs: 2 ** 52
} as const

const PROPOSAL_HASH_DOMAIN = 'hp-p2p/proposal-hash/1'
const PART_HASH_DOMAIN = 'hp-p2p/part/1'

/** The payload that a validator signs for one seq. It names the user list and the input list by hash. */
export interface ProposalPayload
  extends Pick<Proposal, 'seq' | 'lcl' | 'timeMs' | 'result' | 'approvals' | 'slow' | 'salt'> {
  networkId: Hash
  usersHash: Hash
  inputsHash: Hash
  /** Hashes of the forwards that it takes up, each once. */
  forwards: Hash[]
  /** Approval lists of other validators, ascending by key. Absent if there are none. */
  approvalLists?: Signed[]
}

/** `user` is an index in the user list. A batch of requests names its user by `key`, with index and ordinal 0. */
export type ProposalListInput = pb.UserInput

export function partHashOf(part: Uint8Array): Hash {
  return taggedHash(PART_HASH_DOMAIN, part)
}

/** Names a proposal: its validator and what it signed. Two validators may well sign the same payload. */
export function proposalHashOf({ key, payload }: Pick<Signed, 'key' | 'payload'>): Hash {
  return taggedHash(PROPOSAL_HASH_DOMAIN, hexToBytes(key, KEY_BYTES, 'key'), payload)
}

export function encodeProposalPayload(payload: ProposalPayload): Uint8Array {
  return pb.Proposal.encode({
    networkId: hashToBytes(payload.networkId),
    seq: payload.seq,
    lcl: hashToBytes(payload.lcl),
    timeMs: payload.timeMs,
    usersHash: hashToBytes(payload.usersHash),
    inputsHash: hashToBytes(payload.inputsHash),
    result: toPbResult(payload.result),
    approvals: encodeApprovals(payload.approvals),
    forwards: payload.forwards.map(hashToBytes),
    slow: (payload.slow ?? []).map((key) => hexToBytes(key, KEY_BYTES, 'slow validator')),
    approvalLists: (payload.approvalLists ?? []).map(toPbSigned),
    salt: payload.salt ?? new Uint8Array(0)
  })
}

/** @throws CodecError */
export function decodeProposalPayload(payload: Uint8Array): ProposalPayload {
  const name = 'proposal'
  const message = decodeCanonical(pb.Proposal, payload, { maxBytes: PROPOSAL_LIMITS.payloadBytes, name })
  if (message.forwards.length > PROPOSAL_LIMITS.forwards) {
    const count = message.forwards.length
    throw new CodecError('too-large', `proposal: ${count} forwards, at most ${PROPOSAL_LIMITS.forwards}`)
  }
  const forwards = message.forwards.map((hash) => hashOf(hash, 'proposal: forward'))
  if (new Set(forwards).size !== forwards.length) {
    throw new CodecError('out-of-range', 'proposal: a forward is named twice')
  }
  checkInteger(message.slow.length, 0, LIMITS.validators, 'proposal: slow validators')
  const slow = message.slow.map((key) => bytesToHex(key, KEY_BYTES, 'proposal: slow validator'))
  checkAscending(slow, 'proposal: slow validators')
  checkInteger(message.approvalLists.length, 0, LIMITS.validators, 'proposal: approval lists')
  const approvalLists = message.approvalLists.map((list) => fromPbSigned(list, 'proposal: approval list'))
  checkAscending(
    approvalLists.map(({ key }) => key),
    'proposal: approval lists'
  )
  const { salt } = message
  if (salt.length > 0) checkLength(salt, PROPOSAL_LIMITS.saltBytes, 'proposal: salt')
  return {
    networkId: hashOf(message.networkId, name),
    seq: message.seq,
    lcl: hashOf(message.lcl, name),
    timeMs: checkInteger(message.timeMs, 0, PROPOSAL_LIMITS.timeMs, 'proposal: timeMs'),
    usersHash: hashOf(message.usersHash, name),
    inputsHash: hashOf(message.inputsHash, name),
    result: fromPbResult(message.result, name),
    approvals: decodeApprovals(message.approvals),
    forwards,
    ...(slow.length === 0 ? {} : { slow }),
    ...(approvalLists.length === 0 ? {} : { approvalLists }),
    ...(salt.length === 0 ? {} : { salt })
  }
}

export function encodeUserList(users: ProposalUser[]): Uint8Array {
  return pb.UserList.encode({ users: users.map(userToPb) })
}

function userToPb({ key, proof }: ProposalUser): pb.UserEntry {
  return {
    key: hexToBytes(key, KEY_BYTES, 'user key'),
    expiryMs: proof.expiryMs,
    nonce: proof.nonce,
    signature: proof.signature
  }
}

/** Users ascending by key, with proofs of the right form; the proofs themselves are not checked here. @throws CodecError */
export function decodeUserList(part: Uint8Array): ProposalUser[] {
  const { users } = decodeCanonical(pb.UserList, part, {
    maxBytes: PROPOSAL_LIMITS.usersBytes,
    name: 'user list',
    limits: { users: PROPOSAL_LIMITS.users }
  })
  return usersFromPb(users, 'user list')
}

function usersFromPb(users: readonly pb.UserEntry[], name: string): ProposalUser[] {
  const list = users.map((user) => {
    checkLength(user.nonce, PROPOSAL_LIMITS.nonceBytes, `${name}: nonce`)
    checkLength(user.signature, SIGNATURE_BYTES, `${name}: signature`)
    const proof = { expiryMs: user.expiryMs, nonce: user.nonce, signature: user.signature }
    return { key: bytesToHex(user.key, KEY_BYTES, `${name}: key`), proof }
  })
  checkAscending(
    list.map((user) => user.key),
    name
  )
  return list
}

export function encodeInputList(inputs: ProposalListInput[]): Uint8Array {
  return pb.InputList.encode({ inputs })
}

/** @throws CodecError */
export function decodeInputList(part: Uint8Array, userCount: number): ProposalListInput[] {
  const { inputs } = decodeCanonical(pb.InputList, part, {
    maxBytes: PROPOSAL_LIMITS.inputsBytes,
    name: 'input list',
    limits: { inputs: PROPOSAL_LIMITS.inputs }
  })
  checkUserIndices(inputs, userCount, 'input list')
  return inputs
}

function checkUserIndices(inputs: readonly ProposalListInput[], userCount: number, name: string): void {
  for (const { user, ordinal, signature, key } of inputs) {
    if (key !== undefined) {
      checkLength(key, KEY_BYTES, `${name}: user key`)
      const isBatch = user === 0 && ordinal === 0 && signature !== undefined
      if (!isBatch) throw new CodecError('malformed', `${name}: only a batch of requests names its user by key`)
    } else if (user >= userCount) throw new CodecError('out-of-range', `${name}: user ${user} of ${userCount}`)
  }
}

/** An observer signs this forward, so that a validator can propose the inputs of the observer's users. */
export interface ForwardPayload {
  networkId: Hash
  /** The last ledger that may take it. */
  untilSeq: number
  users: ProposalUser[]
  inputs: ProposalListInput[]
}

/** @throws CodecError */
export function encodeForwardPayload(forward: ForwardPayload): Uint8Array {
  return pb.ForwardPayload.encode({
    networkId: hashToBytes(forward.networkId),
    untilSeq: checkInteger(forward.untilSeq, 1, Number.MAX_SAFE_INTEGER, 'forward: untilSeq'),
    users: forward.users.map(userToPb),
    inputs: forward.inputs
  })
}

/** Checks only the form, and neither the forward's signature nor its users' proofs. @throws CodecError */
export function decodeForwardPayload(payload: Uint8Array): ForwardPayload {
  const name = 'forward'
  const message = decodeCanonical(pb.ForwardPayload, payload, {
    maxBytes: PROPOSAL_LIMITS.forwardBytes,
    name,
    limits: { users: PROPOSAL_LIMITS.users, inputs: PROPOSAL_LIMITS.forwardInputs }
  })
  const users = usersFromPb(message.users, name)
  checkUserIndices(message.inputs, users.length, name)
  const untilSeq = checkInteger(message.untilSeq, 1, Number.MAX_SAFE_INTEGER, `${name}: untilSeq`)
  return { networkId: hashOf(message.networkId, name), untilSeq, users, inputs: message.inputs }
}

/** @throws CodecError */
export function decodeSignedForward(part: Uint8Array): Signed {
  const options = { maxBytes: PROPOSAL_LIMITS.forwardBytes, name: 'forward' }
  return fromPbSigned(decodeCanonical(pb.Signed, part, options), 'forward')
}
