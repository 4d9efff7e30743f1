import { HotPocketClient, loadOrCreateStoredKey } from './hp-client.js'
import { offerRecovery } from './key.js'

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
    showAnswer(message, event.submitter?.value === 'read' ? client.read(message) : client.request(message))
  })
  form.querySelector('fieldset').disabled = false
}

start().catch((error) => showStatus(error.message))
