/**
 * Reads many ledgers with a few calls into LevelDB, where records.ts needs several for each ledger. Whatever goes
 * through the history reads it here: searches, events, exports, backups and `ledger verify`.
 *
 * All that a run hands out is checked as it is there: a link record against its digest in the hash index, and users,
 * inputs and outputs against the hashes in the headers. A part that is missing or unsound reads as undefined. The
 * caller then reads that ledger alone, which tells damage from pruning and names the fault.
 */
import { decodeCanonical, toCodecError } from '../../base/codec/canonical.ts'
import {
  CodecError,
  certificateFromPb,
  decodeConsensusConfig,
  decodeLedgerBody,
  decodeLedgerHeader,
  decodeOutputList,
  decodeRecordParts,
  EMPTY_OUTPUTS_ROOT,
  EMPTY_USERS_HASH,
  hashOf,
  type LedgerBody,
  outputsRootOf,
  type ParsedRecord,
  unlessMalformed
} from '../../base/codec/index.ts'
import type * as pb from '../../base/codec/pb/ledger.ts'
import { MessageType } from '../../base/codec/protobuf/message-type.ts'
import { blake3Hex } from '../../base/crypto/index.ts'
import type { Hash, Ledger, LedgerHeader, UserOutput } from '../../base/model/index.ts'
import { checkContent, type LedgerLink } from './check.ts'
import { decodeSeq, KEY_TEXTS, KEYS } from './keys.ts'
import type { LedgerDb } from './leveldb/db.ts'
import { LINK_RECORD_BYTES } from './link-record.ts'
import { RUN } from './runs.ts'

/** A user list may be large, so only this many are read at once. */
const USER_LISTS = 32
const NO_BYTES: Uint8Array = new Uint8Array()

export interface ScannedLedger extends ParsedRecord {
  /** The exact bytes of the whole record. */
  encode(): Uint8Array
  /** The encoded outputs of the ledger before, on which this one agrees. For 'unread', ask `getOutputs`. */
  outputsBefore: Uint8Array | 'none' | 'unread'
}

/** What became of a ledger's execution. */
export interface Outcome {
  /** From the next header, or null if there is none. */
  next: Pick<LedgerHeader, 'result' | 'retry'> | null
  /** Null if they are not stored. */
  outputs: UserOutput[] | null
}

export interface RunParts {
  ledgers?: boolean
  /** The outputs of each ledger, or of the one before it. */
  outputs?: 'own' | 'before' | undefined
}

type Link = ReturnType<typeof parseLink>

export class Run {
  private readonly db: LedgerDb
  #seqs: number[]
  /** A link record that is not `#indexed` may be damaged. */
  readonly #links = new Map<number, Link>()
  readonly #indexed = new Set<Link>()
  readonly #users = new Map<Hash, Uint8Array | undefined>([[EMPTY_USERS_HASH, NO_BYTES]])
  #inputs = new Map<number, Uint8Array>()
  #outputs = new Map<number, Uint8Array>()

  /** A new run knows nothing. */
  constructor(db: LedgerDb, seqs: number[] = []) {
    this.db = db
    this.#seqs = seqs
  }

  /** Reads as many of these ledgers as fit into a run. They ascend or descend. @throws LedgerStoreError */
  static async read(db: LedgerDb, seqs: number[], { ledgers, outputs }: RunParts): Promise<Run> {
    const run = new Run(db, seqs)
    if (ledgers) run.#inputs = await run.#readValues(KEYS.allInputs, 0)
    if (outputs) run.#outputs = await run.#readValues(KEYS.allOutputs, outputs === 'own' ? 0 : -1)
    if (outputs === 'own') await run.#readLinks(run.#seqs.map((seq) => seq + 1))
    if (ledgers) await run.#readUsers(await run.readHeaders(run.#seqs))
    return run
  }

  /** The ledgers that did fit, which are at least one. */
  get seqs(): readonly number[] {
    return this.#seqs
  }

