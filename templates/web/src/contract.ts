import { serve } from 'hp-p2p/contract'
import * as v from 'valibot'
import { call, dispatch } from './calls.js'

const calls = {
  get: call(v.undefined(), (_, { state }) => state.get<number>('total', 0)),

  add: call(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(1000)), (amount, ledger) => {
    const total = ledger.state.get<number>('total', 0) + amount
    ledger.state.set('total', total)
    // The event makes every open page read again.
    ledger.emit('added')
    return total
  })
}

/** The page and the tests take their types from this. */
export type Calls = typeof calls

serve(dispatch(calls))
