/**
 * What any release has stored still opens, whole. CI runs the previous release's networks with their own programs, which
 * must keep working. The long tier carries those of every release over to their renewed projects, which must find all data.
 */

import { execFile, spawn } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { cp, readdir, readFile, readlink, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { identityToRecipient } from 'age-encryption'
import { describe, expect, it } from 'vitest'
import {
  type ContractEvent,
  fromRecoveryPhrase,
  HotPocketClient,
  loadOrCreateKeyFile,
  verifyReceipt
} from '../../src/client/node.ts'
import { unseal } from '../../src/client/seal.ts'
import { parseConfigText, readConfigText } from '../../src/config/index.ts'
import { adminRequest, type LedgerSummary, type NodeStatus } from '../../src/operator/admin-api/index.ts'
import { readBackupStatus } from '../../src/operator/backup/index.ts'
import { fillIn, readPlace, sendRequest, USER } from '../helpers/admin-questions.ts'
import { callCli, callJson } from '../helpers/call-cli.ts'
import { onCleanup } from '../helpers/cleanup.ts'
import { runCli, runJson } from '../helpers/cli.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { readEventStream } from '../helpers/event-stream.ts'
import { HotPocketUser } from '../helpers/hotpocket-user.ts'
import { IS_LONG } from '../helpers/long.ts'
import { skipFor } from '../helpers/needs.ts'
import { MAIN } from '../helpers/node-process.ts'
import { findFreeRow, HOST } from '../helpers/ports.ts'
import { needsLanguage } from '../helpers/projects.ts'
import {
  askLateServer,
  askOverHttp,
  askWithToken,
  awaitWebhook,
  backUpInConsole,
  joinArguments,
  listReleases,
  offsiteAt,
  type RunningNetwork,
  readReleaseSample,
  readReleaseSurface,
  resticAt,
  STRAY,
  tellOutcome,
  unpackRelease
} from '../helpers/release.ts'
import { listSetAside } from '../helpers/set-aside.ts'
import { NEEDS_CONDA } from '../helpers/sqlite-builds.ts'
import {
  carryOver,
  expectCommandsToWork,
  expectSound,
  recoverProject,
  renewLibraries,
  restoreLoneNode,
  startStored
} from '../helpers/stored-data.ts'
import { findMissing } from '../helpers/surface.ts'
import { findTracingLack } from '../helpers/tracing-lack.ts'
import { User } from '../helpers/user.ts'
import { waitUntil } from '../helpers/wait.ts'
import { type Delivery, startReceiver } from '../helpers/webhook-receiver.ts'

const PREVIOUS = listReleases().at(-1) as string

/** CI runs the dearer tests for the previous release alone, so that it does not grow with each one. */
const isInDepth = (name: string): boolean => IS_LONG || name === PREVIOUS

const NODE_PROGRAM = { binary: 'node', binargs: ['bin/contract.mjs'], resident: true, frames: true, onetimeusers: true }
const PYTHON_PROGRAM = { ...NODE_PROGRAM, binary: 'python3', binargs: ['-B', 'bin/contract.py'] }

/** The releases from this one on. */
const since = (first: number): string[] => listReleases().filter((name) => Number(name) >= first)

/** Starts a stored network. The long tier also deploys its renewed project, whose contract.json is `manifest`. */
const resume = async (dir: string, manifest: object): Promise<RunningNetwork> =>
  IS_LONG ? await carryOver(dir, await recoverProject(join(dir, 'node1'), manifest)) : await startStored(dir)

/** Sends the inputs by way of each node, and compares the answers. */
async function expectAnswers({ userUrls }: RunningNetwork, answers: Record<string, string>): Promise<void> {
  const ask = async (url: string): Promise<void> => {
    const user = await User.connect([url])
    try {
      for (const [input, answer] of Object.entries(answers)) expect((await user.ask(`${input}\n`)).trim()).toBe(answer)
    } finally {
      await user.close()
    }
  }
  expect(userUrls).toHaveLength(4)
  await Promise.all(userUrls.map(ask))
}

/** An integration gets the stored events from the beginning, and the later ones from a cursor that it has saved. */
async function expectEvents({ userUrls }: RunningNetwork, node: string, events: ContractEvent[]): Promise<void> {
  const { token } = await callJson<{ token: string }>(['integration', 'add', node, 'events'])
  for (const [cursor, wanted] of [
    [0, events],
    [events[0]?.cursor, events.slice(1)]
  ] as const) {
    const got = await readEventStream(userUrls[0] as string, `cursor=${cursor}`, token)
    expect(got.slice(0, wanted.length)).toMatchObject(wanted)
  }
}

async function expectOutcomes({ userUrls }: RunningNetwork, outcomes: Record<string, string>): Promise<void> {
  const client = await HotPocketClient.connect(userUrls)
  onCleanup(() => client.close())
  for (const [ticket, outcome] of Object.entries(outcomes))
    expect(await tellOutcome(client.outcome(ticket))).toBe(outcome)
  await client.close()
}

async function expectJobAndPrivateEvent({ userUrls }: RunningNetwork, secret: string): Promise<void> {
  const keyPair = fromRecoveryPhrase(USER.phrase)
  const client = await HotPocketClient.connect(userUrls, { keyPair })
  onCleanup(() => client.close())
  const { value: event } = await (await client.subscribe('whispered', { cursor: 0 }))[Symbol.asyncIterator]().next()
  expect(await unseal(event?.value as string, keyPair)).toBe(secret)
  const recently = Date.now() / 1000 - 120
  await expect.poll(() => client.read<number>('rang'), { timeout: 120_000 }).toBeGreaterThanOrEqual(recently)
  await client.close()
}

/** The users' and the operators' routes answer with all the fields that the previous release had. */
async function expectSurface({ userUrls }: RunningNetwork, dir: string, base: string): Promise<void> {
  const faults: string[] = []
  for (const { shape, status, ...question } of readReleaseSurface().userAnswers ?? []) {
    const answer = await askOverHttp(userUrls[0] as string, question)
    expect(answer.status, JSON.stringify([question, answer.value])).toBe(status)
    faults.push(...findMissing(shape, answer.value, `${question.method} ${question.path}`))
  }
  const place = await readPlace(dir, base)
  for (const { shape, ...question } of readReleaseSurface().answers) {
    const answer = await sendRequest(join(dir, 'node1'), fillIn(question, place))
    faults.push(...findMissing(shape, answer, `${question.method} ${question.path}`))
  }
  // If a validator abstains or is late, a receipt names a round's number in place of "unanimous".
  expect(faults.filter((fault) => !fault.includes('.next.attempt is no string'))).toEqual([])
}

async function replaceInFile(path: string, ...pairs: [old: string, text: string][]): Promise<void> {
  let content = await readFile(path, 'utf8')
  for (const [old, text] of pairs) {
    expect(content).toContain(old)
    content = content.replaceAll(old, text)
  }
  await writeFile(path, content)
}

/** Today's library must recognise the stored fingerprint of a step, and so refuse a project in which it has moved. */
async function expectMovedMigration(node: string, project: string, place: number): Promise<void> {
  const { code, stdout, stderr } = await callCli(['deploy', node, project, '--dry-run'])
  expect(stdout + stderr).toContain(`migration ${place + 1} has already run as migration ${place}`)
  expect(code).toBe(1)
}

/** Checks the signatures as Standard Webhooks specifies them. */
function expectSigned({ id, headers, body }: Delivery, ...secrets: (string | undefined)[]): void {
  const signatures = secrets.map((secret = '') => {
    const mac = createHmac('sha256', Buffer.from(secret.replace('whsec_', ''), 'base64'))
    mac.update(`${id}.${headers['webhook-timestamp']}.${body}`)
    return `v1,${mac.digest('base64')}`
  })
  expect(headers['webhook-signature']).toBe(signatures.join(' '))
}

describe.each(listReleases().filter(isInDepth))('the network that release 0.%s has stored', (name) => {
  const { lastLedger, answers, events = [], outcomes = {}, guests, secret } = readReleaseSample(name)

  // Three of these four nodes go on as they are. The restored one abstains, so each of them is needed.
  it('goes on with a node from its backup, and has its data, events, outcomes, guests and jobs', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'network')
    const second = join(dir, 'node2')
    const config = await readFile(join(second, 'cfg', 'hp.cfg'), 'utf8')
    await rm(second, { recursive: true })
    expect(await callCli(['restore', join(base, 'node2.hpb'), second])).toMatchObject({ code: 0 })
    expect(await readFile(join(second, 'cfg', 'hp.cfg'), 'utf8')).toBe(config)
    const node = join(dir, 'node1')
    const [last] = await callJson<LedgerSummary[]>(['ledger', 'ls', node, '--count', '1'])
    expect(last?.seq).toBe(lastLedger)
    const network = await resume(dir, name === '1' ? { binary: 'bin/counter.sh' } : NODE_PROGRAM)
    await waitUntil('the second node has every ledger', async () => {
      const { sync, seq } = await callJson<NodeStatus>(['status', second])
      return sync === 'synced' && seq >= lastLedger
    })
    await expectAnswers(network, answers)
    const [next] = await callJson<LedgerSummary[]>(['ledger', 'ls', node, '--from', String(lastLedger + 1)])
    expect(next).toMatchObject({ seq: lastLedger + 1, prevHash: last?.hash })

    // Some answers describe agreed outputs, which come with the ledger after the last input.
    const { seq } = await callJson<NodeStatus>(['status', node])
    await waitUntil('the next ledger', async () => (await callJson<NodeStatus>(['status', node])).seq > seq)
    if (events.length > 0) await expectEvents(network, node, events)
    await expectOutcomes(network, outcomes)
    if (guests !== undefined) {
      expect((await adminRequest(node, '/v1/guests')).map(({ publicKey }) => publicKey)).toEqual(guests)
    }
    if (secret !== undefined) await expectJobAndPrivateEvent(network, secret)
    if (name === PREVIOUS) await expectSurface(network, dir, base)
    await network.stop()
    await expectSound(dir)
  })
})

