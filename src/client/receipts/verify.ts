/**
 * Verifies a receipt offline. A receipt proves that a request got a certain answer: a Merkle path leads from the
 * request and its answer to the outputs root in a ledger's header, and validators have signed that header. parse.ts
 * checks the format, ledgers.ts the signatures, and trust.ts who made them. See protocols/receipts.md.
 */
import { bytesToHex, hexToBytes } from '@noble/hashes/utils.js'
import { AnswerHashes, formOf, NO_PAYLOAD } from '../../base/codec/receipts/answer-hashes.ts'
import { toReceiptBytes } from '../../base/codec/receipts/receipt.ts'
import type { AnswerKind, Hash, PublicKey } from '../../base/model/index.ts'
import { BARE_ID_PROVES_NOTHING, NETWORK_ID_RULE, parseNetworkId } from '../../base/model/network-id.ts'
import { quorumOf, safeFaults } from '../../consensus/quorum.ts'
import { ReceiptError } from './error.ts'
import { type ProvenLedger, proveLedger } from './ledgers.ts'
import { taggedHash } from './messages.ts'
import { type ParsedReceipt, parseReceipt } from './parse.ts'
import { findWeakestSigners, refuseLoneKey } from './trust.ts'

export { ReceiptError, type ReceiptErrorCode } from './error.ts'

/** The options of `verifyReceipt`. */
export interface VerifyOptions {
  /**
   * The network's full id, from a source that you trust. Anybody can start a network and make receipts in it. The bare
   * id names no validators, and so needs `validators`.
   */
  network: string
  /**
   * The recoveries that the network's operators have confirmed, each as `SEQ:HASH`. `HASH` alone proves only the
   * receipts that rest on that recovery.
   */
  recoveries?: readonly string[] | undefined
  /**
   * Public keys of validators that you know. A receipt then needs enough of their signatures, so former validators
   * cannot forge one.
   */
  validators?: readonly string[] | undefined
  /** Accepts only the receipt of one request: the one at `index` of the batch `content`, which `user` signed. */
  expect?: { user: string; content: Uint8Array; index: number } | undefined
  /** @internal Refuses a proof that a single key could have made. */
  refusesLoneKey?: boolean
}

/** What a receipt proves: in this ledger of this network, the user's signed request ran and got this answer. */
export interface Proven {
  /** The network's bare id. */
  network: string
  /** The id of the network's contract. */
  contractId: string
  /** The hash of the deployed program that ran, or null for the one that the network began with. */
  program: string | null
  /** The number of the ledger that ran the request. */
  seq: number
  /** The ledger's time, ms since the epoch. */
  timeMs: number
  /** The public key that signed the request. */
  user: string
  /** All receipts of one request have the same id, and no other request has it. */
  id: string
  /** The request: text if its bytes are UTF-8, and otherwise bytes. */
  request: string | Uint8Array
  /**
   * True for a raw request. Its answer is all that the user got in that ledger, except answers to other kinds of
   * requests.
   */
  isRaw: boolean
  /** Null if the contract gave no answer. With the kind `error`, the contract refused the request. */
  answer: { kind: AnswerKind; payload: string | Uint8Array } | null
  /** The network's validators at that time. */
  validators: string[]
  /** The validators whose signatures the receipt holds. There are none if a recovery agreed on the answer. */
  signers: string[]
  /** The fewest signers who together could have forged this receipt. None if it rests on a recovery alone. */
  restsOn: string[]
  /** The recovery that the proof depends on, or null. */
  recovery: { seq: number; hash: string } | null
}

const USUAL_THRESHOLD = 67

const hashes = /* @__PURE__ */ new AnswerHashes(taggedHash)

/**
 * Checks a receipt, given as an object or as JSON, and returns what it proves. It asks no node. Further receipts of one
 * ledger are cheap, because its signatures are checked once.
 *
 * @throws ReceiptError if the receipt proves nothing, and TypeError for wrong options.
 */
export function verifyReceipt(receipt: unknown, options: VerifyOptions): Proven {
  const proven = checkReceipt(receipt, options)
  if (parseNetworkId(options.network)?.named === null && options.validators === undefined)
    throw new ReceiptError('other_validators', BARE_ID_PROVES_NOTHING)
  return proven
}

