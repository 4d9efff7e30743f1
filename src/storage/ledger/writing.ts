/**
 * Builds the LevelDB batches with which the ledger store appends, replaces and prunes ledgers. Nothing is written here:
 * the store commits each batch atomically. keys.ts has the layout.
 *
 * Consecutive ledgers usually have the same users, so a user list is stored once under its hash. The key /users-until
 * records the last ledger that uses the list, which tells pruning when the list may go.
 */

import assert from 'node:assert/strict'
import {
  configHashOf,
  EMPTY_USERS_HASH,
  encodeConsensusConfig,
  encodeDedupRecord,
  encodeInputsPart,
  encodeOutputList,
  encodeUsersPart,
  HASH_BYTES,
  hexToBytes
} from '../../base/codec/index.ts'
import { blake3Hex } from '../../base/crypto/index.ts'
import type { Certificate, ConsensusConfig, Hash, Ledger, UserOutput } from '../../base/model/index.ts'
import { recordOf } from '../../consensus/dedup-log.ts'
import { blockEndOf } from './activity.ts'
import { checkBody, checkLedgerConfig, checkLedgerLink, type LedgerLink } from './check.ts'
import { orNull } from './errors.ts'
import { decodeSeq, encodeSeq, KEYS } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'
import { encodeLinkRecord, type LedgerEntry } from './link-record.ts'
import { type KeptRange, rangeOp } from './ranges.ts'
import type { LedgerTable } from './records.ts'
import { Run } from './scan.ts'

/** Appending anything but the next ledger is a bug in the caller. @throws AssertionError */
export function assertNext(ledger: Ledger, certificate: Certificate, previous: LedgerLink): void {
  const { header } = ledger
  assert.equal(header.seq, previous.header.seq + 1, `append: ledger ${header.seq} after tip ${previous.header.seq}`)
  const problem = checkBody(ledger) ?? checkLedgerLink(header, previous) ?? checkLedgerConfig(ledger, previous)
  assert.equal(problem, null, `append: ledger ${header.seq}: ${problem}`)
  assert.equal(certificate.seq, header.seq, `append: ledger ${header.seq}: certificate of another seq`)
  assert.equal(certificate.hash, ledger.hash, `append: ledger ${header.seq}: certificate of another ledger`)
}

/** What a ledger is appended to. */
export interface AppendTo {
  previous: LedgerLink
  /** In force for the ledger. */
  config: ConsensusConfig
  /** The oldest ledger kept. */
  first: number
  /** True when this process has appended `previous`, and so has seen its user list in the store. */
  isPreviousWhole: boolean
}

/** Everything that one append writes, as one batch. */
export async function appendOps(
  db: Pick<LedgerDb, 'has'>,
  ledger: Ledger,
  certificate: Certificate,
  { previous, config, first, isPreviousWhole }: AppendTo
): Promise<WriteOp[]> {
  const { header } = ledger
  const { seq } = header
  const ops = linkOps(ledger, encodeLinkRecord(ledger, certificate, config.unl))
  if (ledger.inputs.length > 0 || ledger.retry !== undefined)
    ops.push({ type: 'put', key: KEYS.inputs(seq), value: encodeInputsPart(ledger) })
  const before = previous.header
  const taken = recordOf(before.taken, seq, ledger.inputs)
  if (taken !== null) ops.push({ type: 'put', key: KEYS.taken(seq), value: encodeDedupRecord(taken) })
  // The users of a base that came without its body are not here.
  const isFirst = seq === first
  const key = KEYS.users(header.usersHash)
  // The start drops a damaged list, so a ledger from before the start proves nothing.
  const isStored = isPreviousWhole && header.usersHash === before.usersHash
  if (ledger.users.length > 0 && !isStored && !(await db.has(key)))
    ops.push({ type: 'put', key, value: encodeUsersPart(ledger.users) })
  // This also applies after a base with the same users, because their list may have ended long before the base.
  if (header.usersHash !== before.usersHash || isFirst)
    ops.push({ type: 'del', key: KEYS.usersUntil(header.usersHash) })
  if (header.usersHash !== before.usersHash && before.usersHash !== EMPTY_USERS_HASH) {
    if (!isFirst || (await db.has(KEYS.users(before.usersHash)))) {
      ops.push({ type: 'put', key: KEYS.usersUntil(before.usersHash), value: encodeSeq(before.seq) })
    }
  }
  ops.push({ type: 'put', key: KEYS.tip, value: encodeSeq(seq, ledger.hash) })
  return ops
}

export interface ClosedLedger {
  ledger: Ledger
  certificate: Certificate
  /** The outputs of the ledger before, if the caller has verified them against this one. */
  outputsBefore?: UserOutput[] | null
}

/** Everything that the appends of consecutive ledgers write, except for outputs. @throws AssertionError */
export async function appendAllOps(db: LedgerDb, run: readonly ClosedLedger[], start: AppendTo): Promise<WriteOp[]> {
  // One read tells which user lists are stored. A lone ledger usually needs none.
  const keys = run.length > 1 ? [...new Set(run.map(({ ledger }) => ledger.header.usersHash))].map(KEYS.users) : []
  const lists = keys.length > 0 ? await db.getMany(keys) : []
  const isStored = new Map(keys.map((key, at) => [key.toString(), lists[at] !== undefined]))
  const has: LedgerDb['has'] = async (key) => isStored.get(key.toString()) ?? (await db.has(key))
  // Only the last write of a key counts, and most ledgers write the same few keys.
  const ops = new Map<string, WriteOp>()
  let to = start
  for (const { ledger, certificate } of run) {
    assertNext(ledger, certificate, to.previous)
    for (const op of await appendOps({ has }, ledger, certificate, to)) ops.set(op.key.toString(), op)
    to = { previous: ledger, config: ledger.config ?? to.config, first: to.first, isPreviousWhole: true }
  }
  return [...ops.values()]
}