describe.each(listReleases())('what release 0.%s has stored', (name) => {
  const { exported } = readReleaseSample(name)

  it('is an export, which a directory without ledgers takes', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const file = join(base, 'ledgers.hpl')
    expect(await runCli(['ledger', 'verify', file])).toMatchObject({ code: 0 })
    const node = join(base, 'empty')
    await cp(join(base, 'network', 'node3'), node, { recursive: true })
    await rm(join(node, 'hist'), { recursive: true })
    expect(await runJson(['ledger', 'import', node, file])).toMatchObject({
      first: 1,
      last: exported,
      added: exported,
      tip: exported
    })
    expect(await callCli(['ledger', 'verify', node])).toMatchObject({ code: 0, stderr: '' })
  })
})

describe.each(['2'].filter(isInDepth))('what else release 0.%s has stored', (name) => {
  it('is a hotpocket network that goes on', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'hotpocket-network')
    await expectCommandsToWork(join(dir, 'node1'))
    const network = await startStored(dir)
    const user = await HotPocketUser.connect(network.userUrls[0] as string)
    expect((await user.ask('one more')).outputs).toEqual(['count 4'])
    await user.client.close()
    await network.stop()
    await expectSound(dir)
  })
})

describe.each(since(3).filter(isInDepth))('what else release 0.%s has stored', (name) => {
  it('is a network with a database, which has its rows', needsLanguage('python'), async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'sqlite-network')
    const network = await resume(dir, PYTHON_PROGRAM)
    const client = await HotPocketClient.connect(network.userUrls)
    onCleanup(() => client.close())
    expect(await client.request('three')).toEqual(['one', 'two', 'three'])
    if (since(8).includes(name)) {
      const project = join(base, 'notes')
      await renewLibraries(project)
      await replaceInFile(join(project, 'bin/contract.py'), [
        'add_table("tag")',
        'add_table("label"), add_table("tag")'
      ])
      await expectMovedMigration(join(dir, 'node1'), project, 3)
    }
    await network.stop()
    await expectSound(dir)
  })
})

