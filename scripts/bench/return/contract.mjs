// A request is "SLEEP_MS HASH_ROUNDS ROWS TABLE_ROWS SEED". It computes, updates scattered rows, and sleeps.
import { pbkdf2Sync } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { serve } from './hp-contract.mjs'

/** A prime, so that the rows of one request lie far apart. */
const STRIDE = 104_729
/** Timers fire late. The next request of the ledger sleeps that much less, so that the capacity is the nominal one. */
let dueMs = 0

await serve(
  async ({ text }, ledger) => {
    const [sleepMs, rounds, rows, tableRows, seed] = text.split(' ').map(Number)
    dueMs = (dueMs || performance.now()) + sleepMs
    if (rounds > 0) pbkdf2Sync('password', 'salt', rounds, 32, 'sha256')
    for (let row = 0; row < rows; row++)
      ledger.db.prepare('UPDATE items SET count = count + 1 WHERE id = ?').run((seed + row * STRIDE) % tableRows)
    if (rows === 0) ledger.state.set('last', seed)
    if (dueMs > performance.now()) await sleep(dueMs - performance.now())
    return 'done'
  },
  {
    onLedger: () => {
      dueMs = 0
    }
  }
)
