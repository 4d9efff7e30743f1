/**
 * A proposal's signed payload holds only the hashes of its bulky parts: the user list, the input list and any forwards.
 * This file has the stateless helpers for `ProposalPool`: it checks a proposal's signature and limits, and assembles
 * the verified parts into the `Proposal` that the consensus core sees.
 */

import {
  CodecError,
  decodeApprovalList,
  decodeProposalPayload,
  isSignatureValid,
  PROPOSAL_LIMITS,
  type ProposalMessage,
  type ProposalPayload,
  proposalHashOf,
  SIGNING_DOMAINS
} from '../../../base/codec/index.ts'
import type { Hash, Proposal, ProposalInput, ProposalUser, PublicKey } from '../../../base/model/index.ts'
import { hasSession } from '../../../base/model/inputs/index.ts'
import type { Selection } from '../../mempool/types.ts'
import { contentBytesOf, type Forward, type ForwardBook, isInTime } from './forward-book.ts'

/** The allowance for users and encoding overhead in all forwards of a proposal. */
const FORWARD_FRAMING_BYTES = 4 * 1024 * 1024

/** Returns the hashes of a proposal's parts, in their order on the wire. */
export function partNamesOf({ usersHash, inputsHash, forwards }: ProposalPayload): Hash[] {
  return [usersHash, inputsHash, ...forwards]
}

export function hasAllParts(payload: ProposalPayload, parts: ReadonlyMap<Hash, Uint8Array>): boolean {
  return partNamesOf(payload).every((name) => parts.has(name))
}

/** Caps the user list, preferring users with inputs. The rest waits for the next proposal. */
export function capUsers(selection: Selection): Selection {
  const { users, inputs } = selection
  if (users.length <= PROPOSAL_LIMITS.users) return selection
  const withInputs = new Set(inputs.map((input) => input.user))
  const first = users.filter(({ key }) => withInputs.has(key))
  const others = users.filter(({ key }) => !withInputs.has(key))
  const kept = new Set([...first, ...others].slice(0, PROPOSAL_LIMITS.users).map(({ key }) => key))
  return {
    users: users.filter(({ key }) => kept.has(key)),
    inputs: inputs.filter((input) => !hasSession(input) || kept.has(input.user))
  }
}

export function toProposal(
  payload: ProposalPayload,
  { signed }: ProposalMessage,
  users: ProposalUser[],
  inputs: ProposalInput[],
  forwards: readonly Forward[]
): Proposal {
  const { seq, lcl, timeMs, result, approvals, slow, approvalLists, salt } = payload
  return {
    hash: proposalHashOf(signed),
    validator: signed.key,
    seq,
    lcl,
    timeMs,
    result,
    users: uniteUsers(users, forwards),
    inputs: forwards.length === 0 ? inputs : [...inputs, ...forwards.flatMap((forward) => forward.inputs)],
    approvals,
    ...(salt === undefined ? {} : { salt }),
    ...(slow === undefined ? {} : { slow }),
    ...(approvalLists === undefined ? {} : { carried: approvalLists.map(decodeApprovalList) })
  }
}

function uniteUsers(users: ProposalUser[], forwards: readonly Forward[]): ProposalUser[] {
  if (forwards.length === 0) return users
  const all = new Map(users.map((user) => [user.key, user]))
  for (const { users: forwarded } of forwards) {
    for (const user of forwarded) if (!all.has(user.key)) all.set(user.key, user)
  }
  return [...all.values()]
}

/**
 * Verifies the signature of a received proposal, and returns its payload.
 *
 * @throws CodecError when it is malformed, of another network, or not signed by its key
 */
export function openProposal(
  message: ProposalMessage,
  networkId: Hash,
  payload = decodeProposalPayload(message.signed.payload)
): ProposalPayload {
  if (payload.networkId !== networkId) throw new CodecError('out-of-range', 'proposal: of another network')
  if (!isSignatureValid(SIGNING_DOMAINS.proposal, message.signed)) {
    throw new CodecError('malformed', 'proposal: the signature is not its validator’s')
  }
  return payload
}

/**
 * Checks that the forwards are valid for this ledger and keep the proposal within its limits. Cheap checks come first.
 */
export async function checkForwards(
  book: ForwardBook,
  { seq }: ProposalPayload,
  own: readonly ProposalInput[],
  parts: readonly Uint8Array[],
  inputBytes: number
): Promise<Forward[]> {
  if (parts.length === 0) return []
  const room = inputBytes - contentBytesOf(own)
  if (parts.reduce((sum, part) => sum + part.length, 0) > room + FORWARD_FRAMING_BYTES) {
    throw new CodecError('too-large', 'its forwards are larger than a ledger')
  }
  const opened = parts.map((part) => book.open(part))
  const named = new Set<PublicKey>()
  let bytes = 0
  let entries = 0
  let inputs = own.length
  for (const { forward } of opened) {
    if (!isInTime(forward, seq)) {
      throw new CodecError('out-of-range', `a forward for ledgers until ${forward.untilSeq}`)
    }
    for (const { key } of forward.users) named.add(key)
    bytes += contentBytesOf(forward.inputs)
    entries += forward.users.length
    inputs += forward.inputs.length
  }
  const { users, forwardUserEntries, inputs: inputsMax } = PROPOSAL_LIMITS
  if (bytes > room) throw new CodecError('too-large', `more than ${inputBytes} bytes of inputs`)
  if (inputs > inputsMax) throw new CodecError('too-large', `${inputs} inputs, at most ${inputsMax}`)
  if (named.size > users || entries > forwardUserEntries) {
    throw new CodecError('too-large', `its forwards name ${named.size} users, ${entries} times`)
  }
  const checked: Forward[] = []
  for (const forward of opened) checked.push(await book.check(forward))
  return checked
}
