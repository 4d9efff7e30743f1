/**
 * Stores the proposals for the ledgers around the one being decided. The consensus core only sees complete, verified
 * proposals, and this pool produces them.
 *
 * A proposal is a small signed payload that names its parts (users, inputs, forwards) by hash. Gossip carries only
 * small parts, so the pool completes a proposal from its caches or fetches the rest, and then verifies all users'
 * signatures. A vote may also carry a hint: an unsigned list of the proposals in the ledger that was voted for. The
 * pool fetches those that it lacks.
 *
 * Byzantine validators must not be able to exhaust memory or time. Gossip admits three proposals per validator and
 * ledger. A hint yields at most one proposal per validator, and is dropped with its round unless it is still needed.
 * Everything is dropped once a later ledger has closed.
 */

import type { Logger } from 'pino'
import {
  CodecError,
  decodeInputList,
  decodeProposalPayload,
  decodeUserList,
  encodeInputList,
  encodeProposalPayload,
  encodeUserList,
  LIMITS,
  type ProposalMessage,
  type ProposalPayload,
  partHashOf,
  proposalHashOf,
  SIGNING_DOMAINS,
  type Signed,
  signPayload
} from '../../../base/codec/index.ts'
import { saltOf } from '../../../base/codec/ledger-secret.ts'
import type { Signer } from '../../../base/crypto/index.ts'
import type {
  ConfigApproval,
  ExecutionResult,
  Hash,
  Proposal,
  ProposalUser,
  PublicKey
} from '../../../base/model/index.ts'
import { SetMap } from '../../../base/util/collections/index.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { ApprovalBook } from './approval-book.ts'
import { contentBytesOf, ForwardBook, identifyInputs, indexInputs, toProposalInput } from './forward-book.ts'
import type { ProposalContent } from './proposal-content.ts'
import { capUsers, checkForwards, hasAllParts, openProposal, partNamesOf, toProposal } from './proposal-parts.ts'
import { UserProofs } from './user-proofs.ts'

/** Parts up to this size travel with a proposal; larger ones are fetched, so that gossip stays quick. */
const INLINE_BYTES = 256 * 1024
/** A user list above this size travels only when it has changed. */
const USERS_ALWAYS_BYTES = 2048
/**
 * Up to this many bytes of forwards that were gossiped before are included again, because a restarted peer lacks them
 * and may fetch them too late.
 */
const FORWARDS_REPEATED_BYTES = 2048
/** Limits the proposals examined per validator and seq. Two are enough to prove equivocation. */
const PROPOSALS_PER_VALIDATOR = 3

/** This error does not mark a proposal as invalid, because the missing parts may still arrive. */
const INCOMPLETE = new CodecError('malformed', 'nobody has all its parts')

interface KnownUsers {
  hash: Hash
  part: Uint8Array
  users: ProposalUser[]
}

/** Whether a ledger can hold a proposal of this validator for this seq, beside those that came before it. */
export type IsWanted = (validator: PublicKey, seq: number) => boolean

export interface ProposalPoolOptions {
  networkId: Hash
  signer: Signer
  log: Logger
  /** The limit on a ledger's input bytes. No honest proposal has more. */
  inputBytes: () => number
  /**
   * Fetches whole proposals from the first peer in `from` that has them, and may reject. Stops at the first proposal
   * that fails `isWanted`.
   */
  fetch: (hashes: Hash[], from: PublicKey[], signal: AbortSignal, isWanted?: IsWanted) => Promise<ProposalMessage[]>
}

export interface ProposalDraft {
  seq: number
  lcl: Hash
  timeMs: number
  result: ExecutionResult
  selection: ProposalContent
  /** What the operator wants changed in the config. */
  approvals: ConfigApproval[]
  slow?: PublicKey[]
  /** Approval lists of other validators. */
  approvalLists?: Signed[]
  isSalted?: boolean
}

export interface OwnProposal {
  proposal: Proposal
  /** The message with all parts, for the journal and for peers that fetch it. */
  whole: ProposalMessage
  /** The message with only the parts that are gossiped. */
  gossip: ProposalMessage
}

