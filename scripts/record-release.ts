/**
 * Records this version's public interface and stored data, against which later versions are tested:
 * `npm run record:release`. test/fixtures/releases/README.md describes the files.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { brotliCompressSync, constants } from 'node:zlib'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { pino } from 'pino'
import { SIGNING_DOMAINS, signPayload, voteBytes } from '../src/base/codec/index.ts'
import { createKeyPair, Signer } from '../src/base/crypto/index.ts'
import { VERSION } from '../src/base/util/package.ts'
import { type ContractEvent, fromRecoveryPhrase, HotPocketClient } from '../src/client/node.ts'
import { seal, share } from '../src/client/seal.ts'
import { contractPaths, loadConfig } from '../src/config/index.ts'
import { type EvidenceChain, EvidenceStore } from '../src/engine/replication/driver/evidence-store.ts'
import {
  adminPost,
  adminRequest,
  type LedgerSummary,
  type NodeStatus,
  type VerifyResult
} from '../src/operator/admin-api/index.ts'
import type { IssuedIntegration } from '../src/operator/admin-api/integrations.ts'
import { fillIn, OFFICE_QUESTIONS, QUESTIONS, readPlace, sendRequest, USER } from '../test/helpers/admin-questions.ts'
import { runCli, runJson } from '../test/helpers/cli.ts'
import { MAIN } from '../test/helpers/node-process.ts'
import {
  askLateServer,
  askOverHttp,
  askWithToken,
  awaitWebhook,
  backUpInConsole,
  joinArguments,
  type Office,
  offsiteAt,
  resticAt,
  type Sample,
  STRAY,
  startDevnet,
  tellOutcome,
  USER_QUESTIONS
} from '../test/helpers/release.ts'
import {
  BAD_JOBS,
  COUNTER,
  DICE,
  EDITED_NOTARY,
  GREETER,
  LATE_SERVER,
  NOTARY,
  NOTES,
  OFFICE,
  TODO
} from '../test/helpers/release-programs.ts'
import { type RecordedAnswer, readSurface, type Surface, shapeOf } from '../test/helpers/surface.ts'
import { waitUntil } from '../test/helpers/wait.ts'

const NETWORKS = [
  'network',
  'sqlite-network',
  'adapted-network',
  'command-network',
  'server-network',
  'office-network',
  'backfill-network',
  'notary-network'
]
const PROJECTS = ['project', 'notes', 'office', 'notary']
const BACKUPS = ['node2.hpb', 'absent/node4.hpb', 'office.hpb', 'whole.hpb', 'partial-backups']
const PACKED = [...NETWORKS, ...PROJECTS, ...BACKUPS, 'ledgers.hpl', 'absent/node4', 'vault', 'restic', 'waiting']
/** Well above the 192 ledgers that every node keeps for peers that return. */
const MISSED = 300
/** The public key of the first test vector of RFC 8032. */
const GUEST = 'd75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a'
const CENTURY_MS = 100 * 365 * 86_400_000
const PAY_ATTEMPTS = 100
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

/** Takes the secret key out of hp.cfg, and puts it into cfg/node.key. */
async function moveKeyOut(node: string, settings: object = {}): Promise<void> {
  const path = join(node, 'cfg', 'hp.cfg')
  await writeFile(join(node, 'cfg', 'node.key'), `${JSON.parse(await readFile(path, 'utf8')).seckey}\n`, {
    mode: 0o600
  })
  await setInFile(path, { ...settings, seckey: undefined })
}

/** Makes a project as `init` does, and gives it another contract. */
async function makeProject(name: string, template: string, file: string, contract: string): Promise<void> {
  await runJson(['init', name, '--template', template])
  await writeFile(join(name, 'bin', file), contract)
  // The tests send plain lines to the network of every release.
  await setInFile(join(name, 'contract.json'), { unsignedinputs: 'on', publicevents: ['counter/*'] })
}

const deployCounter = () => runCli(['deploy', 'network/node1', 'network/node2', 'network/node3', 'counter', '--wait'])

/** Leaves a private event with a sealed value in the ledgers. */
async function whisper(url: string): Promise<void> {
  const keyPair = fromRecoveryPhrase(USER.phrase)
  const client = await HotPocketClient.connect(url, { keyPair, sign: true })
  await client.request(`whisper ${await seal(SECRET, keyPair.publicKey)}`)
  await client.close()
}