/** Also takes a bare id, for a client that was given no id, and so believes its node. */
export function checkReceipt(receipt: unknown, options: VerifyOptions): Proven {
  const trustedId = parseNetworkId(options?.network)
  if (trustedId === null)
    throw new TypeError(`network, the id of the network that you trust, is wrong: ${NETWORK_ID_RULE}`)
  const network = trustedId.bare
  const recoveries = (options.recoveries ?? []).map(recoveryOption)
  const trusted = options.validators?.map((key) => hexOption(key, 'each of validators'))
  const parsed = parseReceipt(receipt)
  if (parsed.network !== network)
    throw new ReceiptError('other_network', `it names the network ${parsed.network}, and not ${network}`)
  const named = recoveries.map(({ hash }) => hash)
  const ledger = proveLedger(parsed.ledger, network, named)
  if (rootOf(parsed, ledger) !== ledger.outputsRoot) {
    const reason = 'the validators did not agree on this: its user, request, answer, time or proof was changed'
    throw new ReceiptError('altered', reason)
  }
  const { seq, timeMs } = parsed.ledger
  refuseUnnumbered(recoveries, ledger)
  const passed = recoveries.find((known) => known.seq <= seq + 1 && known.seq > (ledger.recovery?.seq ?? 0))
  if (passed !== undefined)
    throw new ReceiptError('abandoned', `its ledger was abandoned by the recovery at ledger ${passed.seq}`)
  const weakest = findWeakestSigners([...ledger.steps, { seq: seq + 1, signers: ledger.signers }], trustedId.named)
  if (options.refusesLoneKey) refuseLoneKey(weakest)
  const vouching = trusted === undefined ? [] : checkSigners(ledger.signers, new Set(trusted))
  if (options.expect !== undefined && !isExpected(parsed, options.expect))
    throw new ReceiptError('other_request', 'it is the receipt of another request')
  const { user, id, request, isRaw, answer } = parsed
  return {
    network,
    contractId: ledger.contractId,
    program: ledger.config.program,
    seq,
    timeMs,
    user,
    id,
    request: readable(request),
    isRaw,
    answer: answer && {
      kind: answer.kind,
      payload: answer.kind === 'bytes' ? answer.payload : readable(answer.payload)
    },
    validators: [...ledger.config.unl],
    signers: [...ledger.signers],
    restsOn: vouching.length >= weakest.length ? vouching : weakest,
    recovery: ledger.recovery && { ...ledger.recovery }
  }
}

/**
 * Requires more signers among the trusted keys than a UNL of those keys tolerates faulty validators, so that one signer
 * is honest. The receipt's own UNL does not count, because a forger could choose it.
 */
export function checkSigners(signers: PublicKey[], trusted: Set<PublicKey>): PublicKey[] {
  const needed = Math.max(0, safeFaults(trusted.size, quorumOf(trusted.size, USUAL_THRESHOLD))) + 1
  const known = signers.filter((key) => trusted.has(key))
  if (known.length >= needed) return known
  const reason = `${known.length} of the given validators have signed it, but ${needed} are needed`
  throw new ReceiptError('other_validators', reason)
}

/** The root covers the config, so a receipt cannot choose the validators that it is checked under. */
function rootOf({ id, user, request, answer, isRaw, path, ledger }: ParsedReceipt, { config }: ProvenLedger): Hash {
  const payload = answer?.payload ?? NO_PAYLOAD
  const answered = isRaw ? hashes.rawAnswer(payload) : payload
  let top = hashes.leaf(hexToBytes(id), hexToBytes(user), formOf(answer, isRaw), request, answered)
  for (const { isLeft, hash } of path) top = isLeft ? hashes.pair(hash, top) : hashes.pair(top, hash)
  const context = { seq: ledger.seq, timeMs: ledger.timeMs, configHash: hexToBytes(config.hash) }
  return bytesToHex(hashes.root(context, top, hexToBytes(ledger.rest)))
}

/** A batch is hashed once for all its receipts. Its bytes must not change in between. */
const secrets = /* @__PURE__ */ new WeakMap<Uint8Array, { user: PublicKey; secret: Uint8Array }>()

function isExpected({ id }: ParsedReceipt, { user, content, index }: NonNullable<VerifyOptions['expect']>): boolean {
  const known = secrets.get(content)
  const secret = known?.user === user ? known.secret : hashes.secret(hexToBytes(user), content)
  secrets.set(content, { user, secret })
  return bytesToHex(hashes.id(secret, index)) === id
}

function readable(bytes: Uint8Array): string | Uint8Array {
  const spelled = toReceiptBytes(bytes)
  return 'text' in spelled ? spelled.text : bytes
}

function hexOption(value: unknown, name: string): string {
  if (typeof value === 'string' && /^[0-9a-f]{64}$/i.test(value)) return value.toLowerCase()
  throw new TypeError(`${name} must be 64 hex digits`)
}

/** A recovery without a number gets 0. */
export function recoveryOption(text: string): { seq: number; hash: Hash } {
  const [, seq = '0', hash] = /^(?:(\d{1,15}):)?(.*)$/.exec(text) ?? []
  return { seq: Number(seq), hash: hexOption(hash, 'the hash of a recovery') }
}

/** Without its number, nothing tells which ledgers a recovery has abandoned. So only a proof that rests on it counts. */
export function refuseUnnumbered(
  recoveries: { seq: number; hash: Hash }[],
  { recovery }: Pick<ProvenLedger, 'recovery'>
): void {
  for (const { seq, hash } of recoveries) {
    if (seq > 0 || hash === recovery?.hash) continue
    throw new ReceiptError('recovery', `a recovery may have abandoned its ledger: name its number too, as SEQ:${hash}`)
  }
}