describe.each(since(4).filter(isInDepth))('the adapted program that release 0.%s has stored', (name) => {
  it('keeps its random bytes', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'adapted-network')
    const data = since(6).includes(name) ? ['bin/throws'] : []
    const network = await resume(dir, { adapter: 'stdio', binary: 'sh', binargs: ['bin/dice.sh'], data })
    const client = await HotPocketClient.connect(network.userUrls)
    onCleanup(() => client.close())
    expect((await client.request<string>('show')).trimEnd()).toBe(readReleaseSample(name).throws)
    await network.stop()
    await expectSound(dir)
  })
})

// Only old releases have left such a node.
if (IS_LONG)
  describe('a web server whose node was killed just after its last answer', needsLanguage('python'), () => {
    const NOTES = { '4': 'one:c1496cbf,two:6bff7857,three:4536a311', '6': 'one:98622de8,two:95a98e74,three:17bedb1f' }

    /** The last note is in no saved state. Only the old adapter, with the random bytes of its time, can write it again. */
    async function renew(name: keyof typeof NOTES, prepare?: (base: string, node: string) => Promise<void>) {
      const base = await makeTempDir()
      await unpackRelease(name, base, 'killed')
      const dir = join(base, 'adapted-network')
      await prepare?.(base, join(dir, 'node1'))
      const network = await carryOver(dir, join(base, 'server'))
      const ask = async (path: string, init?: RequestInit) =>
        (await fetch(`${network.userUrls[0]?.replace(/^ws/, 'http')}${path}`, init)).text()
      const post = (path: string) => ask(path, { method: 'POST', body: '{"text": "new"}' })
      return { notes: await ask('/notes'), post, stop: network.stop }
    }

    const needs = skipFor(findTracingLack())
    for (const name of ['4', '6'] as const)
      it(`has all that it answered under release 0.${name}`, needs, async () => {
        const { notes, post, stop } = await renew(name)
        expect(notes).toBe(NOTES[name])
        expect(await post('/notes')).toBe('note 4')
        await stop()
      })

    it('has that in a backup too', needs, async () => {
      const { notes, stop } = await renew('4', async (base, node) => {
        await callJson(['backup', node, join(base, 'killed.hpb')])
        await restoreLoneNode(join(base, 'killed.hpb'), node)
      })
      expect(notes).toBe(NOTES['4'])
      await stop()
    })

    it('has all that is in a backup which release 0.6 took under load', needs, async () => {
      const { notes, post, stop } = await renew('6', (base, node) => restoreLoneNode(join(base, 'busy.hpb'), node))
      // It was taken before the second note.
      expect(notes).toBe('one:98622de8')
      expect(await post('/draws')).toBe('draw 23')
      await stop()
    })
  })

