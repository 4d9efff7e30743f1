// The aged node's contract.
import { serve } from './hp-contract.mjs'

serve(
  ({ text, file }, ledger) => {
    const last = ledger.state.get('last', 0)
    if (text === 'last') return last
    ledger.state.set('last', last + 1)
    ledger.emit('order/added', { id: last + 1 })
    return file?.id ?? last + 1
  },
  { mayUpload: () => true }
)
