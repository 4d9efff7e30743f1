/**
 * Grows the chain backwards, by a run of ledgers from an untrusted peer or file.
 *
 * The first kept ledger names the hash of the one before it, so hashes prove the run's headers, bodies, configs and
 * outputs. No hash covers a certificate, so each is verified too: this node would be blamed for serving a bad one.
 *
 * The stored milestones came from the peer through which the node joined, and may be false (trust.ts). A run that the
 * hashes prove and that contradicts them is refused, but its source is not at fault.
 *
 * Invariant: after each run, the store looks like one that has been pruned up to that run.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  CodecError,
  decodeOutputList,
  EMPTY_USERS_HASH,
  encodeInputsPart,
  encodeUsersPart,
  outputsRootOf,
  type ParsedRecord,
  parseLedgerRecord
} from '../../base/codec/index.ts'
import type { HistoryRun } from '../../base/codec/pb/sync.ts'
import { verifyOnThreads } from '../../base/crypto/verifier-pool.ts'
import type { History } from '../../base/model/history.ts'
import type { ConsensusConfig, Hash, Ledger } from '../../base/model/index.ts'
import { outputsAgreedBy } from './activity.ts'
import { checkClosedLedger, checkClosing, type LedgerLink } from './check.ts'
import { LedgerStoreError } from './errors.ts'
import { covers } from './history-window.ts'
import { decodeSeq, encodeSeq, KEYS } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'
import { encodeLinkRecord } from './link-record.ts'
import type { KeptRange } from './ranges.ts'
import type { LedgerReader } from './reader.ts'
import { votesOf } from './runs.ts'
import { linkOps } from './writing.ts'

/** A validator must keep voting meanwhile. */
const LEDGERS_PER_TURN = 32

type Store = LedgerReader & { earlier(): KeptRange[]; rangeOf(seq: number): Promise<LedgerReader> }
type Received = ParsedRecord & { outputs: Uint8Array }

export interface ProvenRun extends KeptRange {
  ledgers: Ledger[]
  /** The writes of the ledgers, their outputs and their base. */
  ops: WriteOp[]
  /** Some agreed outputs have not come with their ledgers. */
  lacksOutputs: boolean
}

/**
 * Verifies those ledgers of a run that the store lacks and that `history` covers. Returns null if there are none.
 *
 * @throws CodecError if the source is at fault; LedgerStoreError 'not-proven' if stored ledgers contradict the run
 */
export async function proveRun(store: Store, run: HistoryRun, history: History): Promise<ProvenRun | null> {
  const last = store.first() - 1
  // Only the ledger after the base shows that the base was closed.
  const next = await store.header(last + 1)
  if (next === null) return null
  const received = run.ledgers
    .map(({ record, outputs }): Received => ({ ...parseLedgerRecord(record), outputs }))
    .filter(({ ledger }) => ledger.header.seq <= last)
  const bases = run.base.length === 0 ? [] : [parseLedgerRecord(run.base)]
  const linked = [...bases, ...received]
  const start = received[0]?.ledger.header.seq
  if (start === undefined || bases.length === Number(start === 1))
    refuse(last, 'it, or the base of its run, is missing')
  for (const [at, { ledger }] of linked.entries()) {
    const { prevHash } = linked[at + 1]?.ledger.header ?? next
    if (ledger.hash !== prevHash) refuse(ledger.header.seq, 'it is not the one that the next ledger names')
  }

  const heldUntil = store.earlier().at(-1)?.last ?? 0
  const tip = store.tipLink().header
  const fresh = received.filter(({ ledger: { header } }) => header.seq > heldUntil && covers(history, tip, header))
  if (fresh.length === 0) return null
  const first = last - fresh.length + 1
  const base = linked.at(-fresh.length - 1)
  const ledgers = fresh.map(({ ledger }) => ledger)
  let previous = base?.ledger ?? ((await store.link(0)) as LedgerLink)
  let config = await checkMilestones(store, previous, ledgers)
  const ops = base === undefined ? [] : await baseOps(store, base, config)
  // Only a proven validator list is used, so that a peer cannot make up more signatures to verify.
  const verify = await verifyOnThreads(fresh.flatMap((record) => votesOf(record, config.unl)))
  let lacksOutputs = false
  for (const [at, { ledger, outputs, ...record }] of fresh.entries()) {
    const { seq } = ledger.header
    const certificate = record.certificate(config.unl)
    refuse(seq, checkClosedLedger(ledger, certificate, previous, config, store.recoveries, verify))
    // The old base and the milestones keep their records, because a concurrent read would take a change for damage.
    if (seq < last && ledger.config === null)
      ops.push(...linkOps(ledger, encodeLinkRecord(ledger, certificate, config.unl)))
    if (ledger.inputs.length > 0 || ledger.retry !== undefined)
      ops.push({ type: 'put', key: KEYS.inputs(seq), value: encodeInputsPart(ledger) })
    const root = outputsAgreedBy(ledgers[at + 1]?.header ?? next)
    if (root === null || outputs.length === 0) lacksOutputs ||= root !== null
    else if (outputsRootOf(decodeOutputList(outputs)) !== root) refuse(seq, 'its outputs were not agreed')
    else ops.push({ type: 'put', key: KEYS.outputs(seq), value: outputs })
    previous = ledger
    config = ledger.config ?? config
    if (seq % LEDGERS_PER_TURN === 0) await nextTurn()
  }
  return { first, last, ledgers, ops, lacksOutputs }
}