describe.each(since(11).filter(isInDepth))('the command-line tool that release 0.%s has stored', (name) => {
  it("has its items and options, its files' times, and the file that was set aside", async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'command-network')
    const recordedAside = listSetAside(join(dir, 'node1/hist'))
    // The record's head has the time of the last deploy.
    const readTimes = async () => (await readFile(join(dir, 'node1/state/.hp-times'))).subarray(32)
    const times = since(12).includes(name) ? await readTimes() : undefined
    const adapteroptions = { input: 'arguments', subcommands: ['add', 'list'], scratch: true, local: ['state/pid'] }
    const network = await resume(dir, { adapter: 'stdio', binary: 'sh', binargs: ['bin/todo.sh'], adapteroptions })
    const client = await HotPocketClient.connect(network.userUrls)
    onCleanup(() => client.close())
    await expect(client.request('clear')).rejects.toThrow(/add.*list/)
    expect((await client.request<string>('list')).trimEnd()).toBe(readReleaseSample(name).items)
    await network.stop()
    expect(await readdir(join(dir, 'node1/state'))).not.toContain('pid')
    await expectSound(dir, recordedAside)
    if (times === undefined) return
    expect(await readTimes()).toEqual(times)
    const aside = join(dir, 'node1/hist/set-aside')
    const strays = (await readdir(aside, { recursive: true })).filter((path) => path.endsWith('/stray'))
    expect(await Promise.all(strays.map((path) => readFile(join(aside, path), 'utf8')))).toEqual([STRAY])
  })
})

describe.each(since(6).filter(isInDepth))('the node that release 0.%s has stored after a long absence', (name) => {
  it('has its ledgers from before the gap and its failed jobs, and so has its backup', async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const { earlier, jobs } = readReleaseSample(name).absent ?? expect.unreachable()
    const restored = join(base, 'restored')
    expect(await callCli(['restore', join(base, 'absent', 'node4.hpb'), restored])).toMatchObject({ code: 0 })
    for (const node of [join(base, 'absent', 'node4'), restored]) {
      expect(await callJson(['ledger', 'verify', node])).toMatchObject({ ok: true, earlier })
      expect(await runJson(['query', node, '--jobs'])).toMatchObject(jobs)
    }
  })
})

