/**
 * Reads a run of ledgers with a few calls into LevelDB, where records.ts needs several for each ledger.
 *
 * Every byte is checked as it is there: the link record against its digest in the hash index, and users, inputs and
 * outputs against the hashes in the header. A run simply ends before a ledger that is missing or unsound. The caller
 * then reads that ledger alone, which tells damage from pruning and names the fault.
 */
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
  encodeRecordParts,
  hashOf,
  type LedgerBody,
  outputsRootOf,
  type ParsedRecord
} from '../../base/codec/index.js'
import { blake3Hex } from '../../base/crypto/index.js'
import type { Hash, LedgerHeader } from '../../base/model/index.js'
import { checkContent } from './check.js'
import { decodeSeq, KEYS } from './keys.js'
import type { LedgerDb } from './leveldb/db.js'
import { RUN } from './runs.js'

/** A user list may be large, so only this many are read at once. */
const USER_LISTS = 32
const NO_BYTES = new Uint8Array()

export interface ScannedLedger extends ParsedRecord {
  /** The exact bytes of the whole record. */
  encode(): Uint8Array
  /** The encoded outputs of the ledger before, on which this one agrees. For 'unread', ask `getOutputs`. */
  outputsBefore: Uint8Array | 'none' | 'unread'
}

type Link = NonNullable<ReturnType<typeof parseLink>>

/** Returns the ledgers from `from` on, as far as they are sound and fit into one run. @throws LedgerStoreError */
export async function readRun(db: LedgerDb, from: number, to: number, withOutputs: boolean): Promise<ScannedLedger[]> {
  const inputs = await db.values(KEYS.allInputs, { from, to: Math.min(to, from + RUN.ledgers - 1) }, RUN.bytes)
  const outputs = withOutputs
    ? await db.values(KEYS.allOutputs, { from: from - 1, to: inputs.to - 1 }, RUN.bytes)
    : null
  const links = await readLinks(db, from, outputs === null ? inputs.to : outputs.to + 1)
  const userLists = await readUserLists(db, links)
  const run: ScannedLedger[] = []
  let bytes = 0
  for (const link of links) {
    const { seq, usersHash } = link.header
    const users = userLists.get(usersHash)
    if (users === undefined || bytes >= RUN.bytes) break
    const own = inputs.values.get(seq)
    const body = own === undefined ? users : Buffer.concat([users, own])
    const scanned = unlessMalformed(() => assemble(link, body))
    if (scanned === null) break
    if (outputs !== null) scanned.outputsBefore = judgeOutputs(link.header, outputs.values.get(seq - 1))
    run.push(scanned)
    bytes += body.length
  }
  return run
}

async function readLinks(db: LedgerDb, from: number, to: number): Promise<Link[]> {
  const links: Link[] = []
  for (const bytes of await db.getMany(Array.from({ length: to - from + 1 }, (_, at) => KEYS.ledger(from + at)))) {
    const link = bytes && unlessMalformed(() => parseLink(bytes))
    if (!link || link.header.seq !== from + links.length) break
    links.push(link)
  }
  const index = await db.getMany(links.map(({ hash }) => KEYS.hash(hash)))
  const unsound = links.findIndex(({ header, bytes }, at) => {
    const indexed = decodeSeq(index[at] ?? null)
    return indexed?.seq !== header.seq || indexed.hash !== blake3Hex(bytes)
  })
  return unsound < 0 ? links : links.slice(0, unsound)
}

/** The ledger's hash comes from its certificate. The index confirms it, since it has the record's digest under it. */
function parseLink(bytes: Uint8Array) {
  const parts = decodeRecordParts(bytes)
  const { certificate } = parts
  if (certificate === undefined || parts.body.length > 0) return null
  return { bytes, parts, certificate, header: decodeLedgerHeader(parts.header), hash: hashOf(certificate.hash, 'hash') }
}

async function readUserLists(db: LedgerDb, links: Link[]): Promise<Map<Hash, Uint8Array | undefined>> {
  const lists = new Map<Hash, Uint8Array | undefined>([[EMPTY_USERS_HASH, NO_BYTES]])
  const wanted = [...new Set(links.map(({ header }) => header.usersHash))].filter((hash) => !lists.has(hash))
  for (let bytes = 0; wanted.length > 0 && bytes < RUN.bytes; ) {
    const hashes = wanted.splice(0, USER_LISTS)
    for (const [at, list] of (await db.getMany(hashes.map(KEYS.users))).entries()) {
      lists.set(hashes[at] as Hash, list)
      bytes += list?.length ?? 0
    }
  }
  return lists
}

function assemble({ bytes, parts, certificate, header, hash }: Link, body: Uint8Array): ScannedLedger | null {
  const content: LedgerBody = body.length === 0 ? { users: [], inputs: [] } : decodeLedgerBody(body)
  const config = parts.config.length === 0 ? null : decodeConsensusConfig(parts.config)
  const ledger = { header, hash, config, ...content }
  if (checkContent(ledger) !== null) return null
  return {
    ledger,
    certificate: (unl) => certificateFromPb(certificate, unl),
    encode: () => (body.length === 0 ? bytes : encodeRecordParts({ ...parts, body })),
    outputsBefore: 'unread'
  }
}

function judgeOutputs({ result }: LedgerHeader, stored: Uint8Array | undefined): ScannedLedger['outputsBefore'] {
  if (result.status !== 'ok') return 'none'
  const root = stored ? unlessMalformed(() => outputsRootOf(decodeOutputList(stored))) : EMPTY_OUTPUTS_ROOT
  if (root !== result.outputsRoot) return 'unread'
  return stored && root !== EMPTY_OUTPUTS_ROOT ? stored : 'none'
}

function unlessMalformed<T>(decode: () => T): T | null {
  try {
    return decode()
  } catch (error) {
    if (error instanceof CodecError) return null
    throw error
  }
}
