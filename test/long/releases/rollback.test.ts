/** The previous release runs on what this build has written, and this build on what that one adds. */
import { execFile } from 'node:child_process'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { EMPTY_OUTPUTS_ROOT, EMPTY_USERS_HASH, ledgerHashOf } from '../../../src/base/codec/index.ts'
import { Signer } from '../../../src/base/crypto/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { contractPaths, loadConfig } from '../../../src/config/index.ts'
import { forgetVotes, withStoppedLedgers } from '../../../src/engine/replication/stopped.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import type { ClosedLedger } from '../../../src/storage/ledger/index.ts'
import { RECENT_LEDGERS } from '../../../src/storage/ledger/store.ts'
import { buildOtherVersion } from '../../chaos/other-version.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NodeProcess } from '../../helpers/node-process.ts'
import { buildRelease, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { listSetAside } from '../../helpers/set-aside.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { startReceiver } from '../../helpers/webhook-receiver.ts'
import { certify } from '../../unit/storage/ledger/chain.ts'

/** Keeps the last two uploads, and announces each. It also calls an API, and keeps the replies. */
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ user, text, file }, ledger) => {
  if (text === 'mode') return process.env.MODE ?? 'none'
  if (text === 'replies') return ledger.state.get('replies', []).join()
  if (text === 'call') return ledger.emitTo(user, 'api', { path: 'charges' })
  if (text.startsWith('reply '))
    return ledger.state.set('replies', [...ledger.state.get('replies', []), JSON.parse(text.slice(6)).status])
  if (!file) return ledger.files.get(ledger.state.get(text))
  const ids = [...ledger.state.get('ids', []), file.id]
  if (ids.length > 2) ledger.files.delete(ids.shift())
  ledger.state.set('ids', ids)
  ledger.state.set(text, file.id)
  ledger.emit('filed', text)
  return 'filed as ' + file.id
}, { mayUpload: () => true })
`

const commandOf =
  (main: string) =>
  async (...words: string[]) =>
    (await promisify(execFile)(process.execPath, [main, ...words])).stdout

const PREVIOUS = buildRelease(PREVIOUS_RELEASE.commit, join(await makeTempDir(), 'release'))
/** A network can roll back only until it raises its wire version, which this build alone would do at once. */
const MAIN = buildOtherVersion(join(await makeTempDir(), 'held'), {
  changes: [{ file: 'base/model/wire.js', from: `newest: ${WIRE.newest},`, to: `newest: ${PREVIOUS_RELEASE.wire},` }]
})
const [today, previous] = [commandOf(MAIN), commandOf(PREVIOUS)]

async function makeProject(): Promise<string> {
  const project = join(await makeTempDir(), 'project')
  await today('init', project, '--template', 'node')
  await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
  await editJson(join(project, 'contract.json'), { publicevents: ['filed'] })
  return project
}

async function editJson(path: string, changes: object) {
  const value = { ...JSON.parse(await readFile(path, 'utf8')), ...changes }
  await writeFile(path, JSON.stringify(value))
  return value
}

/** Makes an observer's directory with this build. */
async function joinThrough(validator: NodeProcess): Promise<NodeProcess> {
  const dir = join(await makeTempDir(), 'observer')
  const invitation = (await commandOf(validator.main)('invite', validator.dir, '--observer')).trim()
  await today('join', dir, invitation, '--history', 'full', '--no-start')
  return await adopt(dir)
}

/** Keeps a new directory's node on the loopback, and leaves its other settings as they are. */
async function adopt(dir: string): Promise<NodeProcess> {
  const ports = { pubport: await findFreePort(), peerport: await findFreePort(), tcpport: 0 }
  const own = { ...ports, ip: HOST, upnp: 'off', mdns: false, reads: 'on' }
  const settings = await editJson(contractPaths(dir).config, own)
  const node = new NodeProcess(dir, settings.pubkey, `ws://${HOST}:${ports.pubport}`, ports)
  onCleanup(async () => void (await node.stop()))
  return node
}

/** A back office that uploads files with a token, and checks that the node has forgotten none. */
class Office {
  private readonly node: NodeProcess
  token: string
  readonly #answers = new Map<string, string>()

  constructor(node: NodeProcess, token: string) {
    this.node = node
    this.token = token
  }