describe.each(since(8).filter(isInDepth))('the integrations that release 0.%s has stored', (name) => {
  /** @param isRestored whether the node is replaced by its backup */
  async function expectToGoOn(isRestored: boolean): Promise<void> {
    const { integrations, origin, waitingEvent, stopped, paySecrets, payAttempts, shared } =
      readReleaseSample(name).office ?? expect.unreachable()
    const { erp, books } = integrations
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const [dir, project] = [join(base, 'office-network'), join(base, 'office')]
    const node = join(dir, 'node1')
    if (isRestored) await restoreLoneNode(join(base, 'office.hpb'), node)
    const receiver = await startReceiver()
    receiver.respond = (response) => response.end('1.09')
    const gotAt = (path: string) => receiver.got.filter(({ url }) => url === path)
    await replaceInFile(join(node, 'cfg/integrations.json'), [origin, new URL(receiver.url).origin])
    // A deploy would renew the library only after the job's missed runs.
    await callJson(['init', project, '--libraries'])
    await cp(join(project, 'bin/hp-contract.mjs'), join(node, 'bin/hp-contract.mjs'))
    const start = Math.floor(Date.now() / 1000)
    const network = await startStored(dir)
    const url = network.userUrls[0] as string
    const send = (text: string) => askWithToken(url, erp.token, '/v1/request', text)
    const list = async (key: string): Promise<unknown[]> => JSON.parse(await send(`list ${key}`))

    expect(await send('invoices/filed May')).toBe(erp.publicKey)
    expect(await askWithToken(url, erp.token, '/v1/upload/may.txt', 'Pay', 'PUT')).toBe(`${erp.publicKey},may.txt,3`)
    await awaitWebhook(node, 'books', { delivered: 2 })
    expect(gotAt('/books')).toMatchObject([{ id: waitingEvent, data: 'April' }, { data: 'May' }])
    for (const delivery of gotAt('/books')) {
      expect(delivery).toMatchObject({ method: 'PUT', headers: { 'x-api-key': 'of the books' } })
      expectSigned(delivery, books.secret)
    }
    await awaitWebhook(node, 'closed', { state: 'stopped' })
    expect([gotAt('/closed'), gotAt('/rates')]).toEqual([[], []])

    if (paySecrets !== undefined) {
      if (isRestored) {
        // The lost node may have made the waiting call after its backup.
        await awaitWebhook(node, 'pay', { state: 'failing' })
        expect(gotAt('/pay/charges')).toEqual([])
        await callJson(['integration', 'resume', node, 'pay'])
      }
      await awaitWebhook(node, 'pay', { delivered: 1 })
      expect(gotAt('/pay/charges')).toMatchObject([{ method: 'POST', body: 'amount=1999' }])
      expectSigned(gotAt('/pay/charges')[0] as Delivery, ...paySecrets)
    }
    const rows = await adminRequest(node, '/v1/integrations')
    expect(rows.find((row) => row.name === 'erp')?.sharing?.partner).toBe(shared?.partner)
    expect(rows.find((row) => row.name === 'pay')?.webhook?.maxAttempts).toBe(payAttempts)

    // The stored reply keeps a second one to its event from taking effect.
    await callJson(['integration', 'resume', node, 'rates', '--from', '1'])
    await send('rate EURCHF')
    await awaitWebhook(node, 'rates', { delivered: 2 })
    expect(gotAt('/rates')).toMatchObject([{ data: 'EURUSD' }, { data: 'EURCHF' }])
    expect(await list('rates')).toEqual(['1.08', '1.09'])

    const ticks = (await list('ticks')) as number[]
    expect(ticks.filter((time) => time > stopped && time < start - 60)).toEqual([])
    if (start > stopped + 60) expect(ticks.at(-1)).toBeGreaterThanOrEqual(start - 60)
    await replaceInFile(join(project, 'bin/contract.mjs'), ['[plan2]', '[() => {}, plan2]'], ['plan2', 'plan'])
    await expectMovedMigration(node, project, 1)

    receiver.respond = (response) => response.writeHead(500).end()
    await send('invoices/filed June')
    await awaitWebhook(node, 'books', { state: 'failing' })
    const questions = name === PREVIOUS ? (readReleaseSurface().officeAnswers ?? expect.unreachable()) : []
    for (const { shape, ...question } of questions) {
      const answer = await sendRequest(node, fillIn(question, { receiver: receiver.url, out: base }))
      expect(findMissing(shape, answer, `${question.method} ${question.path}`)).toEqual([])
    }
    await network.stop()
    await expectSound(dir)
  }

  it('keep their tokens, and their webhooks go on where they were', () => expectToGoOn(false))
  if (IS_LONG) it('do so after a restore too', () => expectToGoOn(true))
})

