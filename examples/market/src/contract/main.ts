import { serve } from 'hp-p2p/contract'
import { Market } from './market.js'
import { migrations } from './migrations.js'
import { parseOrder } from './orders.js'

serve(
  (request, ledger) => {
    if (request.text === 'view') return new Market(ledger).view(request.user)
    return new Market(ledger).carryOut(request.user, parseOrder(request.json()))
  },
  // Nodes also run the contract while nobody sends anything, so auctions close without a request.
  { migrations, onLedger: (ledger) => new Market(ledger).closeDueLots() }
)
