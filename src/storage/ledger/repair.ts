/**
 * Finds the newest sound ledger when the store is opened. If damaged files have broken the end of the chain, the store
 * is cut back to that ledger, and the node fetches the rest from its peers again. Whatever is cut off is first copied
 * to hist/set-aside.
 */

import type { Key } from 'interface-datastore'
import { CodecError, decodeLedgerBody, usersHashOf } from '../../base/codec/index.ts'
import type { ConsensusConfig, Genesis, Hash, Ledger } from '../../base/model/index.ts'
import { checkClosedLedger, checkClosing, checkLedgerLink, type LedgerLink } from './check.ts'
import { isDamage, orNull } from './errors.ts'
import { decodeSeq, encodeSeq, KEYS } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'
import type { LedgerTable } from './records.ts'
import { ALL_RECOVERIES } from './recovery.ts'
import { setAsideValues } from './set-aside-values.ts'

/** The store counts as lost unless a valid ledger lies within this distance below the recorded tip. */
const SEARCHED_LEDGERS = 1000
/** How many ledgers below the tip are checked for gaps at every start. */
const LINKS_CHECKED = 64
const REPAIR_BATCH = 1000

export interface StartState {
  tip: LedgerLink
  /** Ledgers dropped because the files were damaged; they must be fetched from peers again. */
  repaired: { from: number; to: number; why: string } | null
}

interface StartOptions {
  db: LedgerDb
  table: LedgerTable
  genesis: Genesis
  genesisLedger: Ledger
  /** The oldest ledger kept. */
  first: number
}

/**
 * Verifies the tip's header, body and certificate, and the links just below it. Batches are atomic, so only damaged
 * files can break the tip. The newest valid ledger then becomes the tip, and the ledgers above it are set aside.
 *
 * The recorded tip stays if a lone validator closed it, or if only bodies are damaged and no valid ledger is near.
 *
 * @throws LedgerStoreError 'damaged' if the chain itself is broken
 */
export async function findTip(options: StartOptions): Promise<StartState> {
  const { db, table, first } = options
  const base = first - 1
  const recorded = await readTip(db, base)
  let why = ''
  let seq = recorded.seq
  const lowest = Math.max(base, recorded.seq - SEARCHED_LEDGERS)
  while (seq >= lowest) {
    const problem = await findChainProblem(options, seq)
    if (problem === null) break
    why ||= `ledger ${problem.seq}: ${problem.what}`
    seq = problem.seq - 1
  }
  // All these ledgers may share one damaged user list. The running node repairs their content.
  const isContentAlone = seq < lowest && (await findChainProblem(options, recorded.seq, false)) === null
  if (isContentAlone || (seq < recorded.seq && (await isClosedByOne(options, recorded.seq)))) {
    const last = (await linkAt(options, recorded.seq)) as LedgerLink
    await checkMilestones(options, last)
    await setAsideAbove(db, last)
    return { tip: last, repaired: null }
  }
  const tip = seq < lowest ? null : await linkAt(options, seq)
  if (tip === null) throw table.damaged('the tip of the chain', why || `ledger ${seq} is missing`)
  if (recorded.hash === '') why ||= 'the record of the tip is missing'
  else if (why === '' && recorded.hash !== tip.hash) why = `ledger ${seq} is not the recorded tip`
  await checkMilestones(options, tip)
  if (why === '') {
    if (await isStartCut(db, tip)) await cutAbove(db, tip)
    return { tip, repaired: null }
  }
  await setAsideAbove(db, tip)
  return { tip, repaired: { from: seq + 1, to: recorded.seq, why } }
}

/**
 * True when a lone validator has closed the ledger. Its ledgers must not be dropped: no peer may have them, and its
 * journal forbids closing them again.
 */
async function isClosedByOne(options: StartOptions, seq: number): Promise<boolean> {
  const entry = seq === 0 ? null : await orNull(options.table.entry(seq))
  if (entry === null) return false
  const config = await configBefore(options, seq)
  if (config?.unl.length !== 1) return false
  return checkClosing(entry, entry.certificate(config.unl), config, ALL_RECOVERIES) === null
}

/** The last milestone must be stored, and must have set the tip's config. */
async function checkMilestones({ table, genesisLedger }: StartOptions, tip: LedgerLink): Promise<void> {
  const known = (await table.milestoneConfig(tip.header.seq)) ?? genesisLedger.header.result.configHash
  if (known === tip.header.result.configHash) return
  throw table.damaged(`config ${tip.header.result.configHash}`, 'the ledger that put it in force is missing')
}

/** Milestones above the genesis tip show that a start from a base was interrupted. */
async function isStartCut(db: LedgerDb, tip: LedgerLink): Promise<boolean> {
  if (tip.header.seq > 0) return false
  for await (const _ of db.keys(KEYS.allMilestones)) return true
  return false
}

async function linkAt({ table, genesisLedger }: StartOptions, seq: number): Promise<LedgerLink | null> {
  return seq === 0 ? genesisLedger : await table.entry(seq)
}

/**
 * Checks ledger `seq` and the links below it, and returns the first problem found.
 *
 * @param withBody also checks the ledger's users and inputs
 */
