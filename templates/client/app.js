import { HotPocketClient, loadOrCreateStoredKey } from './hp-client.js'
import { offerRecovery } from './key.js'
import { requestOnce, resumeRequests } from './once.js'

const form = document.querySelector('form')

function showStatus(text) {
  document.querySelector('#status').textContent = text
}

/** An integer that is too long for a number comes as a bigint, which JSON.stringify refuses. */
const spellBigint = (_, value) => (typeof value === 'bigint' ? `${value}` : value)

/** Adds a row, and fills in the answer when it comes. Answers are set as text, since other users can influence them. */
async function showAnswer(message, pending) {
  const row = document.createElement('li')
  const output = document.createElement('output')
  output.textContent = 'Waiting for the network…'
  row.append(message, output)
  document.querySelector('#answers').prepend(row)
  try {
    const answer = await pending
    output.textContent = typeof answer === 'string' ? answer : JSON.stringify(answer, spellBigint)
  } catch (error) {
    output.textContent = error.message
    output.className = 'error'
  }
}

const send = form.querySelector('[value=request]')
let unanswered = 0

/** Send takes no click until each request has its outcome. `disabled` would take the keyboard's focus away. */
async function showRequest(message, pending) {
  send.setAttribute('aria-disabled', ++unanswered > 0)
  await showAnswer(message, pending)
  send.setAttribute('aria-disabled', --unanswered > 0)
}

const giveUp = () => confirm('The node cannot tell whether your request has run. Stop asking?')

async function start() {
  // The node that served this page. Add other nodes to the list, and the client moves on when one is down.
  const nodes = [new URL('.', location.href).href.replace(/^http/, 'ws')]
  const keyPair = await loadOrCreateStoredKey()
  offerRecovery(keyPair)
  // Each request is signed, and runs exactly once. Add `network: 'ID'` with the whole id that `hp-p2p status`
  // shows, which names the validators too, and the page also verifies each answer.
  const client = await HotPocketClient.connect(nodes, { keyPair, sign: true, maxDelayMs: 2000 })
  client.on('open', ({ url }) => showStatus(`Connected to ${url} as ${client.publicKey.slice(0, 8)}`))
  client.on('close', ({ willReconnect }) => showStatus(willReconnect ? 'Connecting again…' : 'Disconnected'))
  client.on('message', (value) => showAnswer('(unasked)', value))

  form.addEventListener('submit', (event) => {
    event.preventDefault()
    const message = form.elements.message.value
    if (event.submitter?.value === 'read') void showAnswer(message, client.read(message))
    else if (unanswered === 0) void showRequest(message, requestOnce(client, message, giveUp))
  })
  // An answer can be faster than a double click.
  send.addEventListener('click', (event) => event.detail > 1 && event.preventDefault())
  for (const [message, pending] of resumeRequests(client, giveUp)) void showRequest(message, pending)
  form.querySelector('fieldset').disabled = false
}

start().catch((error) => showStatus(error.message))
