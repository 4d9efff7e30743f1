// Each minute, an event asks the firms for the rate. Each firm's node calls that firm's service, and sends the response
// back as a request. The median of the first three is the rate, so one firm can neither stop nor choose it.
import { readFileSync } from 'node:fs'
import { Refusal, serve } from './hp-contract.mjs'

const NEEDED = 3

// The list is part of the program, so it changes only by a deploy that the operators approve.
const lines = readFileSync(new URL('firms.txt', import.meta.url), 'utf8').split('\n')
const FIRMS = new Map(lines.map((line) => line.trim().split(/\s+/)).filter(([key]) => /^[0-9a-f]{64}$/.test(key)))

function parse(text) {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function ask(job, ledger) {
  ledger.state.set('round', { time: job.time, quotes: {} })
  // A reply has its event's value, and so names its round.
  ledger.emit('rate/wanted', job.time)
}

function takeQuote(firm, reply, ledger) {
  const round = ledger.state.get('round')
  // A slow firm's reply is no fault, so it is not refused.
  if (round === undefined || reply.value !== round.time) return 'too late'
  const path = FIRMS.get(firm) ?? 'rate'
  const quote = path.split('.').reduce((value, name) => value?.[name], parse(reply.body))
  if (!Number.isFinite(quote) || quote <= 0) throw new Refusal(`the response has no positive number at ${path}`)
  round.quotes[firm] ??= quote
  const quotes = Object.values(round.quotes).sort((a, b) => a - b)
  if (quotes.length < NEEDED) {
    ledger.state.set('round', round)
    return 'counted'
  }
  const agreed = { rate: quotes[(NEEDED - 1) / 2], time: round.time }
  ledger.state.delete('round')
  ledger.state.set('rate', agreed)
  ledger.emit('rate/agreed', agreed)
  return 'counted'
}

serve(
  ({ user, text }, ledger) => {
    if (text === 'rate') return ledger.state.get('rate', { rate: null, time: null })
    // Anybody can send a text that looks like a reply, so only its sender counts.
    const reply = FIRMS.has(user) && text.startsWith('reply ') && parse(text.slice('reply '.length))
    if (!reply) throw new Refusal('send "rate"; only the firms in firms.txt send replies')
    return takeQuote(user, reply, ledger)
  },
  {
    // After a halt, only today's rate is of use, and each question costs the firms a call of their service.
    migrations: [(ledger) => ledger.schedule('ask', { every: 60, skipMissed: true })],
    jobs: { ask }
  }
)