async function findChainProblem(
  options: StartOptions,
  seq: number,
  withBody = true
): Promise<{ seq: number; what: string } | null> {
  let at = seq
  try {
    const what = await checkTip(options, seq, withBody)
    if (what !== null) return { seq, what }
    let above = await linkAt(options, seq)
    for (at = seq - 1; at >= Math.max(options.first - 1, seq - LINKS_CHECKED); at--) {
      const link = await linkAt(options, at)
      if (link === null) return { seq: at, what: 'it is missing' }
      if (above?.header.prevHash !== link.hash) return { seq: at + 1, what: 'it does not link to the one before' }
      above = link
    }
    return null
  } catch (error) {
    if (isDamage(error) || error instanceof CodecError) return { seq: at, what: error.message }
    throw error
  }
}

async function checkTip(options: StartOptions, seq: number, withBody: boolean): Promise<string | null> {
  const { table, first } = options
  if (seq === 0) return null
  const entry = await table.entry(seq)
  if (entry === null) return 'it is missing'
  if (seq < first) {
    const config = await configBefore(options, seq)
    if (config === null) return 'the config in force for it is missing'
    return checkClosing(entry, entry.certificate(config.unl), config, ALL_RECOVERIES)
  }
  const previous = await linkAt(options, seq - 1)
  if (previous === null) return `ledger ${seq - 1} before it is missing`
  const { configHash } = previous.header.result
  const config = await configOf(options, configHash)
  if (config === null) return `the config ${configHash} is missing`
  const certificate = entry.certificate(config.unl)
  if (withBody) return checkClosedLedger(await table.body(entry), certificate, previous, config, ALL_RECOVERIES)
  return checkLedgerLink(entry.header, previous) ?? checkClosing(entry, certificate, config, ALL_RECOVERIES)
}

/** Returns the config in force for ledger `seq`, according to the list of milestones. */
async function configBefore(options: StartOptions, seq: number): Promise<ConsensusConfig | null> {
  const hash = await options.table.milestoneConfig(seq - 1)
  return hash === null ? options.genesis.config : await configOf(options, hash)
}

async function configOf({ table, genesis, genesisLedger }: StartOptions, hash: Hash): Promise<ConsensusConfig | null> {
  return hash === genesisLedger.header.result.configHash ? genesis.config : await table.config(hash)
}

/** Returns the recorded tip. If it is lost or contradicts the hash index, returns the highest ledger without a hash. */
async function readTip(db: LedgerDb, base: number): Promise<{ seq: number; hash: Hash }> {
  const recorded = decodeSeq(await db.get(KEYS.tip))
  if (recorded !== null) {
    const indexed = decodeSeq(await db.get(KEYS.hash(recorded.hash)))
    if (indexed?.seq === recorded.seq) return recorded
  }
  return { seq: await highestSeq(db, base), hash: '' }
}

async function highestSeq(db: LedgerDb, otherwise: number): Promise<number> {
  let highest = otherwise
  for await (const key of db.keys(KEYS.allLedgers)) highest = Math.max(highest, Number(key.name()))
  return highest
}

/** What looks like damage may be sound data that this release cannot read, so nothing goes before it is copied. */
async function setAsideAbove(db: LedgerDb, tip: LedgerLink): Promise<void> {
  const why = `The ledger store is damaged, and resumes from ledger ${tip.header.seq}`
  await setAsideValues(db, opsToCut(db, tip), why, 'dropped-ledgers')
  await cutAbove(db, tip)
}

/** Drops everything above `tip`. The tip's record is written last, so that an interrupted repair is repeated. */
export async function cutAbove(db: LedgerDb, tip: LedgerLink): Promise<void> {
  let ops: WriteOp[] = []
  for await (const op of opsToCut(db, tip)) {
    ops.push(op)
    if (ops.length < REPAIR_BATCH) continue
    await db.write(ops, { sync: false })
    ops = []
  }
  await db.write([...ops, { type: 'put', key: KEYS.tip, value: encodeSeq(tip.header.seq, tip.hash) }], { sync: true })
}

async function* opsToCut(db: LedgerDb, tip: LedgerLink): AsyncGenerator<WriteOp> {
  const { seq, usersHash } = tip.header
  for (const prefix of [KEYS.allLedgers, KEYS.allInputs, KEYS.allExecutions, KEYS.allOutputs, KEYS.allMilestones]) {
    for await (const key of db.keys(prefix)) if (Number(key.name()) > seq) yield { type: 'del', key }
  }
  for await (const key of db.keys(KEYS.allHashes)) {
    const indexed = decodeSeq(await db.get(key))
    if (indexed === null || indexed.seq > seq) yield { type: 'del', key }
  }
  for await (const key of db.keys(KEYS.allUsers)) {
    // The next append with these users would trust a damaged list.
    if (!(await isUserList(db, key))) yield { type: 'del', key }
    const until = KEYS.usersUntil(key.name())
    const mark = decodeSeq(await db.get(until))
    if (key.name() === usersHash) yield { type: 'del', key: until }
    else if (mark === null || mark.seq > seq) yield { type: 'put', key: until, value: encodeSeq(seq) }
  }
}

async function isUserList(db: LedgerDb, key: Key): Promise<boolean> {
  try {
    return usersHashOf(decodeLedgerBody((await db.get(key)) ?? new Uint8Array(0)).users) === key.name()
  } catch (error) {
    if (error instanceof CodecError || isDamage(error)) return false
    throw error
  }
}
