// Each request sleeps for as many ms as its text says.
import { setTimeout as sleep } from 'node:timers/promises'
import { serve } from './hp-contract.mjs'

/** Timers fire late. The next request of the ledger sleeps that much less, so that the capacity is the nominal one. */
let dueMs = 0

await serve(
  async ({ text }) => {
    dueMs = (dueMs || performance.now()) + Number(text)
    if (dueMs > performance.now()) await sleep(dueMs - performance.now())
    return 'done'
  },
  {
    onLedger: () => {
      dueMs = 0
    }
  }
)