/** Returns the write of the outputs that come with a ledger, unless their own ledger is before `first`. */
export function outputsOps({ ledger, outputsBefore }: ClosedLedger, first: number): WriteOp[] {
  const seq = ledger.header.seq - 1
  if (!outputsBefore || seq < first) return []
  return [{ type: 'put', key: KEYS.outputs(seq), value: encodeOutputList(outputsBefore) }]
}

/** Returns the writes that replace a damaged ledger. A ledger below `first` is written without its body. */
export function replaceOps(
  ledger: Ledger,
  certificate: Certificate,
  { config, first }: Pick<AppendTo, 'config' | 'first'>
): WriteOp[] {
  const { header, users } = ledger
  const { seq } = header
  const ops = linkOps(ledger, encodeLinkRecord(ledger, certificate, config.unl))
  ops.push({ type: 'put', key: KEYS.config(configHashOf(config)), value: encodeConsensusConfig(config) })
  if (ledger.config === null) ops.push({ type: 'del', key: KEYS.milestone(seq) })
  if (seq < first) return ops
  const inputs = KEYS.inputs(seq)
  if (ledger.inputs.length === 0 && ledger.retry === undefined) ops.push({ type: 'del', key: inputs })
  else ops.push({ type: 'put', key: inputs, value: encodeInputsPart(ledger) })
  if (users.length > 0) ops.push({ type: 'put', key: KEYS.users(header.usersHash), value: encodeUsersPart(users) })
  return ops
}

/** Returns the writes for a ledger's header, certificate and config, and for their indexes. */
export function linkOps(entry: Pick<LedgerEntry, 'header' | 'hash' | 'config'>, linkRecord: Uint8Array): WriteOp[] {
  const { header, hash, config } = entry
  const ops: WriteOp[] = [
    { type: 'put', key: KEYS.ledger(header.seq), value: linkRecord },
    { type: 'put', key: KEYS.hash(hash), value: encodeSeq(header.seq, blake3Hex(linkRecord)) }
  ]
  if (config !== null) {
    const { configHash } = header.result
    ops.push({ type: 'put', key: KEYS.config(configHash), value: encodeConsensusConfig(config) })
    ops.push({ type: 'put', key: KEYS.milestone(header.seq), value: hexToBytes(configHash, HASH_BYTES) })
  }
  return ops
}

/**
 * Returns the writes that prune the ledgers first..last. Milestones keep their link records. Damaged ledgers are pruned
 * too, because no peer may still have a copy for their repair.
 *
 * @param isBase a kept ledger follows `last`, whose link record therefore stays
 */
export async function pruneOps(
  db: LedgerDb,
  table: LedgerTable,
  { first, last }: KeptRange,
  isBase: boolean
): Promise<WriteOp[]> {
  const ops: WriteOp[] = []
  const seqs = Array.from({ length: last - first + 2 }, (_, at) => first - 1 + at)
  const links = (await orNull(new Run(db).readHeaders(seqs))) ?? []
  for (const seq of seqs) {
    if (seq >= first) {
      for (const key of [KEYS.inputs(seq), KEYS.execution(seq), KEYS.outputs(seq)]) ops.push({ type: 'del', key })
      if (seq === blockEndOf(seq)) ops.push({ type: 'del', key: KEYS.activity(seq) })
    }
    if ((seq === last && isBase) || seq === 0) continue
    const link = links.find(({ header }) => header.seq === seq)
    const alone = link === undefined ? await orNull(table.entry(seq)) : null
    if (link?.isMilestone ?? (alone === null ? await db.has(KEYS.milestone(seq)) : alone.config !== null)) continue
    const hash = (link ?? alone)?.hash
    if (hash !== undefined) ops.push({ type: 'del', key: KEYS.hash(hash) })
    ops.push({ type: 'del', key: KEYS.ledger(seq) })
  }
  return ops
}

/** Returns the writes that end a range of ledgers at `tip`, because the chain goes on behind a gap. */
export async function endRangeOps(
  db: LedgerDb,
  table: LedgerTable,
  first: number,
  tip: LedgerLink
): Promise<WriteOp[]> {
  const { seq, usersHash } = tip.header
  // Nothing but a base is left.
  if (first > seq) return await pruneOps(db, table, { first, last: seq }, false)
  // No ledger here agrees on the outputs of the last one.
  const ops: WriteOp[] = [rangeOp({ first, last: seq }), { type: 'del', key: KEYS.outputs(seq) }]
  if (usersHash !== EMPTY_USERS_HASH) ops.push({ type: 'put', key: KEYS.usersUntil(usersHash), value: encodeSeq(seq) })
  return ops
}

/** Hashes of the user lists whose last ledger is older than `seq`. */
export async function usersBefore(db: LedgerDb, seq: number): Promise<Hash[]> {
  const hashes: Hash[] = []
  for await (const key of db.keys(KEYS.allUsers)) {
    const hash = key.name()
    const until = decodeSeq(await db.get(KEYS.usersUntil(hash)))
    if (until !== null && until.seq < seq) hashes.push(hash)
  }
  return hashes
}

/** Drops one user list if its last ledger is still older than `seq`. */
export async function dropUsersOps(db: LedgerDb, hash: Hash, seq: number): Promise<WriteOp[]> {
  const until = decodeSeq(await db.get(KEYS.usersUntil(hash)))
  if (until === null || until.seq >= seq) return []
  return [
    { type: 'del', key: KEYS.users(hash) },
    { type: 'del', key: KEYS.usersUntil(hash) }
  ]
}
