/**
 * Records this version's public interface and stored data, against which later versions are tested:
 * `npm run record:release`. test/fixtures/releases/README.md describes the files.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { brotliCompressSync, constants } from 'node:zlib'
import { VERSION } from '../src/base/util/package.js'
import { type ContractEvent, fromRecoveryPhrase, HotPocketClient } from '../src/client/node.js'
import { seal } from '../src/client/seal.js'
import type { LedgerSummary, NodeStatus, VerifyResult } from '../src/operator/admin-api/index.js'
import { fillIn, QUESTIONS, readPlace, sendRequest, USER } from '../test/helpers/admin-questions.js'
import { runCli, runJson } from '../test/helpers/cli.js'
import { askOverHttp, type Sample, startDevnet, tellOutcome, USER_QUESTIONS } from '../test/helpers/release.js'
import { readSurface, type Surface, shapeOf } from '../test/helpers/surface.js'
import { waitUntil } from '../test/helpers/wait.js'

const COUNTER = `import { Refusal, serve } from './hp-contract.mjs'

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

const NOTES = `from hp_contract import serve


def handle(request, ledger):
    ledger.db.execute("insert into note(text) values (?)", (request.text,))
    return [text for (text,) in ledger.db.execute("select text from note order by rowid")]


# Above 1 MiB, the node itself writes the database's pages.
PADDING = "create table padding as select zeroblob(1200000)"

serve(handle, migrations=["create table note(text)", PADDING])
`

const DICE = `[ "$(cat)" = throw ] && od -An -N8 -tx8 /dev/urandom >> "$HP_BIN/throws"
cat "$HP_BIN/throws"
`

const BAD_JOBS = `import { serve } from './hp-contract.mjs'

function handle({ text }, ledger) {
  if (text === 'plan') for (const name of ['throws', 'crashes/1', 'crashes/2']) ledger.schedule(name, { at: ledger.time })
  return text
}

serve(handle, { jobs: { throws: () => JSON.parse('{'), crashes: () => process.exit(1) } })
`

const NETWORKS = ['network', 'sqlite-network', 'adapted-network']
const PACKED = [...NETWORKS, 'project', 'node2.hpb', 'ledgers.hpl', 'absent/node4', 'absent/node4.hpb']
/** Well above the 192 ledgers that every node keeps for peers that return. */
const MISSED = 300
/** The public key of the first test vector of RFC 8032. */
const GUEST = 'd75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a'
const SECRET = 'for one user only'
const folder = new URL(`../test/fixtures/releases/${VERSION.split('.')[1]}/`, import.meta.url)
const stops: (() => Promise<void>)[] = []
const start = (...args: string[]) => startDevnet(args, (stop) => stops.push(stop))
const save = (name: string, value: unknown) => writeFile(new URL(name, folder), `${JSON.stringify(value, null, 1)}\n`)
const readStatus = (node: string) => runJson<NodeStatus>(['status', node])

/** Returns once the outputs of the last input are agreed, which takes one more ledger. */
async function awaitNextLedger(node: string): Promise<void> {
  const { seq } = await readStatus(node)
  await waitUntil('the next ledger', async () => (await readStatus(node)).seq > seq)
}

async function setInFile(path: string, settings: object): Promise<void> {
  await writeFile(path, JSON.stringify({ ...JSON.parse(await readFile(path, 'utf8')), ...settings }))
}

/** Makes a project as `init` does, and gives it another contract. */
async function makeProject(name: string, template: string, file: string, contract: string): Promise<void> {
  await runJson(['init', name, '--template', template])
  await writeFile(join(name, 'bin', file), contract)
  // The tests send plain lines to the network of every release.
  await setInFile(join(name, 'contract.json'), { unsignedinputs: 'on' })
}

const deployCounter = () => runCli(['deploy', 'network/node1', 'network/node2', 'network/node3', 'counter', '--wait'])

/** Leaves a private event with a sealed value in the ledgers. */
async function whisper(url: string): Promise<void> {
  const keyPair = fromRecoveryPhrase(USER.phrase)
  const client = await HotPocketClient.connect(url, { keyPair, sign: true })
  await client.request(`whisper ${await seal(SECRET, keyPair.publicKey)}`)
  await client.close()
}