  get names(): string[] {
    return [...this.#answers.keys()]
  }

  async upload(name: string): Promise<void> {
    this.#answers.set(name, await this.#put(name, this.#answers.size))
  }

  async expectAll(run: typeof today): Promise<void> {
    const { names, node } = this
    for (const name of names.slice(-2)) expect(await this.read(name)).toBe(name.repeat(1000))
    for (const [index, name] of names.entries()) expect(await this.#put(name, index)).toBe(this.#answers.get(name))
    const client = await HotPocketClient.connect([node.userUrl])
    onCleanup(() => client.close())
    const events: unknown[] = []
    for await (const { value } of await client.subscribe('filed', { cursor: 0 })) {
      events.push(value)
      if (value === names.at(-1)) break
    }
    await client.close()
    expect(events).toEqual(names)
    // The last answer has come before the ledger that commits it.
    const list = async () => (await run('requests', node.dir, '--search', 'filed as')).match(/filed as \w+/g)?.sort()
    await expect.poll(list, { interval: 1000, timeout: 180_000 }).toEqual([...this.#answers.values()].sort())
  }

  read(message: string): Promise<string> {
    return this.#fetch(`read?message=${message}`)
  }

  async request(body: string): Promise<void> {
    await this.#fetch('request', { method: 'POST', body })
  }

  #put(name: string, index: number): Promise<string> {
    const headers = { 'idempotency-key': `3f2b8c1e-7a4d-4e9b-a6c5-91d07e5b24f${index}` }
    return this.#fetch(`upload/a.txt?message=${name}`, { method: 'PUT', body: name.repeat(1000), headers })
  }

  async #fetch(route: string, init: RequestInit = {}): Promise<string> {
    const headers = { ...init.headers, authorization: `Bearer ${this.token}`, connection: 'close' }
    const response = await fetch(`http://${HOST}:${this.node.ports.pubport}/v1/${route}`, { ...init, headers })
    const text = await response.text()
    // After a start, a node first searches its ledgers for idempotency keys.
    if (response.status === 503 && text.includes('still reading')) return await this.#fetch(route, init)
    expect(response.status, text).toBe(200)
    return text
  }
}

async function start(node: NodeProcess, main: string): Promise<void> {
  await node.stop()
  node.main = main
  await node.start()
  await node.waitFor('its start', ({ sync }) => sync === 'synced', 180_000)
}

/** Extends the settled chain of a lone, stopped validator. Closing as many ledgers would take minutes. */
async function appendIdleLedgers(dir: string, last: number): Promise<void> {
  const signer = new Signer((await loadConfig(dir)).keys)
  await withStoppedLedgers(dir, async (store) => {
    const run: ClosedLedger[] = []
    for (let { header, hash } = store.tipLink(); header.seq < last;) {
      const result = { ...header.result, outputsRoot: EMPTY_OUTPUTS_ROOT }
      header = {
        ...header,
        seq: header.seq + 1,
        prevHash: hash,
        timeMs: header.timeMs + 1,
        usersHash: EMPTY_USERS_HASH,
        result
      }
      hash = ledgerHashOf(header)
      const ledger = { header, hash, users: [], inputs: [], config: null }
      run.push({ ledger, certificate: certify(ledger, [signer]) })
    }
    await store.appendAll(run, { sync: true })
  })
  await forgetVotes(dir)
}

it('a network that this build has founded and used rolls back, and upgrades again', async () => {
  const [project, receiver, folder] = [await makeProject(), await startReceiver(), await makeTempDir()]
  await today('new', join(folder, 'validator'), '--binary', project)
  const validator = await adopt(join(folder, 'validator'))
  await start(validator, MAIN)
  const observer = await joinThrough(validator)
  await start(observer, MAIN)
  const startBoth = async (main: string) => {
    for (const node of [validator, observer]) await start(node, main)
  }
  const webhook = ['--webhook', receiver.url, '--topic', 'api', '--api', '--reply', '--max-attempts', '1']
  const added = await today('integration', 'add', validator.dir, 'pay', ...webhook, '--json')
  const office = new Office(validator, JSON.parse(added).token)
  const call = async (status: number, replies: string) => {
    receiver.respond = (response) => response.writeHead(status).end()
    await office.request('call')
    await waitUntil(`the replies ${replies}`, async () => (await office.read('replies')) === replies)
  }
  await office.upload('first')
  await call(500, '500')
  await editJson(join(project, 'contract.json'), { env: { MODE: 'live' } })
  await today('deploy', validator.dir, project, '--wait')
  await waitUntil('the new program', async () => (await office.read('mode')) === 'live')
  await office.upload('with-env')

  // The observer's backup gets enough ledgers for a quick restore to leave the uploads out.
  await waitUntil('the ledger that commits the last upload', async () => {
    const { seq } = await validator.waitFor('its ledger', () => true)
    return (await adminRequest(validator.dir, `/v1/ledgers?from=${seq}&count=1`))[0]?.inputs === 0
  })
  const last = (await validator.waitFor('its ledger', () => true)).seq + 2 * RECENT_LEDGERS
  await validator.stop()
  await appendIdleLedgers(validator.dir, last)
  await start(validator, MAIN)
  await office.upload('recent')
  await observer.waitFor('those ledgers', ({ lastExecution }) => (lastExecution?.seq ?? 0) > last, 300_000)
  await observer.stop()
  const [whole, partial] = [join(folder, 'whole.hpb'), join(folder, 'partial.hpb')]
  await today('backup', observer.dir, whole)
  await rm(observer.dir, { recursive: true })
  await today('restore', whole, observer.dir, '--quick')
  await today('backup', observer.dir, partial)

  await start(validator, PREVIOUS)
  expect(await office.read('mode')).toBe('live')
  await call(200, '500,200')
  await office.upload('rolled-back')
  await office.expectAll(previous)

  // The previous release completes a quick restore of this build.
  await start(observer, PREVIOUS)
  await observer.waitFor('its history', ({ outputsAwaited }) => outputsAwaited === 0, 300_000)

  await startBoth(MAIN)
  expect(await today('integration', 'ls', validator.dir)).toContain('gives a call up')
  await office.upload('upgraded')
  await startBoth(PREVIOUS)
  await office.expectAll(previous)
  const verify = async (dir: string) => JSON.parse(await previous('ledger', 'verify', dir, '--json'))
  expect(await verify(observer.dir)).toMatchObject({ ok: true, firstSeq: 1, outputsMissing: 0 })
  expect(await previous('requests', observer.dir, '--search', 'with-env')).toContain('filed as')
  expect(receiver.got).toHaveLength(2)
  // `appendIdleLedgers` has set that journal aside.
  expect([validator, observer].map(({ dir }) => listSetAside(contractPaths(dir).hist))).toEqual([['journal-1'], []])

  for (const backup of [whole, partial]) await previous('restore', backup, `${backup}.restored`)
  expect(await verify(`${whole}.restored`)).toMatchObject({ ok: true, firstSeq: 1 })
  const { ok, firstSeq } = await verify(`${partial}.restored`)
  expect([ok, firstSeq > RECENT_LEDGERS]).toEqual([true, true])
}, 1_200_000)

it('a node rolls back with its webhook and its backup, and upgrades again', async () => {
  const [project, receiver, folder] = [await makeProject(), await startReceiver(), await makeTempDir()]
  await today('new', join(folder, 'validator'), '--binary', project)
  const validator = await adopt(join(folder, 'validator'))
  const webhook = ['--webhook', receiver.url, '--topic', 'api', '--api', '--reply']
  const added = await today('integration', 'add', validator.dir, 'pay', ...webhook, '--json')
  const office = new Office(validator, JSON.parse(added).token)
  receiver.respond = (response) => response.writeHead(200).end()
  for (const [index, main] of [MAIN, PREVIOUS, MAIN].entries()) {
    await start(validator, main)
    await office.upload(`file-${index}`)
    await office.request('call')
    const replies = Array(index + 1)
      .fill(200)
      .join()
    await waitUntil(`the replies ${replies}`, async () => (await office.read('replies')) === replies)
    await office.expectAll(commandOf(main))
    await commandOf(main)('backup', validator.dir, join(folder, 'nightly'), '--keep', '1')
    expect(await readdir(join(folder, 'nightly'))).toHaveLength(1)
  }
  await today('backup', validator.dir, join(folder, 'node.hpb'))
  await previous('restore', join(folder, 'node.hpb'), join(folder, 'restored'))
})
