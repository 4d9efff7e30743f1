/** Loads the genesis and the bounds of the stored chain when the ledger store is opened. */

import { decodeGenesis, encodeGenesis, genesisLedger } from '../../base/codec/index.ts'
import type { Genesis, Ledger } from '../../base/model/index.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { LedgerLink } from './check.ts'
import { readGenesisFile } from './genesis-file.ts'
import { decodeSeq, KEYS } from './keys.ts'
import type { LedgerDb } from './leveldb/db.ts'
import { type KeptRange, readEarlier } from './ranges.ts'
import type { LedgerTable } from './records.ts'
import { findTip, type StartState } from './repair.ts'

/** The facts about a chain that the store keeps in memory. */
export interface Chain {
  genesis: Genesis
  genesisLedger: Ledger
  tip: LedgerLink
  /** The oldest ledger from which the chain has no gap. */
  first: number
  /** The ledgers that are kept before gaps, oldest first. */
  earlier: KeptRange[]
  repaired: StartState['repaired']
}

/**
 * Reads genesis and bounds and verifies the tip; null when the store has no genesis yet.
 *
 * @throws LedgerStoreError 'damaged'
 */
export async function loadChain(db: LedgerDb, table: LedgerTable): Promise<Chain | null> {
  let bytes = await db.get(KEYS.genesis)
  if (bytes === null) {
    const hasTip = await db.has(KEYS.tip)
    if (hasTip || db.wasMended) bytes = await restoreGenesis(db)
    if (bytes === null && hasTip) throw table.damaged('the genesis', 'it is missing')
    if (bytes === null) return null
  }
  const genesis = readGenesis(table, bytes)
  const firstBytes = await db.get(KEYS.first)
  const first = firstBytes === null ? 1 : decodeSeq(firstBytes)?.seq
  if (first === undefined) throw table.damaged('the number of the first ledger', 'it is not a number')
  const start = { db, table, genesis, genesisLedger: genesisLedger(genesis), first }
  const { tip, repaired } = await findTip(start)
  if (tip.header.seq >= first && !(await db.has(KEYS.ledger(first)))) {
    throw table.damaged(`ledger ${first}`, 'it should be the oldest that is kept, and is missing')
  }
  return { genesis, genesisLedger: start.genesisLedger, first, earlier: await readEarlier(db, table), tip, repaired }
}

/** Restores the genesis from its copy beside the database, if that copy exists. */
async function restoreGenesis(db: LedgerDb): Promise<Uint8Array | null> {
  const genesis = await readGenesisFile(db.path)
  if (genesis === null) return null
  const value = encodeGenesis(genesis)
  await db.write([{ type: 'put', key: KEYS.genesis, value }], { sync: true })
  return value
}

function readGenesis(table: LedgerTable, bytes: Uint8Array): Genesis {
  try {
    return decodeGenesis(bytes)
  } catch (error) {
    throw table.damaged('the genesis', messageOf(error), error)
  }
}