/** Sends signed requests, before and after a deploy, and one that a node signs. Saves one receipt. */
async function useCounter(url: string): Promise<ContractEvent[]> {
  const client = await HotPocketClient.connect(url, { sign: true })
  const subscription = await client.subscribe('counter/*')
  await client.request('add 2')
  await mkdir('counter/public')
  await writeFile('counter/public/index.html', '<h1>Counter</h1>\n')
  assert.equal((await deployCounter()).code, 0)
  await save('receipt.json', (await client.request('add 3', { receipt: true })).receipt)
  await askOverHttp(url, { method: 'POST', path: '/v1/request', body: 'add 4' })
  const events: ContractEvent[] = []
  for await (const event of subscription) if (events.push(event) === 3) break
  await client.close()
  return events
}

/** Leaves an upload, a stopped request and an undone deploy in the ledgers. Returns tickets with their outcomes. */
async function troubleCounter(url: string): Promise<Record<string, string>> {
  const client = await HotPocketClient.connect(url, { sign: true })
  await client.upload(Buffer.from('an uploaded note'))
  const outcomes: Record<string, string> = {}
  for (const message of ['get', 'crash']) {
    let ticket = ''
    const outcome = await tellOutcome(client.request(message, { onTicket: (made) => (ticket = made) }))
    outcomes[ticket] = outcome
  }
  assert.deepEqual(Object.values(outcomes), ['9', 'contract_error'])
  await client.close()
  await writeFile('counter/bin/contract.mjs', `throw new Error('this program cannot start')\n${COUNTER}`)
  assert.equal((await deployCounter()).code, 1)
  return outcomes
}

/** A copy of the stored network is asked, because the tests ask again, and a revoked invitation stays revoked. */
async function recordSurface(): Promise<void> {
  await cp('network', 'asked', { recursive: true })
  const { userUrls, stop } = await start('--dir', 'asked')
  const surface: Surface = { ...readSurface(), answers: [], userAnswers: [] }
  for (const question of USER_QUESTIONS) {
    const { status, value } = await askOverHttp(userUrls[0] as string, question)
    surface.userAnswers?.push({ ...question, status, shape: shapeOf(value) })
  }
  await awaitNextLedger('asked/node1')
  const place = await readPlace('asked', await mkdtemp(join(process.cwd(), 'out-')))
  for (const question of QUESTIONS) {
    surface.answers.push({ ...question, shape: shapeOf(await sendRequest('asked/node1', fillIn(question, place))) })
  }
  await stop()
  await save('surface.json', surface)
}

async function recordCounter(others: Pick<Sample, 'throws' | 'absent'>): Promise<void> {
  await makeProject('counter', 'node', 'contract.mjs', COUNTER)
  await (await start('--dir', 'network', '--contract', './counter')).stop()
  for (const number of [1, 2, 3, 4]) await setInFile(`network/node${number}/cfg/hp.cfg`, { restrict: true })
  const { userUrls, stop } = await start('--dir', 'network')
  await whisper(userUrls[0] as string)
  const events = await useCounter(userUrls[0] as string)
  const outcomes = await troubleCounter(userUrls[0] as string)
  await runJson(['peers', 'admit', 'network/node1', GUEST])
  await awaitNextLedger('network/node2')
  await runJson(['backup', 'network/node2', 'node2.hpb'])
  const { seq: exported, networkId } = await readStatus('network/node1')
  await runJson(['ledger', 'export', 'network/node1', 'ledgers.hpl', '--to', String(exported)])
  await awaitNextLedger('network/node1')
  await stop()
  const [last] = await runJson<LedgerSummary[]>(['ledger', 'ls', 'network/node1', '--count', '1'])
  if (last === undefined || networkId === null) throw new Error('the first node has stored no ledger')
  const sample: Sample = {
    lastLedger: last.seq,
    exported,
    answers: { get: '9', log: '2,3,4', note: 'an uploaded note', large: String(2n ** 64n + 1n) },
    events,
    outcomes,
    guests: [GUEST],
    ...others,
    secret: SECRET,
    receipt: { network: networkId, request: 'add 3', answer: '5' }
  }
  await save('sample.json', sample)
}

