// A request without an answer may still run, as when a halted network goes on. Sending it again would run it twice.
// So its ticket is stored before it leaves, and is followed until the outcome is certain, also after a reload.

const RETRY_MS = 3000
const prefixOf = (client) => `ticket/${client.publicKey}/`

async function follow(client, entry, attempt, giveUp) {
  try {
    return await attempt
  } catch (error) {
    if (error.ticket === undefined || (error.code === 'unknown_outcome' && giveUp())) throw error
    await new Promise((done) => setTimeout(done, RETRY_MS))
    return await follow(client, entry, client.outcome(error.ticket), giveUp)
  } finally {
    localStorage.removeItem(entry)
  }
}

/** Ends only with a certain outcome. If the nodes say that they cannot tell it, `giveUp` decides whether to ask on. */
export function requestOnce(client, message, giveUp) {
  const entry = prefixOf(client) + crypto.randomUUID()
  const onTicket = (ticket) => localStorage.setItem(entry, JSON.stringify({ message, ticket }))
  return follow(client, entry, client.request(message, { onTicket }), giveUp)
}

/** Returns the requests that had no outcome when the page was left, each as its message and a promise of its answer. */
export function resumeRequests(client, giveUp) {
  const entries = Object.keys(localStorage).filter((entry) => entry.startsWith(prefixOf(client)))
  return entries.map((entry) => {
    const { message, ticket } = JSON.parse(localStorage.getItem(entry))
    return [message, follow(client, entry, client.outcome(ticket), giveUp)]
  })
}
