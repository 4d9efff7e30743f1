import { serve } from 'hp-p2p/contract'
import { Market } from './market.ts'
import { migrations } from './migrations.ts'
import { parseOrder, parsePage } from './orders.ts'

serve(
  (request, ledger) => {
    const market = new Market(ledger)
    if (request.text === 'view') return market.view(request.user)
    if (request.text === 'lots') return market.openLots()
    const message = request.json()
    const page = parsePage(message)
    return page ? market[page.list](page) : market.carryOut(request.user, parseOrder(message))
  },
  // Nodes also run the contract while nobody sends anything, so auctions close without a request.
  { migrations, onLedger: (ledger) => new Market(ledger).closeDueLots() }
)
