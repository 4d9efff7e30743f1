/** The programs of the networks that scripts/record-release.ts stores. */

export const COUNTER = `import { Refusal, serve } from './hp-contract.mjs'

function handle({ text, file, user }, ledger) {
  if (file) return void ledger.state.set('note', { id: file.id, large: 2n ** 64n })
  if (text === 'note') return ledger.files.get(ledger.state.get('note').id).read().toString()
  if (text === 'large') return String(ledger.state.get('note').large + 1n)
  if (text.startsWith('whisper ')) return ledger.emitTo(user, 'whispered', text.slice(8))
  if (text === 'rang') return ledger.state.get('rang', 0)
  if (text === 'crash') process.exit(1)
  const total = ledger.state.get('total', 0)
  if (text === 'get') return total
  if (text === 'log') return ledger.state.range({ prefix: 'log/' }).entries.map(([, amount]) => amount).join()
  const amount = Number(/^add (\\d)$/.exec(text)?.[1])
  if (!amount) throw new Refusal('send "add <1 to 9>", "get" or "log"')
  ledger.state.set('total', total + amount)
  ledger.state.set('log/' + String(total).padStart(4, '0'), amount)
  ledger.emit('counter/added', { total: total + amount })
  return total + amount
}

// Requests wait for all missed runs, so a short "every" would make the stored network slower to open with each day.
function ring(job, ledger) {
  ledger.state.set('rang', ledger.time)
  ledger.schedule('ring', { at: ledger.time + 60 })
}

function plan(ledger) {
  ledger.schedule('ring', { at: ledger.time + 60 })
  ledger.schedule('monthly', { every: 30 * 86400 })
}

serve(handle, { mayUpload: () => true, migrations: [plan], jobs: { ring, monthly: () => {} } })
`

export const NOTES = `from hp_contract import serve


def handle(request, ledger):
    ledger.db.execute("insert into note(text) values (?)", (request.text,))
    return [text for (text,) in ledger.db.execute("select text from note order by rowid")]


def add_table(name):
    return lambda ledger: ledger.db.execute(f"create table {name}(text)")


# Above 1 MiB, the node itself writes the database's pages.
PADDING = "create table padding as select zeroblob(1200000)"

serve(handle, migrations=["create table note(text)", PADDING, add_table("tag")])
`

export const DICE = `[ "$(cat)" = throw ] && od -An -N8 -tx8 /dev/urandom >> "$HP_BIN/throws"
cat "$HP_BIN/throws"
`

/** Its users may run `add` and `list`, but not `clear`. */
export const TODO = `echo $$ > pid
case $1 in add) echo "$2" >> items ;; clear) : > items ;; esac
cat items
`

export const BAD_JOBS = `import { serve } from './hp-contract.mjs'

function handle({ text }, ledger) {
  if (text === 'plan') for (const name of ['throws', 'crashes/1', 'crashes/2']) ledger.schedule(name, { at: ledger.time })
  return text
}

serve(handle, { jobs: { throws: () => JSON.parse('{'), crashes: () => process.exit(1) } })
`

export const GREETER = `import { serve } from './hp-contract.mjs'

serve(() => process.env.GREETING)
`

/** Only the record tells which random values the nodes have agreed on. */
export const NOTARY = `import { serve } from './hp-contract.mjs'

async function handle({ text }, ledger) {
  if (text === 'list') return ledger.state.get('deeds')
  const [stamps, price] = await Promise.all([ledger.party.collect(Math.random()), ledger.party.median(Math.random())])
  ledger.state.set('deeds', [...ledger.state.get('deeds'), { text, stamps, price }])
  ledger.emit('deeds/public', text)
  ledger.emit('deeds/internal', text)
}

function open({ state }) {
  state.set('deeds', [])
  state.set('motto', 'first draft')
}

serve(handle, { migrations: [open] })
`

/** The same program, whose second migration accepts an edit of the first. */
export const EDITED_NOTARY = NOTARY.replace('first draft', 'second draft').replace(
  '[open]',
  "[open, () => process.getBuiltinModule('fs').rmSync('state/migrations.sums', { force: true })]"
)

export const OFFICE = `import { serve } from './hp-contract.mjs'

const append = ({ state }, key, value) => state.set(key, [...state.get(key, []), value])

function handle({ user, text, file }, ledger) {
  if (file) return [user, file.name, file.size].join()
  const [verb, words] = text.split(/ (.*)/)
  if (verb === 'list') return ledger.state.get(words, [])
  if (verb === 'reply') append(ledger, 'rates', JSON.parse(words).body)
  else if (verb === 'charge') ledger.emitTo(words.slice(-64), verb, { path: ['charges'], form: { amount: words.slice(0, -65) } })
  else ledger.emit(verb, words)
  return user
}

// A bundler may add or drop the digit, and then only the fingerprint recognises the step.
function plan2(ledger) {
  ledger.schedule('tick', { every: 60, skipMissed: true })
}

const tick = (job, ledger) => append(ledger, 'ticks', job.time)

serve(handle, { mayUpload: () => true, migrations: [plan2], jobs: { tick } })
`

/** It writes one file at once, so that the adapter has no reason to wait for the other, until it has learnt to. */
export const LATE_SERVER = `const fs = require('node:fs')

const read = () => (fs.existsSync('notes') ? fs.readFileSync('notes', 'utf8') : '')
let notes = read()

require('node:http').createServer(({ method, url, headers }, response) => {
  if (url === '/about')
    return response.end(JSON.stringify({ savedMs: fs.statSync('notes').mtimeMs, headers: Object.keys(headers) }))
  if (method === 'GET') return response.end(read())
  fs.writeFileSync('session', url)
  setTimeout(() => fs.writeFileSync('notes', notes), 300)
  response.end((notes += url))
}).listen(3000)
`
