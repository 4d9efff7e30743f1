/**
 * Makes one click one order. An order without an answer may still run, as when a halted network goes on, so a user who
 * clicked again would pay twice. Therefore its ticket is stored before it leaves, and is followed until the outcome is
 * certain, also after a reload. While an order is late, the page says so, and takes no other.
 */
import { type HotPocketClient, HotPocketClientError, type Receipt, type WithReceipt } from 'hp-p2p/client'
import { useEffect, useState } from 'preact/hooks'
import { messageOf, type Send } from './forms.tsx'

const LATE_MS = 1500
const RETRY_MS = 3000

type Attempt = Promise<WithReceipt<unknown>>

/** Returns the function that sends orders, and an element that says what becomes of a late one. */
export function useOrders(client: HotPocketClient, addReceipt: (receipt: Receipt) => void) {
  const prefix = `market-ticket/${client.publicKey}/`
  const [late, setLate] = useState<string[]>([])
  const [outcome, setOutcome] = useState('')
  const [giveUp, setGiveUp] = useState<AbortController | null>(null)

  async function untilCertain(attempt: Attempt, stop = new AbortController()): Attempt {
    try {
      return await attempt
    } catch (error) {
      if (!(error instanceof HotPocketClientError) || error.ticket === undefined) throw error
      if (stop.signal.aborted)
        throw new Error('It may have been carried out. Look at the activity before you repeat it.')
      // A node that has deleted the ledgers of that time will never know, so the user needs a way out.
      setGiveUp(error.code === 'timeout' ? null : stop)
      await new Promise((done) => setTimeout(done, RETRY_MS))
      return untilCertain(client.outcome(error.ticket, { receipt: true, signal: stop.signal }), stop)
    }
  }

  async function follow(entry: string, attempt: Attempt, lateMs: number): Promise<void> {
    let isLate = false
    const timer = setTimeout(() => {
      isLate = true
      setLate((entries) => [...entries, entry])
    }, lateMs)
    try {
      // The answer is not applied to the view: the order's event does that, in the same order for all users.
      addReceipt((await untilCertain(attempt)).receipt)
      if (isLate) setOutcome('Your last order has been carried out.')
    } catch (error) {
      if (isLate) setOutcome(`Your last order: ${messageOf(error)}`)
      throw error
    } finally {
      clearTimeout(timer)
      localStorage.removeItem(entry)
      setGiveUp(null)
      setLate((entries) => entries.filter((other) => other !== entry))
    }
  }

  useEffect(() => {
    for (const [entry, ticket] of Object.entries(localStorage)) {
      if (entry.startsWith(prefix)) follow(entry, client.outcome(ticket, { receipt: true }), 0).catch(() => {})
    }
  }, [client])

  const send: Send = async (order) => {
    if (late.length > 0) throw new Error('Please wait until the network has confirmed your last order.')
    setOutcome('')
    const entry = prefix + crypto.randomUUID()
    const onTicket = (ticket: string) => localStorage.setItem(entry, ticket)
    await follow(entry, client.request(order, { receipt: true, onTicket }), LATE_MS)
  }

  const progress = (
    <p role="status" class="progress">
      {late.length > 0 ? 'Waiting for the network to confirm your last order. Do not repeat it. ' : outcome}
      {late.length > 0 && giveUp !== null && (
        <button type="button" onClick={() => giveUp.abort()}>
          Stop waiting
        </button>
      )}
    </p>
  )
  return { send, progress }
}