async function shareSecret(): Promise<NonNullable<Sample['shared']>> {
  const [reader, options] = [createKeyPair(), { subject: 'order/7' }]
  const sealed = await seal(SECRET, reader.publicKey, options)
  return { sealed, share: await share(sealed, reader, fromRecoveryPhrase(USER.phrase).publicKey, options) }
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
async function recordSurface(officeAnswers: RecordedAnswer[]): Promise<void> {
  await cp('network', 'asked', { recursive: true })
  const { userUrls, stop } = await start('--dir', 'asked')
  const surface: Surface = { ...readSurface(), answers: [], officeAnswers, userAnswers: [] }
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

async function recordCounter(
  others: Pick<
    Sample,
    'throws' | 'items' | 'absent' | 'office' | 'vault' | 'backfill' | 'notary' | 'lateNotes' | 'savedMs'
  >
): Promise<void> {
  await makeProject('counter', 'node', 'contract.mjs', COUNTER)
  await (await start('--dir', 'network', '--contract', './counter')).stop()
  const { userUrls, stop } = await start('--dir', 'network')
  await whisper(userUrls[0] as string)
  const events = await useCounter(userUrls[0] as string)
  const outcomes = await troubleCounter(userUrls[0] as string)
  await runJson(['peers', 'admit', 'network/node1', GUEST])
  await awaitNextLedger('network/node2')
  await runJson(['backup', 'network/node2', 'node2.hpb'])
  const { networkId } = await readStatus('network/node1')
  const { last: exported } = await runJson<{ last: number }>(['ledger', 'export', 'network/node1', 'ledgers.hpl'])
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
    shared: await shareSecret(),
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
  return throws.trimEnd()
}

/** Leaves a tool whose messages are command lines, and a file that its node has set aside. Returns what it lists. */
async function recordCommand(): Promise<string> {
  await mkdir('todo/bin', { recursive: true })
  await writeFile('todo/bin/todo.sh', TODO)
  const adapteroptions = { input: 'arguments', subcommands: ['add', 'list'], local: ['state/pid'] }
  const manifest = { adapter: 'stdio', binary: 'sh', binargs: ['bin/todo.sh'], adapteroptions }
  await writeFile('todo/contract.json', JSON.stringify(manifest))
  const { userUrls, stop } = await start('--dir', 'command-network', '--contract', './todo', '--nodes', '1')
  const client = await HotPocketClient.connect(userUrls)
  const items = await client.request<string>("add 'buy milk'")
  assert.equal(items.trim(), 'buy milk')
  await awaitNextLedger('command-network/node1')
  const node = 'command-network/node1'
  await writeFile(join(node, 'state/stray'), STRAY)
  await client.request('list')
  await client.close()
  await awaitNextLedger(node)
  await stop()
  assert.ok(existsSync(join(node, 'state/.hp-times')) && !existsSync(join(node, 'state/stray')))
  return items.trimEnd()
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

/** Saves two conflicting votes of `signer`'s key at `node`, with the node's own code. */
async function keepEvidence(
  node: string,
  signer: Signer,
  networkId: string,
  seq: number,
  chain?: EvidenceChain
): Promise<void> {
  const vote = (hash: string | null) =>
    signPayload(SIGNING_DOMAINS.vote, voteBytes(networkId, { seq, round: 0, kind: 'prevote', hash }), signer)
  const store = new EvidenceStore(contractPaths(node).evidence, pino({ level: 'silent' }), chain)
  store.keep('vote', seq, [vote(null), vote('01'.repeat(32))])
  await waitUntil('the evidence is saved', () => store.list()[0]?.path)
}

/**
 * Leaves a network that was founded with environment variables. Its first node has a name, and evidence against the
 * second. That one still awaits its older ledgers after a quick restore, and has a pair of the first's votes that is excusable.
 */
async function recordBackfill(): Promise<NonNullable<Sample['backfill']>> {
  const [first, second] = ['backfill-network/node1', 'backfill-network/node2']
  const [greeting, name] = ['Good morning', 'harbour']
  await makeProject('greeter', 'node', 'contract.mjs', GREETER)
  await setInFile('greeter/contract.json', { env: { GREETING: greeting } })
  const { userUrls, stop } = await start('--dir', 'backfill-network', '--contract', './greeter', '--nodes', '2')
  const client = await HotPocketClient.connect(userUrls)
  for (let count = 0; count < MISSED; count++) await client.request('hello')
  await client.close()
  const { networkId, seq } = await readStatus(first)
  const { agreed } = await adminRequest(first, '/v1/config')
  await stop()
  assert.ok(networkId !== null)
  await setInFile(contractPaths(first).config, { name })
  await keepEvidence(first, new Signer((await loadConfig(second)).keys), networkId, seq)
  await runJson(['backup', second, 'whole.hpb'])
  await rm(second, { recursive: true })
  await runJson(['restore', 'whole.hpb', second, '--quick'])
  await runJson(['forget-votes', second, '--force'])
  await runJson(['backup', second, 'partial-backups', '--keep', '1'])
  const { firstSeq } = await runJson<VerifyResult>(['ledger', 'verify', second])
  assert.ok(firstSeq > 1)
  const chain = { agreed: () => agreed, configAt: async () => agreed }
  await keepEvidence(second, new Signer((await loadConfig(first)).keys), networkId, seq, chain)
  return { networkId, greeting, name, firstSeq }
}

/**
 * Leaves a network with records of `collect` and `median`, a public topic, an accepted edit of a migration, and the
 * console's backup from before that deploy. Both validators have approved a node that knocked, and has not yet returned.
 */
async function recordNotary(): Promise<NonNullable<Sample['notary']>> {
  const [first, second] = ['notary-network/node1', 'notary-network/node2']
  await makeProject('notary', 'node', 'contract.mjs', NOTARY)
  await setInFile('notary/contract.json', { unsignedinputs: undefined, publicevents: ['*/public'] })
  const { userUrls, stop } = await start('--dir', 'notary-network', '--contract', './notary', '--nodes', '2')
  const client = await HotPocketClient.connect(userUrls)
  await client.request('house')
  await awaitNextLedger(first)
  const { path } = await backUpInConsole(first)
  await writeFile('notary/bin/contract.mjs', EDITED_NOTARY)
  await runJson(['deploy', first, second, 'notary', '--wait'])
  await client.request('garden')
  const deeds = await client.request<unknown[]>('list')
  await client.close()
  await mkdir('waiting')
  const { stdout, stderr } = await runCli([...(await joinArguments('waiting/node', first)), '--wait', '5'])
  const waitingKey = /with the key (\w{64})/.exec(stdout + stderr)?.[1] ?? assert.fail(stdout + stderr)
  await runJson(['unl', 'add', first, second, waitingKey])
  await awaitNextLedger(first)
  await stop()
  assert.ok(existsSync(join(first, 'state/migrations.earlier')) && existsSync('waiting/.node.joining/key'))
  return { deeds, consoleBackup: basename(path), waitingKey }
}

/** Leaves a web server that saves after it has responded. Returns what it has saved, and when. */
async function recordLateServer(): Promise<Pick<Sample, 'lateNotes' | 'savedMs'>> {
  await mkdir('server/bin', { recursive: true })
  await writeFile('server/bin/app.cjs', LATE_SERVER)
  const manifest = {
    adapter: 'http',
    binary: 'node',
    binargs: ['bin/app.cjs'],
    adapteroptions: { keepreader: true, reads: ['/about'] }
  }
  await writeFile('server/contract.json', JSON.stringify(manifest))
  const { userUrls, stop } = await start('--dir', 'server-network', '--contract', './server', '--nodes', '1')
  const post = async () => (await fetch(`${userUrls[0]?.replace(/^ws/, 'http')}/a`, { method: 'POST' })).text()
  const lateNotes = await post()
  await awaitNextLedger('server-network/node1')
  const { savedMs } = await askLateServer(userUrls[0] as string)
  await stop()
  assert.ok(existsSync('server-network/node1/state/.hp-times'))
  return { lateNotes, savedMs }
}

/** Answers each path with its status in `statuses`, and returns the origin. */
async function startReceiver(statuses: Record<string, number>): Promise<string> {
  const server = createServer(({ url = '' }, response) => response.writeHead(statuses[url] ?? 404).end('1.08'))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  stops.push(async () => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Leaves a node with integrations whose webhooks are in different states, and its backup. Its key is in a file. */
async function recordOffice(): Promise<Office> {
  const node = 'office-network/node1'
  await makeProject('office', 'node', 'contract.mjs', OFFICE)
  await (await start('--dir', 'office-network', '--contract', './office', '--nodes', '1')).stop()
  await moveKeyOut(node, { seckeyfile: 'cfg/node.key' })
  const { userUrls, stop } = await start('--dir', 'office-network')
  const statuses = { '/books': 200, '/rates': 200, '/closed': 410, '/pay/charges': 503 }
  const origin = await startReceiver(statuses)
  const add = (name: string, ...flags: string[]) =>
    runJson<IssuedIntegration>(['integration', 'add', node, name, ...flags])
  const hook = (name: string, topic: string, ...flags: string[]) =>
    add(name, '--webhook', `${origin}/${name}`, '--topic', topic, ...flags)
  const integrations = {
    erp: await add('erp'),
    books: await hook('books', 'invoices/*', '--method', 'PUT', '--header', 'X-Api-Key: of the books'),
    rates: await hook('rates', 'rate', '--reply'),
    closed: await hook('closed', 'invoices/*')
  }
  const send = (text: string) => askWithToken(userUrls[0] as string, integrations.erp.token, '/v1/request', text)
  const pay = await hook('pay', 'charge', '--api', '--max-attempts', String(PAY_ATTEMPTS))
  const edited = await adminPost(node, '/v1/integrations/edit', { name: 'pay', newSecret: true, overlapMs: CENTURY_MS })
  // The node stores when its operator has chosen a cursor.
  await adminPost(node, '/v1/webhooks/resume', { name: 'pay', from: 1 })
  const { text } = await adminPost(node, '/v1/integrations/export', { name: 'erp', to: GUEST })
  await send(`charge 1999 ${pay.publicKey}`)
  await awaitWebhook(node, 'pay', { state: 'failing' })
  await send('invoices/filed March')
  await send('rate EURUSD')
  for (const name of ['books', 'rates']) await awaitWebhook(node, name, { delivered: 1 })
  await awaitWebhook(node, 'closed', { state: 'stopped' })
  statuses['/books'] = 500
  await send('invoices/filed April')
  const { event } = await awaitWebhook(node, 'books', { state: 'failing' })
  await awaitNextLedger(node)
  await runJson(['backup', node, 'office.hpb'])
  await stop()
  statuses['/pay/charges'] = 200
  return {
    integrations,
    origin,
    waitingEvent: event as string,
    stopped: Math.ceil(Date.now() / 1000),
    paySecrets: [edited.secret, pay.secret] as string[],
    payAttempts: PAY_ATTEMPTS,
    shared: { partner: GUEST, text }
  }
}

/** Asks a copy, as `recordSurface` does. The receiver of `recordOffice` still runs. */
async function askOffice({ origin, shared }: Office): Promise<RecordedAnswer[]> {
  await cp('office-network', 'asked-office', { recursive: true })
  const { stop } = await start('--dir', 'asked-office')
  await awaitWebhook('asked-office/node1', 'books', { state: 'failing' })
  // With only failed attempts, the shape would demand a `reason` of every attempt.
  await awaitWebhook('asked-office/node1', 'pay', { delivered: 1 })
  const importing = { method: 'POST', path: '/v1/integrations/import', body: { text: shared?.text } } as const
  const place = { receiver: origin, out: resolve('asked-office') }
  const answers: RecordedAnswer[] = []
  for (const question of [...OFFICE_QUESTIONS, importing]) {
    const answer = await sendRequest('asked-office/node1', fillIn(question, place))
    // The counter has the other fields of the status.
    const own = question.path === '/v1/status' ? { webhooks: (answer as NodeStatus).webhooks } : answer
    answers.push({ ...question, shape: shapeOf(own) })
  }
  await stop()
  return answers
}

/**
 * Leaves a node with private files, whose key a variable names, and an encrypted backup with its copy. Encrypted files
 * cannot be compressed, so the contract is empty.
 */
async function recordVault(): Promise<NonNullable<Sample['vault']>> {
  const node = 'vault/node1'
  await writeFile('idle.sh', '#!/bin/sh\n', { mode: 0o755 })
  await (await start('--dir', 'vault', '--contract', './idle.sh', '--nodes', '1')).stop()
  await moveKeyOut(node)
  await mkdir(join(node, 'private'))
  await writeFile(join(node, 'private', 'pepper'), SECRET)
  await symlink('private/pepper', join(node, 'pepper'))
  const identity = await generateIdentity()
  await writeFile('vault/identity.txt', `${identity}\n`)
  const env = { ...process.env, HP_P2P_CFG_SECKEYFILE: 'cfg/node.key' }
  const child = spawn(process.execPath, [MAIN, 'run', node], { env, stdio: 'ignore' })
  const ended = once(child, 'exit')
  const stop = async (): Promise<void> => {
    child.kill('SIGTERM')
    await ended
  }
  stops.push(stop)
  await waitUntil('the node runs', async () => (await readStatus(node).catch(() => null))?.sync === 'synced')
  await awaitNextLedger(node)
  Object.assign(process.env, await offsiteAt(resolve('vault/offsite')))
  const flags = ['--keep', '2', '--recipient', await identityToRecipient(identity), '--copy-to', 'offsite:']
  await runJson(['backup', node, 'vault/backups', ...flags])
  const { publicKey, backup } = await readStatus(node)
  await stop()
  assert.ok(backup?.copy?.last)
  return { publicKey, privateFiles: { 'private/pepper': SECRET, pepper: SECRET }, backup }
}

/** Leaves a restic repository with a backup of the vault. A copy of the node makes it, so that its status stays. */
async function recordRestic(): Promise<void> {
  await cp('vault/node1', 'restic-node', { recursive: true, verbatimSymlinks: true })
  const env = await resticAt(resolve('restic'))
  Object.assign(process.env, env)
  // The first key names the recording machine, so another replaces it.
  const first = { env: { ...process.env, RESTIC_PASSWORD: 'first' } }
  execFileSync('restic', ['init'], first)
  const firstKeys = await readdir('restic/keys')
  await writeFile('password', env.RESTIC_PASSWORD)
  execFileSync('restic', ['key', 'add', '--host=vault', '--user=operator', '--new-password-file=password'], first)
  execFileSync('restic', ['key', 'remove', ...firstKeys])
  await runJson(['backup', 'restic-node', 'restic-backups', '--keep', '2', '--restic'])
}

/** Logs and the files' owners would name the recording machine. */
async function pack(): Promise<void> {
  const options = ['--exclude=*/node?/log/*', '--exclude=*.sock', '--owner=0', '--group=0', '--numeric-owner']
  const tar = execFileSync('tar', ['-c', ...options, ...PACKED], { maxBuffer: 256 * 1024 * 1024 })
  const repository = dirname(fileURLToPath(new URL('.', import.meta.url)))
  assert.ok(!tar.includes(`${repository}/`), `the sample names ${repository}`)
  const params = { [constants.BROTLI_PARAM_LGWIN]: 24 }
  await writeFile(new URL('files.tar.br', folder), brotliCompressSync(tar, { params }))
}

// The user's own TMPDIR may hold the user's name.
const work = await mkdtemp('/tmp/hp-record-')
try {
  process.chdir(work)
  await mkdir(folder, { recursive: true })
  await runJson(['init', 'project'])
  const notary = await recordNotary()
  const vault = await recordVault()
  await recordRestic()
  const office = await recordOffice()
  const officeAnswers = await askOffice(office)
  const [server, throws, absent] = [await recordLateServer(), await recordAdapted(), await recordAbsent()]
  await recordCounter({
    throws,
    items: await recordCommand(),
    absent,
    office,
    vault,
    notary,
    backfill: await recordBackfill(),
    ...server
  })
  await recordSurface(officeAnswers)
  await recordDatabase()
  await pack()
  console.log(`recorded release ${VERSION} in ${folder.pathname}`)
} finally {
  for (const stop of stops) await stop()
  await rm(work, { recursive: true })
}
