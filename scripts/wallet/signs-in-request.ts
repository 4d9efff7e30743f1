/** An unsafe treasury, on which the check must fail. It signs each payment in the request that takes its number. */
import { createTreasury } from './treasury.ts'

const ANSWER = '    return describe(ask.id, orderOf(ask.id, ledger))\n  },'

export default createTreasury([
  [' && order.boundIn !== ledger.hash', ''],
  [ANSWER, `    await signWaiting(ledger)\n${ANSWER}`]
])
