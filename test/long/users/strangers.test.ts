/**
 * All that somebody without an invitation, a token or a session gets from a network with the defaults of `new`.
 *
 * The node itself is asked which sockets, protocols, calls and routes it has. So whoever adds one must add it here, and
 * decide what a stranger may get from it.
 */
import { readdir, readFile, readlink, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import type { Identify } from '@libp2p/identify'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { decodeGenesis } from '../../../src/base/codec/index.ts'
import * as pb from '../../../src/base/codec/pb/join.ts'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { askForInvitation } from '../../../src/network/protocols/invitation.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { readEventStream } from '../../helpers/event-stream.ts'
import { HostilePeer } from '../../helpers/hostile-peer.ts'
import { HotPocket, HotPocketUser } from '../../helpers/hotpocket-user.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { ProjectNetwork, succeed } from '../../helpers/project-network.ts'
import { spell } from '../../helpers/spell.ts'
import { RawUser } from '../../unit/users/helpers.ts'

/** Shows each user only their own invoices, and announces each. */
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ user, text }, ledger) => {
  const invoices = ledger.state.get('invoices/' + user, [])
  if (text === 'list') return invoices
  ledger.state.set('invoices/' + user, [...invoices, text])
  ledger.emit('invoices/filed', text)
  ledger.emitTo(user, 'invoices/yours', text)
  ledger.emit('news', 'an invoice was filed')
  return 'filed ' + text
})`
const SECRET = 'Merger advice'
const FOREIGN = 'https://foreign.example'

const network = await ProjectNetwork.create()
const [ada, guest] = [createKeyPair(), createKeyPair()]
const [hpport, adminport] = [await findFreePort(), await findFreePort()]
let node: NodeProcess
let fullId: string

/** A client believes a lone validator only if it names that key. */
const knownIds = () => ({ network: fullId, validators: [node.publicKey] })

function ask(port: number, method: string, path: string, headers: Record<string, string> = {}) {
  return new Promise<{ status: number; headers: object; text: string }>((resolve, reject) => {
    const asked = request({ host: HOST, port, method, path, headers, agent: false }, async (response) => {
      const text = Buffer.concat(await response.toArray()).toString()
      resolve({ status: response.statusCode ?? 0, headers: response.headers, text })
    })
    asked.on('error', reject).end(['POST', 'PUT'].includes(method) ? 'list' : undefined)
  })
}

function expectNoSecret(seen: unknown): void {
  expect(spell(seen).filter((text) => text.includes(SECRET) || text.includes('invoices/filed'))).toEqual([])
}

/** The values of a client's events, from the first ledger to the news of the first invoice. */
async function firstEvents(options: object): Promise<unknown[]> {
  const client = await HotPocketClient.connect(node.userUrl, { ...knownIds(), ...options })
  onTestFinished(() => client.close())
  const events: unknown[] = []
  for await (const { topic, value } of await client.subscribe('*', { cursor: 0 })) {
    events.push([topic, value])
    if (topic === 'news') break
  }
  return events
}

async function publish(publicevents: string[]): Promise<void> {
  const path = join(network.project, 'contract.json')
  await writeFile(path, JSON.stringify({ ...JSON.parse(await readFile(path, 'utf8')), publicevents }))
  await succeed('deploy', node.dir, network.project, '--wait', '180')
}

/** The ports of a process's UDP sockets and listening TCP sockets. See proc(5). */
async function listPorts(pid: number): Promise<number[]> {
  const fds = await readdir(`/proc/${pid}/fd`)
  const links = await Promise.all(fds.map((fd) => readlink(`/proc/${pid}/fd/${fd}`).catch(() => '')))
  const ports = new Set<number>()
  for (const table of ['tcp', 'tcp6', 'udp', 'udp6']) {
    for (const row of (await readFile(`/proc/${pid}/net/${table}`, 'latin1').catch(() => '')).split('\n').slice(1)) {
      const [, local = '', , state, , , , , , inode] = row.trim().split(/\s+/)
      if (links.includes(`socket:[${inode}]`) && (state === '0A' || table.startsWith('udp')))
        ports.add(Number.parseInt(local.split(':')[1] ?? '', 16))
    }
  }
  return [...ports].sort()
}

beforeAll(async () => {
  await writeFile(join(network.project, 'bin/contract.mjs'), CONTRACT)
  const json = join(network.project, 'contract.json')
  await writeFile(
    json,
    (await readFile(json, 'utf8')).replace('"privateevents": []', '"privateevents": ["invoices/yours"]')
  )
  node = await network.start(await network.found('node'))
  fullId = (await adminRequest(node.dir, '/v1/id')).fullNetworkId as string
  const client = await HotPocketClient.connect(node.userUrl, { keyPair: ada })
  expect(await client.request(SECRET, { receipt: true })).toBeDefined()
  await client.close()
}, 300_000)

describe('a stranger at a new network', { timeout: 300_000 }, () => {
  it("finds only the peers' and the users' port", NEEDS_LINUX, async () => {
    expect(await listPorts(node.pid)).toEqual([node.ports.peerport, node.ports.pubport].sort())
  })

  it('gets no event while the project lists none, and is told why', async () => {
    await expect(readEventStream(node.userUrl, 'cursor=0')).rejects.toThrow(/422.*not_public.*publicevents/s)
    const command = ['client', node.userUrl, '--subscribe', 'invoices/*', '--cursor', '0']
    expect(await callCli(command)).toMatchObject({ code: 1, stderr: expect.stringMatching(/publicevents.*--key/) })
  })

  it('gets only the listed events, with any key and from any validator', async () => {
    await publish(['news'])
    const news = ['news', 'an invoice was filed']
    expect(await readEventStream(node.userUrl, 'cursor=0')).toMatchObject([{ topic: 'news' }])
    for (const trust of [undefined, []]) {
      expect(await firstEvents({ trust })).toEqual([news])
      expect(await firstEvents({ trust, keyPair: ada })).toEqual([['invoices/yours', SECRET], news])
    }
    const { token } = await callJson<{ token: string }>(['integration', 'add', node.dir, 'books'])
    expect(await readEventStream(node.userUrl, 'cursor=0', token)).toMatchObject([{ value: SECRET }, { topic: 'news' }])
  })

  it('can open only the protocols by which a node asks to be let in', async () => {
    const address = `/ip4/${HOST}/tcp/${node.ports.peerport}/ws`
    const askAs = (keyPair: typeof guest) => askForInvitation(address, { keyPair, timeoutMs: 60_000 })
    await expect(askAs(guest)).rejects.toMatchObject({ code: 'refused' })
    await succeed('peers', 'admit', node.dir, guest.publicKey)
    const genesis = decodeGenesis(pb.Invitation.decode((await askAs(guest)).invitation).genesis)
    const member = await HostilePeer.dial(address, { genesis, keys: guest })
    const { protocols } = await (member.node.services.identify as Identify).identify(member.connection)
    await member.end()
    expect(protocols.length).toBeGreaterThan(20)

    const opened: string[] = []
    for (const protocol of protocols) {
      const stranger = await HostilePeer.dial(address, { genesis, hello: false })
      const failure = await stranger.open(protocol).then(
        () => void opened.push(protocol),
        (error: Error) => error.name
      )
      await stranger.end()
      expect([undefined, 'UnsupportedProtocolError'], protocol).toContain(failure)
    }
    expect(opened.sort()).toEqual(['/hp/entry/1', '/hp/hello/1', '/hp/introduce/1', '/hp/join/1', '/hp/knock/1'])
    await expect(HostilePeer.dial(address, { genesis })).rejects.toThrow()
  })

  it("gets nothing of other users from the users' routes", async () => {
    const at = (method: string, path: string) => ask(node.ports.pubport, method, path)
    const { paths } = JSON.parse((await at('GET', '/v1/openapi.json')).text) as { paths: Record<string, object> }
    const routes = Object.entries(paths).flatMap(([path, methods]) => Object.keys(methods).map((each) => [each, path]))
    const statuses: Record<string, number> = {}
    for (const [method = '', path = ''] of routes.filter(([, path]) => path !== '/v1/events')) {
      const query = method === 'get' && path === '/v1/read' ? '?message=list' : ''
      const answer = await at(method.toUpperCase(), path + query)
      statuses[`${method} ${path}`] = answer.status
      expectNoSecret(answer)
    }
    expect(statuses).toEqual({
      'post /v1/request': 200,
      'get /v1/read': 200,
      'post /v1/read': 200,
      'put /v1/upload/{name}': 401,
      'get /v1/info': 200,
      'get /v1/openapi.json': 200
    })
    for (const path of ['/', '/contract.mjs', '/hp-public-events', '/..%2fcfg/hp.cfg', '/v1/ledgers/1', '/metrics'])
      expect([400, 404, 426], path).toContain((await at('GET', path)).status)
  })

  it('gets nothing of other users from the calls of a WebSocket, nor from a receipt of the same ledger', async () => {
    const raw = new RawUser(node.userUrl)
    raw.send(raw.helo(await raw.challenge(), { callTag: '0'.repeat(32) }))
    expect(JSON.parse(String((await raw.next()).data))).toHaveProperty('kinds', [
      'request',
      'subscribe',
      'time',
      'confirm',
      'form'
    ])
    await raw.leave()

    const connect = (options: object) => HotPocketClient.connect(node.userUrl, { ...knownIds(), trust: [], ...options })
    const [owner, stranger] = [await connect({ keyPair: ada }), await connect({})]
    onTestFinished(async () => void (await Promise.all([owner.close(), stranger.close()])))
    const [, ...seen] = await Promise.all([
      owner.request(SECRET),
      stranger.request('list', { receipt: true }),
      stranger.read('list')
    ])
    expectNoSecret(seen)
  })
})

describe('with all optional ports open, a stranger', { timeout: 300_000 }, () => {
  beforeAll(async () => {
    await node.stop()
    node = await network.start(node.dir, { hpport, adminport })
  }, 300_000)

  it("cannot use a visitor's browser to reach the node on that machine", async () => {
    const { pubport } = node.ports
    for (const method of ['GET', 'OPTIONS'])
      expect((await ask(pubport, method, '/v1/info', { origin: FOREIGN })).status).toBe(403)
    for (const port of [pubport, hpport])
      await expect(new RawUser(`ws://${HOST}:${port}`, undefined, { origin: FOREIGN }).next()).rejects.toThrow('closed')
    for (const path of ['/metrics', '/api/snapshot']) {
      expect((await ask(adminport, 'GET', path, { host: 'foreign.example' })).status).toBe(403)
      expect((await ask(adminport, 'GET', path, { origin: FOREIGN })).headers).not.toHaveProperty(
        'access-control-allow-origin'
      )
    }
  })

  it('gets no content from hpport', async () => {
    const user = await HotPocketUser.connect(`wss://${HOST}:${hpport}`)
    const seen: unknown[] = [await user.client.getStatus()]
    for (const name of Object.values(HotPocket.events)) user.client.on(name, (event) => seen.push(event))
    await user.client.subscribe('ledger_event')
    await network.request(node, SECRET)
    const { seq: last } = await adminRequest(node.dir, '/v1/status')
    for (let seq = 1; seq <= last; seq++) seen.push(await user.client.getLedgerBySeqNo(seq, true, true))
    expect(spell(seen).join()).toContain(ada.publicKey)
    expectNoSecret(seen)
  })

  it('gets no content from adminport', async () => {
    for (const path of ['/', '/metrics', '/healthz', '/readyz', '/api/snapshot']) {
      const answer = await ask(adminport, 'GET', path)
      expect([200, 503], path).toContain(answer.status)
      expectNoSecret(answer)
    }
    for (const path of ['/api/v1/ledgers/1', '/api/logs/node', '/api/v1/state/query', '/api/any/later/route'])
      for (const method of ['GET', 'POST']) expect((await ask(adminport, method, path)).status).toBe(401)
  })
})