describe.each(since(8))('the node with an encrypted backup that release 0.%s has stored', (name) => {
  const { publicKey, privateFiles, backup } = readReleaseSample(name).vault ?? expect.unreachable()

  async function unpack() {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const at = (...parts: string[]) => join(base, 'vault', ...parts)
    const [copy = ''] = await readdir(at('offsite'))
    return { at, copy }
  }

  it('knows of its copy, which restores its key and its private files', async () => {
    const { at, copy } = await unpack()
    expect(readBackupStatus(at('node1'))).toMatchObject(backup)
    // This finds the key only by the variable that the node has noted.
    await callJson(['backup', at('node1'), at('new.hpb')])
    for (const file of [at('offsite', copy), at('new.hpb')]) {
      const dir = at('restored')
      const report = await callJson(['restore', file, dir, '--identity', at('identity.txt')])
      expect(report).toMatchObject({ publicKey, isNewKey: false })
      for (const [path, text] of Object.entries(privateFiles))
        expect(await readFile(join(dir, path), 'utf8')).toBe(text)
      expect(await readlink(join(dir, 'pepper'))).toBe('private/pepper')
      await rm(dir, { recursive: true })
    }
  })

  if (IS_LONG)
    it('replaces that backup with the next, here and there', NEEDS_CONDA, async () => {
      const { at, copy } = await unpack()
      const recipient = await identityToRecipient((await readFile(at('identity.txt'), 'utf8')).trim())
      const args = [
        MAIN,
        'backup',
        at('node1'),
        at('backups'),
        '--keep',
        '1',
        '--recipient',
        recipient,
        '--copy-to',
        'offsite:'
      ]
      await promisify(execFile)(process.execPath, args, {
        env: { ...process.env, ...(await offsiteAt(at('offsite'))) }
      })
      const kept = await readdir(at('backups'))
      // A backup from before 0.11 has no label, and stays.
      expect(kept).toEqual([...(Number(name) < 11 ? [copy] : []), expect.not.stringContaining(copy)])
      expect(await readdir(at('offsite'))).toEqual(kept)
    })
})

describe.each(since(8).filter(isInDepth))('the web server that release 0.%s has stored', (name) => {
  it(
    "has its notes and its files' times, and is waited for when it saves late",
    skipFor(findTracingLack()),
    async () => {
      const base = await makeTempDir()
      await unpackRelease(name, base)
      const dir = join(base, 'server-network')
      const adapteroptions = { keepreader: true, reads: ['/about'] }
      const network = await resume(dir, { adapter: 'http', binary: 'node', binargs: ['bin/app.cjs'], adapteroptions })
      const ask = async (method: string) =>
        (await fetch(`${network.userUrls[0]?.replace(/^ws/, 'http')}/b`, { method })).text()
      const { lateNotes, savedMs } = readReleaseSample(name)
      if (savedMs !== undefined) expect(await askLateServer(network.userUrls[0] as string)).toMatchObject({ savedMs })
      expect(await ask('GET')).toBe(lateNotes)
      expect(await ask('POST')).toBe(`${lateNotes}/b`)
      expect(await readFile(join(dir, 'node1/state/notes'), 'utf8')).toBe(`${lateNotes}/b`)
      await expect.poll(() => ask('GET'), { timeout: 60_000 }).toBe(`${lateNotes}/b`)
      await network.stop()
      await expectSound(dir)
    }
  )
})

describe.each(IS_LONG ? since(9) : [])('the restic repository that release 0.%s has stored', (name) => {
  it('restores its node, whose next backup replaces the snapshot', NEEDS_CONDA, async () => {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const options = { cwd: base, env: { ...process.env, ...(await resticAt(join(base, 'restic'))) } }
    const run = async (program: string, ...args: string[]) => (await promisify(execFile)(program, args, options)).stdout
    const list = async (): Promise<{ id: string }[]> => JSON.parse(await run('restic', 'snapshots', '--json'))
    const { id } = (await list())[0] ?? expect.unreachable()
    await run('restic', 'restore', id, '--target', 'fetched')
    const report = await callJson(['restore', join(base, 'fetched/node.hpb'), join(base, 'restored')])
    expect(report).toMatchObject({ publicKey: readReleaseSample(name).vault?.publicKey, isNewKey: false })
    await run(process.execPath, MAIN, 'backup', 'vault/node1', 'backups', '--keep', '1', '--restic')
    const unlabelled = Number(name) < 11 ? [{ id }] : []
    expect(await list()).toMatchObject([...unlabelled, { id: expect.not.stringContaining(id) }])
  })
})

