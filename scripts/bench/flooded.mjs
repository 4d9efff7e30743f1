// The contract of `bench attack --on reads`. A slow message costs the same in a read and in a request.
import { serve } from './hp-contract.mjs'

const SLOW_MS = 200

serve(({ text }, ledger) => {
  if (text === 'slow') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SLOW_MS)
  const count = ledger.state.get('count', 0)
  if (text !== 'add') return count
  ledger.state.set('count', count + 1)
  ledger.emit('added', 'x'.repeat(1000))
  return count + 1
})