/** Creates this node's proposals, and completes and verifies those of the others. */
export class ProposalPool {
  readonly #options: ProposalPoolOptions
  readonly #checked = new Map<Hash, { proposal: Proposal; whole: ProposalMessage }>()
  readonly #working = new Map<Hash, { work: Promise<Proposal | null>; isWhole: boolean }>()
  /** Hashes seen, by seq and validator. */
  readonly #seen = new SetMap<string, Hash>()
  /** The two newest user lists of each validator. */
  readonly #userLists = new Map<PublicKey, KnownUsers[]>()
  /**
   * The running fetches. `named` lists the proposals of a hint, and is null in a fetch for the parts of a gossiped
   * proposal.
   */
  readonly #fetches = new Map<AbortController, { seq: number; named: Hash[] | null }>()
  /** Invalid proposals, each with its seq. Further copies from gossip are ignored. */
  readonly #broken = new Map<Hash, number>()
  /** The proposals that were fetched for hints, each with its seq. Invalid ones are among them. */
  readonly #named = new Map<Hash, number>()
  #lastUsersSent: Hash | null = null
  /** Ledgers before this are closed: their proposals are dropped. */
  #oldest = 0
  /** Forwards that have travelled with an own proposal, with the last ledger that may take each. */
  readonly #forwardsSent = new Map<Hash, number>()
  /** The signature cache, which the batch intake shares so that no signature is checked twice. */
  readonly proofs: UserProofs
  readonly forwardBook: ForwardBook
  readonly approvalBook: ApprovalBook

  constructor(options: ProposalPoolOptions) {
    this.#options = options
    this.proofs = new UserProofs(options.networkId)
    this.forwardBook = new ForwardBook(options.networkId, this.proofs)
    this.approvalBook = new ApprovalBook(options.networkId, options.signer)
  }

  /** Makes and signs a proposal. */
  create(draft: ProposalDraft): OwnProposal {
    const { networkId, signer } = this.#options
    const { users, inputs } = capUsers(draft.selection)
    const { forwards = [] } = draft.selection
    const usersPart = this.#encodeUsers(signer.publicKey, users)
    const inputsPart = encodeInputList(indexInputs({ users, inputs }))
    const payload: ProposalPayload = {
      networkId,
      seq: draft.seq,
      lcl: draft.lcl,
      timeMs: draft.timeMs,
      usersHash: usersPart.hash,
      inputsHash: partHashOf(inputsPart),
      result: draft.result,
      approvals: draft.approvals,
      forwards: forwards.map(({ hash }) => hash),
      ...(draft.slow?.length ? { slow: draft.slow } : {}),
      ...(draft.approvalLists?.length ? { approvalLists: draft.approvalLists } : {}),
      ...(draft.isSalted ? { salt: saltOf(signer, draft.lcl) } : {})
    }
    const signed = signPayload(SIGNING_DOMAINS.proposal, encodeProposalPayload(payload), signer)
    const whole = { signed, parts: [usersPart.part, inputsPart, ...forwards.map(({ part }) => part)] }
    const proposal = toProposal(payload, whole, users, inputs.map(toProposalInput), forwards)
    this.#checked.set(proposal.hash, { proposal, whole })
    return { proposal, whole, gossip: this.forGossip(whole, payload) }
  }

