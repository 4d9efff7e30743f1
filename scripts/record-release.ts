/**
 * Records this version's public interface and stored data, against which later versions are tested:
 * `npm run record:release`. test/fixtures/releases/README.md describes the files.
 */
import { execFileSync } from 'node:child_process'
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { brotliCompressSync, constants } from 'node:zlib'
import type { LedgerSummary, NodeStatus } from '../src/admin/index.js'
import { VERSION } from '../src/base/package.js'
import { type ContractEvent, HotPocketClient } from '../src/client/node.js'
import { fillIn, QUESTIONS, readPlace, sendRequest } from '../test/helpers/admin-questions.js'
import { runJson } from '../test/helpers/cli.js'
import { askOverHttp, type Sample, startDevnet, USER_QUESTIONS } from '../test/helpers/release.js'
import { readSurface, type Surface, shapeOf } from '../test/helpers/surface.js'
import { waitUntil } from '../test/helpers/wait.js'

const COUNTER = `import { Refusal, serve } from './hp-contract.mjs'

serve(({ text }, ledger) => {
  const total = ledger.state.get('total', 0)
  if (text === 'get') return total
  if (text === 'log') return ledger.state.range({ prefix: 'log/' }).entries.map(([, amount]) => amount).join()
  const amount = Number(/^add (\\d)$/.exec(text)?.[1])
  if (!amount) throw new Refusal('send "add <1 to 9>", "get" or "log"')
  ledger.state.set('total', total + amount)
  ledger.state.set('log/' + String(total).padStart(4, '0'), amount)
  ledger.emit('counter/added', { total: total + amount })
  return total + amount
})
`

const NOTES = `from hp_contract import serve


def handle(request, ledger):
    ledger.db.execute("insert into note(text) values (?)", (request.text,))
    return [text for (text,) in ledger.db.execute("select text from note order by rowid")]


serve(handle, migrations=["create table note(text)"])
`

const PACKED = ['network', 'sqlite-network', 'project', 'node2.hpb', 'ledgers.hpl']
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

/** Makes a project as `init` does, and gives it another contract. */
async function makeProject(name: string, template: string, file: string, contract: string): Promise<void> {
  await runJson(['init', name, '--template', template])
  await writeFile(join(name, 'bin', file), contract)
  // The tests send plain lines to the network of every release.
  const path = join(name, 'contract.json')
  await writeFile(path, JSON.stringify({ ...JSON.parse(await readFile(path, 'utf8')), unsignedinputs: 'on' }))
}

/** Sends signed requests, before and after a deploy, and one that a node signs. Saves one receipt. */
async function useCounter(url: string): Promise<ContractEvent[]> {
  const client = await HotPocketClient.connect(url, { sign: true })
  const subscription = await client.subscribe('counter/*')
  await client.request('add 2')
  await mkdir('counter/public')
  await writeFile('counter/public/index.html', '<h1>Counter</h1>\n')
  await runJson(['deploy', 'network/node1', 'network/node2', 'network/node3', 'counter', '--wait'])
  await save('receipt.json', (await client.request('add 3', { receipt: true })).receipt)
  await askOverHttp(url, { method: 'POST', path: '/v1/request', body: 'add 4' })
  const events: ContractEvent[] = []
  for await (const event of subscription) if (events.push(event) === 3) break
  await client.close()
  return events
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

async function recordCounter(): Promise<void> {
  await makeProject('counter', 'node', 'contract.mjs', COUNTER)
  const { userUrls, stop } = await start('--dir', 'network', '--contract', './counter')
  const events = await useCounter(userUrls[0] as string)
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
    answers: { get: '9', log: '2,3,4' },
    events,
    receipt: { network: networkId, request: 'add 3', answer: '5' }
  }
  await save('sample.json', sample)
}

async function recordDatabase(): Promise<void> {
  await makeProject('notes', 'python', 'contract.py', NOTES)
  const { userUrls, stop } = await start('--dir', 'sqlite-network', '--contract', './notes', '--nodes', '1')
  const client = await HotPocketClient.connect(userUrls)
  for (const note of ['one', 'two']) await client.request(note)
  await client.close()
  await awaitNextLedger('sqlite-network/node1')
  await stop()
}

/** Logs and the files' owners would name the recording machine. */
async function pack(): Promise<void> {
  const options = ['--exclude=*/node?/log/*', '--owner=0', '--group=0', '--numeric-owner']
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
  await recordCounter()
  await recordSurface()
  await recordDatabase()
  await pack()
  console.log(`recorded release ${VERSION} in ${folder.pathname}`)
} finally {
  for (const stop of stops) await stop()
  await rm(work, { recursive: true })
}
