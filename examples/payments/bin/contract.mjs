// The shop's back office sends orders. Each becomes a call of Stripe's API, and its result a message in Slack.
// The shop's node makes those calls, so the contract needs no network and never sees an API key.
import { readFileSync } from 'node:fs'
import { Refusal, serve } from './hp-contract.mjs'

// The list is part of the program, so it changes only by a deploy that the operators approve.
const lines = readFileSync(new URL('keys.txt', import.meta.url), 'utf8').split('\n')
const KEYS = Object.fromEntries(lines.map((line) => line.trim().split(/\s+/)))

function parse(text) {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function charge(words, ledger) {
  const [, id, cents, card] = /^(\w{1,40}) ([1-9]\d{0,7}) (pm_\w{1,100})$/.exec(words) ?? []
  if (id === undefined) throw new Refusal('send "charge ORDER CENTS PAYMENT_METHOD"')
  if (ledger.state.get(`orders/${id}`) !== undefined) throw new Refusal('this order exists already')
  ledger.state.set(`orders/${id}`, { state: 'charging' })
  ledger.emitTo([KEYS.pay], 'pay/charge', {
    path: 'payment_intents',
    form: {
      amount: cents,
      currency: 'eur',
      payment_method: card,
      'payment_method_types[]': ['card'],
      confirm: true,
      metadata: { order: id }
    },
    // The service never sees this, but the reply has it.
    context: id
  })
  return 'charging'
}

function resultOf({ status, body }) {
  const answer = parse(body)
  if (status === 200 && answer?.status === 'succeeded') return { state: 'paid', payment: answer.id }
  if (status === 402) return { state: 'declined', code: answer?.error?.code ?? null }
  // A person must look at anything else, such as a card that needs authentication.
  return { state: 'unclear', status }
}

function settle(reply, ledger) {
  const [id, order] = [reply.value.context, resultOf(reply)]
  ledger.state.set(`orders/${id}`, order)
  const json = { channel: 'C0123ORDERS', text: `Order ${id} is ${order.state}` }
  ledger.emitTo([KEYS.chat], 'chat/post', { path: 'chat.postMessage', json, context: id })
  return 'noted'
}

function notePost({ value, body }, ledger) {
  const key = `orders/${value.context}`
  // Slack reports most errors with the status 200.
  ledger.state.set(key, { ...ledger.state.get(key), announced: parse(body)?.ok === true })
  return 'noted'
}

serve(({ user, text }, ledger) => {
  if (text.trim() === 'help') return 'the shop sends "charge ORDER CENTS PAYMENT_METHOD" and "order ID"'
  const [, verb, rest] = /^(\w+) (.+)$/s.exec(text.trim()) ?? []
  // Anybody can send a message. A call spends the shop's money, and an order is its secret, so every sender is checked.
  if (verb === 'order' && user === KEYS.shop) return ledger.state.get(`orders/${rest}`, null)
  if (verb === 'charge' && user === KEYS.shop) return charge(rest, ledger)
  if (verb === 'reply' && user === KEYS.pay) return settle(JSON.parse(rest), ledger)
  if (verb === 'reply' && user === KEYS.chat) return notePost(JSON.parse(rest), ledger)
  throw new Refusal('only the integrations in keys.txt may send "order", "charge" and "reply"')
})