  /**
   * Completes and checks a proposal from gossip, a peer or the journal.
   *
   * @param message a message whose signature has been checked
   * @param wanted a vote needs the proposal, so the limit per validator does not apply
   * @returns null if the proposal is invalid or cannot be completed
   */
  take(
    message: ProposalMessage,
    payload: ProposalPayload,
    from: PublicKey[],
    wanted = false
  ): Promise<Proposal | null> {
    const hash = proposalHashOf(message.signed)
    const done = this.#checked.get(hash)?.proposal
    if (done !== undefined) return Promise.resolve(done)
    const working = this.#working.get(hash)
    if (working?.isWhole === true) return working.work
    if (!wanted) {
      if (this.#broken.has(hash) || this.isFull(payload.seq, message.signed.key, hash)) return Promise.resolve(null)
      this.#seen.add(`${payload.seq} ${message.signed.key}`, hash)
    }
    const parts = this.#partsOf(message, payload)
    const isWhole = hasAllParts(payload, parts)
    // A complete copy must not wait for a peer that withholds the parts of an earlier copy.
    if (working !== undefined && !isWhole) return working.work
    const current = this.#oldest + 1
    const work = this.#complete(message, payload, parts, from)
      .catch((error: unknown) => {
        // A later ledger's config may allow what the current config forbids.
        const isCurrent = payload.seq <= current
        const isBroken = isCurrent && error instanceof CodecError && error !== INCOMPLETE
        if (isBroken && !wanted) this.#broken.set(hash, payload.seq)
        this.#options.log.warn(
          `proposal of ${message.signed.key} for ledger ${payload.seq} left out: ${messageOf(error)}`
        )
        return null
      })
      .finally(() => {
        if (this.#working.get(hash)?.work === work) this.#working.delete(hash)
      })
    this.#working.set(hash, { work, isWhole })
    return work
  }

  /** Fetches the proposals that a hint of `voter` names, and returns the valid ones. */
  async fetch(hashes: Hash[], seq: number, unl: ReadonlySet<PublicKey>, voter: PublicKey): Promise<Proposal[]> {
    const known = hashes.flatMap((hash) => this.#checked.get(hash)?.proposal ?? [])
    const missing = hashes.filter((hash) => !this.#checked.has(hash))
    // A ledger holds one proposal per validator. Without this limit, a voter could make the node fetch any number.
    const open = new Set(unl)
    const isWanted: IsWanted = (key, of) => of === seq && open.delete(key)
    const isInvalid = (hash: Hash): boolean => this.#named.has(hash) && !this.#isChecking(hash)
    const isHintFalse =
      missing.some(isInvalid) || !known.every((proposal) => isWanted(proposal.validator, proposal.seq))
    if (missing.length === 0 || isHintFalse) return known
    const taken = (await this.#fetch(missing, seq, [voter], isWanted)).map((message) => {
      const payload = openProposal(message, this.#options.networkId)
      if (payload.seq !== seq || !unl.has(message.signed.key)) return null
      this.#named.set(proposalHashOf(message.signed), seq)
      return this.take(message, payload, [voter], true)
    })
    const proposals = await Promise.all(taken)
    return [...known, ...proposals.filter((proposal) => proposal !== null)]
  }

  /**
   * Drops the proposals that were fetched for the hints of earlier rounds. The pool evicts instead of refusing further
   * proposals, because the next one may be the one on which the other validators are locked.
   */
  dropUnneeded(isNeeded: (hash: Hash) => boolean): void {
    for (const hash of this.#named.keys()) {
      if (this.#isChecking(hash) || (this.#checked.has(hash) && isNeeded(hash))) continue
      this.#named.delete(hash)
      this.#checked.delete(hash)
    }
    for (const [controller, { named }] of this.#fetches) {
      if (named?.some(isNeeded) === false) controller.abort(new Error('its round is over'))
    }
  }

  /** Returns all verified proposals in the pool. */
  held(): Proposal[] {
    return [...this.#checked.values()].map(({ proposal }) => proposal)
  }

  /** A whole proposal, for peers and for the journal. */
  whole(hash: Hash): ProposalMessage | undefined {
    return this.#checked.get(hash)?.whole
  }

  /** Drops what belongs to ledgers before `seq`. */
  forgetBefore(seq: number): void {
    this.#oldest = Math.max(this.#oldest, seq)
    for (const [hash, { proposal }] of this.#checked) if (proposal.seq < seq) this.#checked.delete(hash)
    for (const [hash, of] of this.#broken) if (of < seq) this.#broken.delete(hash)
    for (const key of this.#seen.keys()) if (Number.parseInt(key, 10) < seq) this.#seen.delete(key)
    for (const [hash, of] of this.#named) if (of < seq) this.#named.delete(hash)
    for (const [hash, until] of this.#forwardsSent) if (until < seq) this.#forwardsSent.delete(hash)
    this.forwardBook.forgetBefore(seq)
    for (const [controller, of] of this.#fetches) if (of.seq < seq) controller.abort(new Error('its ledger is closed'))
  }

  /** True if the validator has reached its limit of proposals. The caller can then skip the signature check. */
  isFull(seq: number, validator: PublicKey, hash: Hash): boolean {
    const seen = this.#seen.get(`${seq} ${validator}`)
    return seen !== undefined && seen.size >= PROPOSALS_PER_VALIDATOR && !seen.has(hash)
  }

  /** Makes the next proposal carry the user list and forwards again, in case peers have lost them. */
  sendPartsAgain(): void {
    this.#lastUsersSent = null
    this.#forwardsSent.clear()
  }

  /** @param isWanted absent for the parts of a gossiped proposal */
  async #fetch(hashes: Hash[], seq: number, from: PublicKey[], isWanted?: IsWanted): Promise<ProposalMessage[]> {
    const controller = new AbortController()
    this.#fetches.set(controller, { seq, named: isWanted === undefined ? null : hashes })
    try {
      return await this.#options.fetch(hashes, from, controller.signal, isWanted)
    } finally {
      this.#fetches.delete(controller)
    }
  }

  #isChecking(hash: Hash): boolean {
    return this.#working.get(hash)?.isWhole === true
  }

  #encodeUsers(validator: PublicKey, users: ProposalUser[]): KnownUsers {
    const known = this.#userLists.get(validator)?.find((list) => list.users === users)
    if (known !== undefined) return known
    const part = encodeUserList(users)
    return this.#rememberUsers(validator, { hash: partHashOf(part), part, users })
  }

  #rememberUsers(validator: PublicKey, list: KnownUsers): KnownUsers {
    const lists = (this.#userLists.get(validator) ?? []).filter(({ hash }) => hash !== list.hash)
    this.#userLists.set(validator, [list, ...lists].slice(0, 2))
    return list
  }

  /** Returns the gossip form of an own proposal: only the parts that are tiny, or small and new to the peers. */
  forGossip(whole: ProposalMessage, payload = decodeProposalPayload(whole.signed.payload)): ProposalMessage {
    const { usersHash, forwards, seq } = payload
    const [usersPart, inputsPart, ...forwardParts] = whole.parts as [Uint8Array, Uint8Array, ...Uint8Array[]]
    const parts: Uint8Array[] = []
    const changed = usersHash !== this.#lastUsersSent || usersPart.length <= USERS_ALWAYS_BYTES
    if (changed && usersPart.length <= INLINE_BYTES) parts.push(usersPart)
    if (inputsPart.length <= INLINE_BYTES) parts.push(inputsPart)
    this.#lastUsersSent = usersHash
    // Approval lists can make the payload large.
    let room = INLINE_BYTES - whole.signed.payload.length
    let repeatRoom = FORWARDS_REPEATED_BYTES
    for (const [index, forward] of forwardParts.entries()) {
      const hash = forwards[index] as Hash
      const repeatedBytes = this.#forwardsSent.has(hash) ? forward.length : 0
      if (repeatedBytes > repeatRoom || forward.length > room) continue
      repeatRoom -= repeatedBytes
      room -= forward.length
      this.#forwardsSent.set(hash, this.forwardBook.get(hash)?.untilSeq ?? seq)
      parts.push(forward)
    }
    return { signed: whole.signed, parts }
  }

  /** Returns the parts that came with the message or are cached, by hash. */
  #partsOf({ signed, parts: brought }: ProposalMessage, payload: ProposalPayload): Map<Hash, Uint8Array> {
    const parts = new Map(brought.map((part) => [partHashOf(part), part]))
    const known = this.#knownUsers(signed.key, payload)
    if (known !== undefined) parts.set(known.hash, known.part)
    for (const hash of payload.forwards) {
      const forward = this.forwardBook.get(hash)
      if (forward !== undefined) parts.set(hash, forward.part)
    }
    return parts
  }

  #knownUsers(validator: PublicKey, { usersHash }: ProposalPayload): KnownUsers | undefined {
    return this.#userLists.get(validator)?.find((list) => list.hash === usersHash)
  }

  async #complete(
    message: ProposalMessage,
    payload: ProposalPayload,
    parts: Map<Hash, Uint8Array>,
    from: PublicKey[]
  ): Promise<Proposal | null> {
    const validator = message.signed.key
    for (const list of payload.approvalLists ?? []) this.approvalBook.check(list)
    const known = this.#knownUsers(validator, payload)
    if (!hasAllParts(payload, parts)) {
      const sources = [validator, ...from.filter((peer) => peer !== validator)]
      const [fetched] = await this.#fetch([proposalHashOf(message.signed)], payload.seq, sources)
      for (const part of fetched?.parts ?? []) parts.set(partHashOf(part), part)
    }
    const names = partNamesOf(payload)
    const all = names.map((name) => parts.get(name)).filter((part) => part !== undefined)
    // The ledger has closed meanwhile, so peers may rightly have dropped the proposal.
    if (all.length < names.length && payload.seq < this.#oldest) return null
    if (all.length < names.length) throw INCOMPLETE
    const [usersPart, inputsPart, ...forwardParts] = all as [Uint8Array, Uint8Array, ...Uint8Array[]]
    const users = known?.users ?? decodeUserList(usersPart)
    if (known === undefined) await this.proofs.check(validator, users)
    this.#rememberUsers(validator, { hash: payload.usersHash, part: usersPart, users })
    const inputBytes = Math.min(this.#options.inputBytes(), LIMITS.inputBytesPerLedger)
    const listed = decodeInputList(inputsPart, users.length)
    if (contentBytesOf(listed) > inputBytes)
      throw new CodecError('too-large', `more than ${inputBytes} bytes of inputs`)
    const inputs = identifyInputs(this.#options.networkId, validator, { users, inputs: listed, untilSeq: 0 })
    await this.proofs.checkInputs(inputs)
    const forwards = await checkForwards(this.forwardBook, payload, inputs, forwardParts, inputBytes)
    // Proposals share one copy of each forward.
    const whole = { signed: message.signed, parts: [usersPart, inputsPart, ...forwards.map(({ part }) => part)] }
    const proposal = toProposal(payload, whole, users, inputs, forwards)
    this.#checked.set(proposal.hash, { proposal, whole })
    return proposal
  }
}