/** Compares the stored milestones with the proven headers, and returns the config in force after the base. */
async function checkMilestones(store: Store, base: LedgerLink, ledgers: Ledger[]): Promise<ConsensusConfig> {
  const { seq: baseSeq, result } = base.header
  const listed = new Set<number>()
  for await (const seq of store.milestoneSeqs(baseSeq + 1)) {
    if (seq > baseSeq + ledgers.length) break
    listed.add(seq)
  }
  for (const [at, { header, hash }] of ledgers.entries()) {
    const changes = header.result.configHash !== (ledgers[at - 1] ?? base).header.result.configHash
    if (changes !== listed.has(header.seq) || (changes && (await store.link(header.seq))?.hash !== hash))
      throw contradiction(header.seq)
  }
  const inForce = (await store.milestoneConfig(baseSeq)) ?? (await store.header(0))?.result.configHash
  const config = inForce === result.configHash ? await store.getConfig(inForce) : null
  if (config === null) throw contradiction(baseSeq)
  return config
}

/** A base that is a milestone, or the end of an earlier range, is stored already. */
async function baseOps(store: Store, base: ParsedRecord, config: ConsensusConfig): Promise<WriteOp[]> {
  const ledger = { ...base.ledger, config: null }
  const { seq } = ledger.header
  const stored = await (await store.rangeOf(seq)).link(seq)
  if (stored !== null && stored.hash !== ledger.hash) throw contradiction(seq)
  if (stored !== null) return []
  const certificate = base.certificate(config.unl)
  refuse(seq, checkClosing(ledger, certificate, config))
  return linkOps(ledger, encodeLinkRecord(ledger, certificate, config.unl))
}

/** Stores the user lists of older ledgers. A list that a later ledger uses too must keep its later end. */
export async function olderUsersOps(db: LedgerDb, ledgers: Ledger[], usersOfTip: Hash): Promise<WriteOp[]> {
  const lastUses = new Map(ledgers.map((ledger) => [ledger.header.usersHash, ledger]))
  lastUses.delete(EMPTY_USERS_HASH)
  const ends = await db.getMany([...lastUses.keys()].map(KEYS.usersUntil))
  return [...lastUses].flatMap(([hash, { header, users }], at): WriteOp[] => {
    const list: WriteOp = { type: 'put', key: KEYS.users(hash), value: encodeUsersPart(users) }
    if (hash === usersOfTip || (decodeSeq(ends[at] ?? null)?.seq ?? 0) >= header.seq) return [list]
    return [list, { type: 'put', key: KEYS.usersUntil(hash), value: encodeSeq(header.seq) }]
  })
}

function refuse(seq: number, problem: string | null): void {
  if (problem !== null) throw new CodecError('malformed', `ledger ${seq}: ${problem}`)
}

function contradiction(seq: number): LedgerStoreError {
  const message = `the network's ledger ${seq} contradicts what this node has stored of that time: keep the nodes that have the old ledgers, and make a new node with \`join --history full\``
  return new LedgerStoreError('not-proven', message)
}