describe.each(since(10).filter(isInDepth))('the unfinished backfill that release 0.%s has stored', (release) => {
  const { networkId, greeting, name, firstSeq } = readReleaseSample(release).backfill ?? expect.unreachable()

  it("finishes, in a network that keeps its program's variables, a name, and evidence", async () => {
    const base = await makeTempDir()
    await unpackRelease(release, base)
    const dir = join(base, 'backfill-network')
    const [first, second] = [join(dir, 'node1'), join(dir, 'node2')]
    const network = await startStored(dir)
    const client = await HotPocketClient.connect(network.userUrls)
    onCleanup(() => client.close())
    expect(await client.request('hello')).toBe(greeting)
    await waitUntil('the backfill', async () => (await adminRequest(second, '/v1/status')).outputsAwaited === 0)
    await waitUntil('the name', async () => (await callCli(['peers', second])).stdout.includes(name))
    const { conditions = [] } = await adminRequest(first, '/v1/status')
    expect(conditions.map(({ code }) => code)).toContain('validator-equivocates')
    if (since(11).includes(release)) {
      const listCodes = async () => (await adminRequest(second, '/v1/status')).conditions?.map(({ code }) => code)
      await expect.poll(listCodes).toContain('validator-signed-again')
    }
    const [evidence = ''] = await readdir(join(first, 'hist/evidence'))
    const args = ['verify', join(first, 'hist/evidence', evidence), '--evidence', '--network', networkId]
    expect(await callCli(args)).toMatchObject({ code: 0 })
    await network.stop()
    expect(await callJson(['ledger', 'verify', second])).toMatchObject({ firstSeq: 1, outputsMissing: 0 })
    await expectSound(dir)
  })

  it('has a backup, which an import of the whole one completes', async () => {
    const base = await makeTempDir()
    await unpackRelease(release, base)
    const node = join(base, 'restored')
    const [partial = ''] = (await readdir(join(base, 'partial-backups'))).filter((file) => file.includes('-from-'))
    await callJson(['restore', join(base, 'partial-backups', partial), node])
    expect(await callJson(['ledger', 'verify', node])).toMatchObject({ firstSeq })
    await callJson(['ledger', 'import', node, join(base, 'whole.hpb')])
    expect(await callJson(['ledger', 'verify', node])).toMatchObject({ ok: true, firstSeq: 1 })
  })
})

describe.each(since(13).filter(isInDepth))('the closed network that release 0.%s has stored', (name) => {
  const { deeds, consoleBackup, waitingKey } = readReleaseSample(name).notary ?? expect.unreachable()

  async function unpack() {
    const base = await makeTempDir()
    await unpackRelease(name, base)
    const dir = join(base, 'notary-network')
    return { base, dir, node: join(dir, 'node1') }
  }

  it('replays its calls on the party line, and founds no other network without its ledgers', async () => {
    const { node } = await unpack()
    expect(await callJson(['replay', node])).toMatchObject({ ok: true, from: 1, findings: [], notes: [] })
    await rm(join(node, 'hist'), { recursive: true })
    expect(await runCli(['run', node])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('would found a second one')
    })
  })

  it("keeps its public topics, its migrations' checksums and the console's backup, and admits the node that waits", async () => {
    const { base, dir, node } = await unpack()
    const network = await startStored(dir)
    expect((await adminRequest(node, '/v1/config')).agreed).toMatchObject({ strictAnswers: 1 })
    const client = await HotPocketClient.connect(network.userUrls)
    onCleanup(() => client.close())
    expect(await client.request('list')).toEqual(deeds)
    await client.close()
    expect(await readEventStream(network.userUrls[0] as string, 'cursor=0')).toMatchObject(
      ['house', 'garden'].map((value) => ({ topic: 'deeds/public', value }))
    )

    // The first draft is the version whose edit was accepted.
    const project = join(base, 'notary')
    await callJson(['init', project, '--libraries'])
    await replaceInFile(join(project, 'bin/contract.mjs'), ['second draft', 'first draft'])
    expect(await callCli(['deploy', node, project, '--dry-run'])).toMatchObject({ code: 0 })
    await replaceInFile(join(project, 'bin/contract.mjs'), ['first draft', 'third draft'])
    const { code, stdout, stderr } = await callCli(['deploy', node, project, '--dry-run'])
    expect([code, stdout + stderr]).toEqual([1, expect.stringContaining('migration 1 is not what ran in that place')])

    // The console keeps three backups, and tells by its label that the stored one is from before the deploy.
    for (let count = 0; count < 3; count++) await backUpInConsole(node)
    const { notes } = await backUpInConsole(node)
    expect(notes.join()).toContain('the last from before the deploy')
    expect(await readdir(join(node, 'hist/backups'))).toContain(consoleBackup)

    const env = { ...process.env, HP_P2P_CFG_IP: HOST }
    const args = await joinArguments(join(base, 'waiting/node'), node)
    const newcomer = spawn(process.execPath, [MAIN, ...args], { env, stdio: ['ignore', 'ignore', 'inherit'] })
    const ended = once(newcomer, 'exit')
    const stopNewcomer = async (): Promise<void> => {
      newcomer.kill('SIGTERM')
      await ended
    }
    onCleanup(stopNewcomer)
    const listValidators = async () => (await adminRequest(node, '/v1/config')).agreed.unl
    await expect.poll(listValidators, { timeout: 120_000 }).toContain(waitingKey)
    await stopNewcomer()
    await network.stop()
    await expectSound(dir)
  })
})

