import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { ledgerSecretOf } from '../../src/base/codec/ledger-secret.ts'
import { WIRE, wireOf } from '../../src/base/model/wire.ts'
import { parseInvitation } from '../../src/cli/operator/invitation-line.ts'
import { type Receipt, verifyReceipt } from '../../src/client/index.ts'
import { adminRequest } from '../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../helpers/call-cli.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { HotPocket, HotPocketUser } from '../helpers/hotpocket-user.ts'
import { onFreePorts } from '../helpers/node-dir.ts'
import type { NodeProcess } from '../helpers/node-process.ts'
import { findFreePort, HOST } from '../helpers/ports.ts'
import { spell } from '../helpers/spell.ts'
import { writeTree } from '../helpers/trees.ts'
import { User } from '../helpers/user.ts'
import { waitUntil } from '../helpers/wait.ts'
import { warningsOf } from '../helpers/warnings.ts'

/** Like a debug page, it shows all that it knows of its process. It prints each request, and keeps none. */
const SERVER = `
  const fs = require('node:fs')
  require('node:http').createServer(async (request, response) => {
    let body = ''
    for await (const chunk of request) body += chunk
    console.error(request.headers, body)
    if (request.url === '/crash') throw new Error(body)
    if (request.url === '/login') fs.appendFileSync('logins', 'x')
    const files = ['.', '../bin'].map((folder) => fs.readdirSync(folder))
    const own = { env: process.env, argv: process.argv, files, headers: request.headers }
    if (request.url === '/debug') return response.end(JSON.stringify(own))
    response.end(fs.existsSync('logins') ? fs.readFileSync('logins') : '')
  }).listen(1)`
const PROJECT = { adapter: 'http', adapteroptions: { timeout: 19 }, binary: 'node', binargs: ['bin/server.cjs'] }
const [PASSWORD, COOKIE] = ['correct-horse-battery', 'session-of-the-victim']

const base = await makeTempDir()
const project = writeTree(join(base, 'project'), {
  'contract.json': JSON.stringify(PROJECT),
  'bin/server.cjs': SERVER,
  'public/page.html': 'a page'
})
const hpport = await findFreePort()
const nodes: NodeProcess[] = []
afterAll(async () => {
  for (const node of nodes) if (node.isRunning) await node.kill()
})

async function succeed(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await callCli(args)
  expect(code, stderr).toBe(0)
  return stdout
}

async function fail(...args: string[]): Promise<string> {
  const { code, stderr } = await callCli(args)
  expect(code).not.toBe(0)
  return stderr
}

async function start(dir: string, keys: object = {}): Promise<NodeProcess> {
  const node = await onFreePorts(dir, { readtimeout: 60_000, ...keys })
  nodes.push(node)
  await node.start()
  await node.waitFor('its ledgers', ({ sync, seq }) => sync === 'synced' && seq > 0)
  return node
}

async function joinWith(name: string, line: string): Promise<NodeProcess> {
  await succeed('join', join(base, name), line, '--no-start')
  return await start(join(base, name))
}

const call = (node: NodeProcess, path: string, init?: RequestInit) =>
  fetch(node.userUrl.replace('ws', 'http') + path, init)
const isConnected = async (node: NodeProcess, to: NodeProcess) =>
  (await node.peers()).some(({ publicKey, connected }) => connected && publicKey === to.publicKey)
const warningsAt = async (node: NodeProcess) => warningsOf(await node.status()).join('\n')