  /** Returns the sound ones, in the order given. @throws LedgerStoreError */
  async readHeaders(seqs: readonly number[]): Promise<(LedgerLink & { isMilestone: boolean })[]> {
    await this.#readLinks(seqs)
    const links = seqs.map((seq) => this.#links.get(seq)).filter((link) => link !== undefined)
    const index = await this.db.getMany(links.map(({ hash }) => KEY_TEXTS.hash(hash)))
    for (const [at, link] of links.entries()) {
      const indexed = decodeSeq(index[at] ?? null)
      if (indexed?.seq === link.header.seq && indexed.hash === blake3Hex(link.bytes)) this.#indexed.add(link)
    }
    return links.filter((link) => this.#indexed.has(link))
  }

  record(seq: number): ScannedLedger | undefined {
    const link = this.#links.get(seq)
    const users = link && this.#indexed.has(link) ? this.#users.get(link.header.usersHash) : undefined
    if (link === undefined || users === undefined) return undefined
    const own = this.#inputs.get(seq)
    return unlessMalformed(() => assemble(link, own === undefined ? users : Buffer.concat([users, own])))
  }

  /** The next link record needs no index here: damage cannot make its root fit the outputs. */
  outcome(seq: number): Outcome | undefined {
    const next = this.#links.get(seq + 1)?.header
    if (next?.result.status !== 'ok') return undefined
    const stored = this.#outputs.get(seq)
    const outputs = stored ? unlessMalformed(() => decodeOutputList(stored)) : []
    const root = outputs && (stored ? outputsRootOf(outputs) : EMPTY_OUTPUTS_ROOT)
    return outputs && root === next.result.outputsRoot ? { next, outputs } : undefined
  }

  /** See `ScannedLedger`. */
  outputsBefore({ seq, result }: LedgerHeader): ScannedLedger['outputsBefore'] {
    if (result.status !== 'ok') return 'none'
    if (this.outcome(seq - 1) === undefined) return 'unread'
    return result.outputsRoot === EMPTY_OUTPUTS_ROOT ? 'none' : (this.#outputs.get(seq - 1) as Uint8Array)
  }

  /** Values may be large, so this drops the ledgers whose values do not fit. */
  async #readValues(prefix: typeof KEYS.root, offset: number): Promise<Map<number, Uint8Array>> {
    const [first = 0, last = 0] = [this.#seqs[0], this.#seqs.at(-1)]
    const { values, to } = await this.db.values(prefix, first + offset, last + offset, RUN.bytes)
    this.#seqs = this.#seqs.filter((seq) => Math.abs(seq - first) <= Math.abs(to - offset - first))
    return values
  }

  async #readLinks(seqs: readonly number[]): Promise<void> {
    const wanted = seqs.filter((seq) => !this.#links.has(seq))
    for (const [at, bytes] of (await this.db.getMany(wanted.map(KEY_TEXTS.ledger))).entries()) {
      const link = bytes && unlessMalformed(() => parseLink(bytes))
      if (link && link.header.seq === wanted[at]) this.#links.set(link.header.seq, link)
    }
  }

  /** Drops the ledgers whose user lists do not fit. Each ledger gets a list of its own, so a shared one counts for all. */
  async #readUsers(links: LedgerLink[]): Promise<void> {
    const wanted = [...new Set(links.map(({ header }) => header.usersHash))].filter((hash) => !this.#users.has(hash))
    let bytes = 0
    for (const { header } of links) {
      if (bytes >= RUN.bytes) return void this.#seqs.splice(this.#seqs.indexOf(header.seq))
      if (!this.#users.has(header.usersHash)) {
        const hashes = wanted.splice(0, USER_LISTS)
        const lists = await this.db.getMany(hashes.map(KEYS.users))
        for (const [at, hash] of hashes.entries()) this.#users.set(hash, lists[at])
      }
      bytes += this.#users.get(header.usersHash)?.length ?? 0
    }
  }
}

/** A record with its certificate left encoded, and the start of a certificate. Few readers need the signatures. */
const RECORD = new MessageType(
  () => ({ header: NO_BYTES, body: NO_BYTES, certificate: NO_BYTES, config: NO_BYTES }),
  [
    [1, 'header', 'bytes'],
    [2, 'body', 'bytes'],
    [3, 'certificate', 'bytes'],
    [4, 'config', 'bytes']
  ]
)
const CERTIFIED = new MessageType(
  () => ({ seq: 0, round: 0, hash: NO_BYTES }),
  [
    [1, 'seq', 'uint64'],
    [2, 'round', 'uint32'],
    [3, 'hash', 'bytes']
  ]
)

function parseLink(bytes: Uint8Array) {
  const parts = decodeCanonical(RECORD, bytes, { maxBytes: LINK_RECORD_BYTES, name: 'link record' })
  if (parts.body.length > 0) throw new CodecError('malformed', 'link record: it has a body')
  const header = decodeLedgerHeader(parts.header)
  return { bytes, parts, header, hash: hashIn(parts.certificate), isMilestone: parts.config.length > 0 }
}

/** The ledger's hash comes from its certificate. The index confirms it, since it has the record's digest under it. */
function hashIn(certificate: Uint8Array): Hash {
  try {
    return hashOf(CERTIFIED.decode(certificate).hash, 'hash')
  } catch (error) {
    throw toCodecError(error, 'certificate')
  }
}

function assemble({ bytes, parts, header, hash }: Link, body: Uint8Array): ScannedLedger | undefined {
  const { users, inputs, retry }: LedgerBody = body.length === 0 ? { users: [], inputs: [] } : decodeLedgerBody(body)
  const config = parts.config.length === 0 ? null : decodeConsensusConfig(parts.config)
  const ledger: Ledger = { header, hash, config, users, inputs }
  if (retry !== undefined) ledger.retry = retry
  if (checkContent(ledger) !== null) return undefined
  // Decoded once, because the verdicts of the threads are looked up by the identity of a signature.
  let certificate: pb.Certificate | undefined
  return {
    ledger,
    certificate(unl) {
      certificate ??= decodeRecordParts(bytes).certificate as pb.Certificate
      return certificateFromPb(certificate, unl)
    },
    encode: () => (body.length === 0 ? bytes : RECORD.encode({ ...parts, body })),
    outputsBefore: 'unread'
  }
}
