/**
 * Starts a chain at a recent ledger, the base, without the ledgers before it (checkpoint sync). A joining node does
 * this, and so does a node that has fallen behind the history of all its peers.
 *
 * The data comes from an untrusted peer. It is verified from the genesis through the milestones, which are the ledgers
 * that changed the config, so that the base's certificate is checked against the right validators. See
 * protocols/ledger.md, "Starting without history".
 */

import { CodecError, decodeLedgerRecord } from '../../base/codec/index.ts'
import { checkClosedLedger, type LedgerLink } from './check.ts'
import { LedgerStoreError } from './errors.ts'
import { encodeSeq, KEYS } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'
import { decodeLinkRecord, type LedgerEntry } from './link-record.ts'
import type { AcceptedRecoveries } from './recovery.ts'
import { cutAbove } from './repair.ts'
import type { Chain } from './start.ts'
import { TrustChain } from './trust.ts'
import { linkOps } from './writing.ts'

/** The untrusted link records from which a chain begins without its history. */
export interface Start {
  /** All ledgers up to the base that changed the config, ascending. */
  milestones: Iterable<Uint8Array> | AsyncIterable<Uint8Array>
  /** The ledger after which the chain continues. It may change the config itself. */
  base: Uint8Array
  /**
   * The whole record of the ledger after the base, which proves that the base was closed. It is checked and not stored.
   * Only a caller that checks the following ledgers itself may leave it out.
   */
  next?: Uint8Array
}

/** Milestones that one batch writes. */
const BATCH = 100

/** Verifies a start as `writeStart` does, and writes nothing. @throws LedgerStoreError 'not-proven' */
export async function checkStart(
  chain: Chain,
  { milestones, base: baseBytes, next }: Start,
  recoveries: AcceptedRecoveries,
  linkAt: (seq: number) => Promise<LedgerLink | null>
): Promise<void> {
  const trust = new TrustChain(chain.genesis, recoveries)
  const { header: tip } = chain.tip
  const base = readLink(baseBytes, 'the base')
  /** An attacker who omits known config changes could continue the chain with the keys of removed validators. */
  const checkInForce = (seq: number): void => {
    if (trust.configHash === tip.result.configHash) return
    throw notProven(`ledger ${seq}`, `changes of the config up to ledger ${tip.seq}, the last one here, are left out`)
  }
  for await (const bytes of milestones) {
    const entry = readMilestone(bytes, trust, base)
    const { seq } = entry.header
    if (seq > tip.seq && trust.seq <= tip.seq) checkInForce(seq)
    check(`ledger ${seq}`, () => trust.advance(entry))
    // The milestones below the kept ledgers may come from a liar. They must not keep a true start out.
    if (seq >= chain.first - 1 && seq <= tip.seq && (await linkAt(seq))?.hash !== entry.hash) {
      throw notProven(`ledger ${seq}`, 'it is not the one that is here')
    }
  }
  if (trust.seq <= tip.seq) checkInForce(base.header.seq)
  checkBase(trust, base, next, recoveries)
}

function checkBase(trust: TrustChain, base: LedgerEntry, next: Start['next'], recoveries: AcceptedRecoveries): void {
  const { seq } = base.header
  check(`ledger ${seq}`, () => trust.acceptBase(base))
  if (next === undefined) return
  check(`ledger ${seq + 1}, which must show that ledger ${seq} was closed`, () => {
    const { ledger, certificate } = decodeLedgerRecord(next, trust.config.unl)
    return checkClosedLedger(ledger, certificate, base, trust.config, recoveries)
  })
}

/**
 * Verifies a start, and writes it into a store whose milestones it includes. The last batch holds the tip and
 * `finalOps`, and thereby commits the start.
 *
 * @returns the base
 * @throws LedgerStoreError 'not-proven'
 */
export async function writeStart(
  db: LedgerDb,
  chain: Chain,
  start: Start,
  recoveries: AcceptedRecoveries,
  finalOps: WriteOp[] = []
): Promise<LedgerEntry> {
  const tipSeq = chain.tip.header.seq
  const trust = new TrustChain(chain.genesis, recoveries)
  const base = readLink(start.base, 'the base')
  try {
    let ops: WriteOp[] = []
    let written = 0
    for await (const bytes of start.milestones) {
      const entry = readMilestone(bytes, trust, base)
      const { seq } = entry.header
      check(`ledger ${seq}`, () => trust.advance(entry))
      if (seq <= tipSeq) continue
      // The base is written at the end.
      if (seq < base.header.seq) ops.push(...linkOps(entry, bytes))
      written++
      if (written % BATCH !== 0) continue
      await db.write(ops, { sync: false })
      ops = []
    }
    checkBase(trust, base, start.next, recoveries)
    await db.write([...ops, ...finalOps, ...linkOps(base, start.base), ...boundsOps(base)], { sync: true })
    return base
  } catch (error) {
    await cutAbove(db, chain.tip).catch(() => {})
    throw error
  }
}

function boundsOps({ header, hash }: LedgerEntry): WriteOp[] {
  return [
    { type: 'put', key: KEYS.first, value: encodeSeq(header.seq + 1) },
    { type: 'put', key: KEYS.tip, value: encodeSeq(header.seq, hash) }
  ]
}

function readMilestone(bytes: Uint8Array, trust: TrustChain, base: LedgerEntry): LedgerEntry {
  const entry = readLink(bytes, `the change of the config after ledger ${trust.seq}`)
  const { seq } = entry.header
  if (seq > base.header.seq) throw notProven(`ledger ${seq}`, `it is behind the base, ledger ${base.header.seq}`)
  return entry
}

function readLink(bytes: Uint8Array, name: string): LedgerEntry {
  let entry: LedgerEntry | undefined
  check(name, () => {
    entry = decodeLinkRecord(bytes)
    return entry.header.seq === 0 ? 'ledger 0 has no record' : null
  })
  return entry as LedgerEntry
}

function check(name: string, findProblem: () => string | null): void {
  let problem: string | null
  try {
    problem = findProblem()
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    problem = error.message
  }
  if (problem !== null) throw notProven(name, problem)
}

function notProven(name: string, what: string): LedgerStoreError {
  return new LedgerStoreError('not-proven', `The ledgers do not follow from the genesis: ${name}: ${what}.`)
}