describe('the bank that release 0.3 has stored', needsLanguage('python'), () => {
  const auditOf = (balance: number, payments: number) =>
    `sum 240000, balance ${balance}, rows ${payments}, payments ${payments}, names 2998, migrated 1`

  if (isInDepth('3'))
    it("goes on with a restored node and today's library", async () => {
      const base = await makeTempDir()
      await unpackRelease('3', base, 'bank')
      const [dir, project] = [join(base, 'network'), join(base, 'project')]
      await rm(join(dir, 'node2'), { recursive: true })
      expect(await callCli(['restore', join(base, 'node2.hpb'), join(dir, 'node2')])).toMatchObject({ code: 0 })
      const network = await carryOver(dir, project)
      const id = (await readFile(join(base, 'network.id'), 'utf8')).trim()
      const keyPair = await loadOrCreateKeyFile(join(base, 'user.key'))
      const validators = parseConfigText((await readConfigText(join(dir, 'node1'))).text).unl as string[]
      const client = await HotPocketClient.connect(network.userUrls, { keyPair, network: id, validators })
      onCleanup(() => client.close())
      expect(await client.request('audit')).toBe(auditOf(160, 3))
      expect(await client.request('pay 5 2 40')).toBe('payment 4')
      await expect(client.request('pay 6 2 101')).rejects.toThrow('the balance is too low')
      expect(await client.request('pay 6 2 50')).toBe('payment 5')
      const paid: unknown[] = []
      for await (const { value } of await client.subscribe('paid', { cursor: 0 })) if (paid.push(value) === 5) break
      expect(paid).toEqual([10, 20, 30, 40, 50])
      await client.close()
      for (const url of network.userUrls) {
        const reader = await HotPocketClient.connect(url)
        onCleanup(() => reader.close())
        await expect.poll(() => reader.read('audit'), { timeout: 60_000 }).toBe(auditOf(250, 5))
        await reader.close()
      }
      await network.stop()
      await expectSound(dir)
    })

  it('has a receipt and an export that still verify', async () => {
    const base = await makeTempDir()
    await unpackRelease('3', base, 'bank')
    const network = (await readFile(join(base, 'network.id'), 'utf8')).trim()
    const validators = parseConfigText((await readConfigText(join(base, 'network/node1'))).text).unl as string[]
    const proven = verifyReceipt(await readFile(join(base, 'receipt.json'), 'utf8'), { network, validators })
    expect(proven).toMatchObject({ seq: 28, request: 'pay 4 2 30', answer: { payload: 'payment 3' } })
    expect(await callCli(['ledger', 'verify', join(base, 'ledgers.hpl')])).toMatchObject({ code: 0 })
    const node = join(base, 'network', 'node3')
    await rm(join(node, 'hist'), { recursive: true })
    expect(await callJson(['ledger', 'import', node, join(base, 'ledgers.hpl')])).toMatchObject({ first: 1 })
  })
})

it('a project as the previous release made it runs with its own library', async () => {
  const base = await makeTempDir()
  await unpackRelease(PREVIOUS, base)
  const args = [MAIN, 'dev', '--once', '--nodes', '1', '--base-port', String(await findFreeRow(10))]
  const running = promisify(execFile)(process.execPath, args, { cwd: join(base, 'project') })
  running.child.stdin?.end('add 2\nadd 3\nadd many\nget')
  await expect(running).rejects.toMatchObject({
    code: 3,
    stdout: '2\n5\nerror: send "add <1 to 1000>" or "get"\n5\n'
  })
})