describe('a closed network with a web server', { timeout: 300_000 }, () => {
  let [first, second, observer] = [] as unknown as [NodeProcess, NodeProcess, NodeProcess]

  it('refuses a stranger who knows its address', async () => {
    await succeed('new', join(base, 'first'), '--binary', project)
    first = await start(join(base, 'first'), { hpport })
    await waitUntil('the newest wire version', async () => {
      return wireOf((await adminRequest(first.dir, '/v1/config')).agreed) === WIRE.newest
    })
    const stranger = join(base, 'stranger')
    expect(await fail('join', stranger, `${HOST}:${first.ports.peerport}`, '--wait', '1')).toMatch(
      /closed network.*hp-p2p invite/
    )
    expect(existsSync(stranger)).toBe(false)
    expect(await warningsAt(first)).not.toContain('passwords')
  })

  it('takes a validator by an invitation, which survives a failed attempt and serves once', async () => {
    const line = (await succeed('invite', first.dir)).trim()
    expect(parseInvitation(line).validators?.prefixes).toEqual([first.publicKey.slice(0, 24)])
    const taken = ['--peerport', '0', '--pubport', String(first.ports.pubport)]
    expect(await fail('join', join(base, 'second'), line, ...taken)).toContain('--pubport <free port>')
    second = await joinWith('second', line)
    expect(await second.waitFor('its admission', ({ role }) => role === 'validator')).toMatchObject({ isClosed: true })
    expect(await fail('join', join(base, 'third'), line, '--no-start')).toMatch(/another node has used it/)
  })

  it('takes an observer by the invitation of a later validator, at all nodes', async () => {
    const line = (await succeed('invite', second.dir, '--observer')).trim()
    expect(await fail('unl', 'add', first.dir, line)).toContain('is for an observer')
    observer = await joinWith('observer', line)
    await waitUntil('its connection to the founder', () => isConnected(first, observer))
    expect(await callJson(['peers', 'guests', first.dir])).toEqual([
      { publicKey: observer.publicKey, host: second.publicKey, untilMs: null, connected: true }
    ])
  })

  it("shows users neither a ledger's secret nor the requests of others", async () => {
    const [user, other] = [await User.connect([first.userUrl]), await HotPocketUser.connect(`wss://${HOST}:${hpport}`)]
    const seen: unknown[] = [user.outputs, user.notices, other.events]
    for (const name of Object.values(HotPocket.events)) other.client.on(name, (event) => seen.push(event))
    for (const channel of ['ledger_event', 'unl_change', 'health_event']) await other.client.subscribe(channel)
    const events = await call(first, '/v1/events?from=1', { signal: AbortSignal.timeout(250_000) })
    const chunks: Buffer[] = []
    const reading = new AbortController()
    const sink = new WritableStream({ write: (chunk) => void chunks.push(Buffer.from(chunk)) })
    void events.body?.pipeTo(sink, { signal: reading.signal }).catch(() => {})

    const login = { method: 'POST', body: `password=${PASSWORD}`, headers: { cookie: `id=${COOKIE}` } }
    expect(await (await call(observer, '/login', login)).text()).toBe('x')
    expect((await call(first, '/crash', login)).status).toBe(502)
    await call(first, '/', { headers: login.headers })

    const visit = async (path: string, init?: RequestInit) => {
      const response = await call(first, path, init)
      const body = await response.text()
      seen.push([...response.headers], body)
      return body
    }
    const { paths } = JSON.parse(await visit('/v1/openapi.json')) as { paths: Record<string, object> }
    const routes = Object.keys(paths).filter((path) => path !== '/v1/events')
    const files = ['/page.html', '/hp-adapter.mjs', '/..%2fcfg/hp.cfg', '/..%2f..%2flog/contract.stderr.log']
    for (const path of [...routes, ...files, '/v1/ledgers/1', '/v1/read?message=GET%20/debug', '/debug']) {
      await visit(path)
      if (path !== '/debug') await visit(path, { method: 'POST', body: 'GET /' })
    }
    const receipt: Receipt = JSON.parse(await visit('/v1/request?receipt', { method: 'POST', body: 'POST /' }))
    const { fullNetworkId } = await adminRequest(first.dir, '/v1/id')
    verifyReceipt(receipt, { network: fullNetworkId as string })
    // This ledger has closed before the network's first signed request.
    expect(receipt.ledger.milestones).toHaveLength(1)
    seen.push(await user.client.request('POST /', { receipt: true }), await user.client.read('GET /debug'))
    seen.push(await user.ask('POST /\n'), await other.ask('POST /\n'), await other.read('GET /debug'))
    seen.push(await other.client.getStatus())
    // The nodes' environments may differ, and then the request fails. That too must show nothing.
    await visit('/debug', { method: 'POST' })

    const hidden = [PASSWORD, COOKIE]
    const { seq: last } = await adminRequest(first.dir, '/v1/status')
    for (let seq = 1; seq <= last; seq++) {
      const ledger = await adminRequest(first.dir, `/v1/ledgers/${seq}`)
      hidden.push(ledgerSecretOf({ ...ledger, isSalted: true }) as string, ...ledger.proposals)
      seen.push(await other.client.getLedgerBySeqNo(seq, true, true))
    }
    reading.abort()
    await user.close()
    const text = spell([seen, Buffer.concat(chunks)]).join('\n')
    expect(text).toContain('server.cjs')
    expect(text).toContain((await adminRequest(first.dir, '/v1/ledgers/2')).hash)
    expect(hidden.filter((each) => text.includes(each))).toEqual([])
    expect(readFileSync(first.logPath, 'utf8')).not.toContain(PASSWORD)
  })

  it('shuts out an expelled observer at all nodes, until a validator admits it', async () => {
    const key = observer.publicKey
    expect(await fail('peers', 'expel', first.dir, key)).toContain(`admitted by validator ${second.publicKey}`)
    await succeed('peers', 'expel', second.dir, key)
    await waitUntil('its exclusion', async () => !(await isConnected(first, observer)))
    expect(await isConnected(second, observer)).toBe(false)
    await fail('peers', 'connect', observer.dir, `${HOST}:${first.ports.peerport}`)
    await succeed('peers', 'admit', second.dir, key)
    await waitUntil('its return', () => isConnected(first, observer))
  })

  it('shuts out a removed validator with its guests', async () => {
    const removal = await callCli(['unl', 'remove', second.dir, first.dir, second.publicKey])
    expect(removal.stdout + removal.stderr).toContain(`shuts out the admitted node ${observer.publicKey}`)
    await waitUntil('their exclusion', async () => (await first.peers()).every(({ connected }) => !connected))
    for (const { dir } of [second, observer]) await fail('peers', 'connect', dir, `${HOST}:${first.ports.peerport}`)
    expect((await first.peers()).map(({ publicKey }) => publicKey)).not.toContain(second.publicKey)
  })

  it('warns once it is open', async () => {
    await Promise.all(nodes.map((node) => node.stop()))
    first = await start(first.dir, { restrict: false })
    const warning = /the network is open.*passwords.*"restrict": true/
    expect(await warningsAt(first)).toMatch(warning)
    expect((await callCli(['doctor', first.dir])).stdout).toContain('the network is open')
    expect((await callCli(['deploy', first.dir, project, '--dry-run', '--no-try'])).stderr).toMatch(warning)
    expect(readFileSync(first.logPath, 'utf8')).toContain('the network is open')
  })
})