/** The node is killed, because a clean stop empties the journal of its state. */
async function recordDatabase(): Promise<void> {
  await makeProject('notes', 'python', 'contract.py', NOTES)
  const { userUrls, pids, stop } = await start('--dir', 'sqlite-network', '--contract', './notes', '--nodes', '1')
  const client = await HotPocketClient.connect(userUrls)
  for (const note of ['one', 'two']) await client.request(note)
  process.kill(pids[0] as number, 'SIGKILL')
  await client.close()
  await stop()
}

/** Returns what a program under an adapter has drawn from the agreed random bytes. */
async function recordAdapted(): Promise<string> {
  await mkdir('dice/bin', { recursive: true })
  await writeFile('dice/bin/dice.sh', DICE)
  await writeFile('dice/bin/throws', 'first data\n')
  const manifest = { adapter: 'stdio', binary: 'sh', binargs: ['bin/dice.sh'], data: ['bin/throws'] }
  await writeFile('dice/contract.json', JSON.stringify(manifest))
  const { userUrls, stop } = await start('--dir', 'adapted-network', '--contract', './dice', '--nodes', '2')
  const client = await HotPocketClient.connect(userUrls)
  const throws = await client.request<string>('throw')
  await client.close()
  await awaitNextLedger('adapted-network/node1')
  await stop()
  return throws
}

/**
 * Leaves a node with failed jobs, a function that two crashes have paused, and a gap in its ledgers because its peers
 * have pruned what it missed.
 */
async function recordAbsent(): Promise<NonNullable<Sample['absent']>> {
  await makeProject('jobs', 'node', 'contract.mjs', BAD_JOBS)
  await (await start('--dir', 'absent', '--contract', './jobs')).stop()
  for (const number of [1, 2, 3, 4])
    await setInFile(`absent/node${number}/cfg/hp.cfg`, { history: number === 4 ? 100_000 : 16 })
  const before = await start('--dir', 'absent')
  const client = await HotPocketClient.connect(before.userUrls[0] as string)
  await client.request('plan')
  const listJobs = () => runJson<Record<string, unknown>[]>(['query', 'absent/node4', '--jobs'])
  await waitUntil('all jobs have failed', async () => (await listJobs()).filter((job) => job.failure).length === 3)
  assert.equal((await runCli(['stop', 'absent/node4'])).code, 0)
  for (let count = 0; count < MISSED; count++) await client.request('hello')
  await client.close()
  await before.stop()
  const after = await start('--dir', 'absent')
  await waitUntil('the fourth node is back', async () => {
    // It does not answer while it restarts behind the gap.
    const status = await readStatus('absent/node4').catch(() => null)
    return status?.sync === 'synced' && status.seq > MISSED
  })
  await after.stop()
  await runJson(['backup', 'absent/node4', 'absent/node4.hpb'])
  const { earlier } = await runJson<VerifyResult>(['ledger', 'verify', 'absent/node4'])
  assert.equal(earlier?.length, 1)
  return { earlier, jobs: await listJobs() }
}

/** Logs and the files' owners would name the recording machine. */
async function pack(): Promise<void> {
  const options = ['--exclude=*/node?/log/*', '--exclude=*.sock', '--owner=0', '--group=0', '--numeric-owner']
  const tar = execFileSync('tar', ['-c', ...options, ...PACKED], { maxBuffer: 256 * 1024 * 1024 })
  const params = { [constants.BROTLI_PARAM_LGWIN]: 24 }
  await writeFile(new URL('files.tar.br', folder), brotliCompressSync(tar, { params }))
}

// The user's own TMPDIR may hold the user's name.
const work = await mkdtemp('/tmp/hp-record-')
try {
  process.chdir(work)
  await mkdir(folder, { recursive: true })
  await runJson(['init', 'project'])
  await recordCounter({ throws: await recordAdapted(), absent: await recordAbsent() })
  await recordSurface()
  await recordDatabase()
  await pack()
  console.log(`recorded release ${VERSION} in ${folder.pathname}`)
} finally {
  for (const stop of stops) await stop()
  await rm(work, { recursive: true })
}
