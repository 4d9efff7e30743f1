import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import { pino } from 'pino'
import { describe, expect, it, vi } from 'vitest'
import type { AdminSource, BackupResult } from '../../../../src/operator/admin-api/index.ts'
import { createConsoleBackups } from '../../../../src/operator/monitoring/console-backups.ts'
import { ConsoleApi } from '../../../../src/operator/web-console/api.ts'
import type { ConsoleSource, Details, Overview } from '../../../../src/operator/web-console/index.ts'
import { createFakeSource, HASH, KEY, TIP } from '../admin-api/fake-source.ts'

const HOST = '127.0.0.1:9860'

/** Signs in to a console, and records what it calls on the node. */
function signIn(parts: Partial<ConsoleSource> = {}) {
  const calls: unknown[][] = []
  const entries = Object.entries(createFakeSource()).map(([name, run]) => [
    name,
    (...args: unknown[]) => {
      calls.push([name, ...args])
      return run(...args)
    }
  ])
  const admin = Object.fromEntries(entries) as AdminSource
  const unused = () => Promise.reject(new Error('no test asks for a snapshot'))
  const deploys = { review: () => expect.unreachable(), approve: unused }
  const changes = { preview: unused, follow: unused, withdraw: unused }
  const backUp = vi.fn<() => Promise<BackupResult>>()
  const backups = createConsoleBackups(backUp)
  const source: ConsoleSource = {
    admin,
    deploys,
    backups,
    changes,
    doctor: unused,
    overview: unused,
    details: unused,
    log: async () => [],
    ...parts
  }
  const api = new ConsoleApi(source, true, pino({ level: 'silent' }))
  const authorization = `Bearer ${api.sessions.issue()}`
  const ask = (path: string, body?: unknown, headers: IncomingHttpHeaders = {}) => {
    const request = Object.assign(Readable.from([Buffer.from(JSON.stringify(body ?? null))]), {
      method: body === undefined ? 'GET' : 'POST',
      headers: { host: HOST, 'content-type': 'application/json', authorization, ...headers },
      socket: { remoteAddress: '127.0.0.1' }
    })
    return api.answer(request as IncomingMessage, path, new AbortController().signal)
  }
  return { api, ask, calls, backUp }
}

describe('a signed-in operator', () => {
  it('does what the page offers', async () => {
    const { ask, calls } = signIn()
    const approvals = [
      { kind: 'add-validator', key: KEY },
      { kind: 'remove-validator', key: KEY },
      { kind: 'set', name: 'roundtimeMs', value: 900 }
    ]
    for (const approval of approvals) await ask('/v1/wishes', { wish: approval })
    await ask('/v1/peers/connect', { address: HOST })
    await ask('/v1/peers/admit', { peer: KEY })
    await ask('/v1/peers/ban', { peer: KEY })
    await ask('/v1/peers/unban', { peer: KEY })
    expect(calls).toEqual([
      ...approvals.map((approval) => ['approve', { wish: approval }]),
      ['connectPeer', HOST],
      ['admitGuest', KEY],
      ['banPeer', { peer: KEY }],
      ['unbanPeer', KEY]
    ])
    for (const name of [TIP, HASH, 'latest']) expect(await ask(`/v1/ledgers/${name}`)).toMatchObject({ seq: TIP })
    await expect(ask(`/v1/ledgers/${TIP + 1}`)).rejects.toMatchObject({ code: 'not-found' })
    expect(await ask('/logs/stderr')).toEqual([])
  })

  it('makes one backup at a time, and learns why one has failed', async () => {
    const { ask, backUp } = signIn()
    await expect(ask('/backup', {}, { authorization: '' })).rejects.toMatchObject({ status: 401 })
    expect(await ask('/backup')).toEqual({ state: 'none' })
    backUp.mockRejectedValueOnce(new Error('no room'))
    await ask('/backup', {})
    expect(await ask('/backup')).toEqual({ state: 'failed', reason: 'no room' })
    backUp.mockReturnValue(new Promise(() => {}))
    for (const _ of [1, 2]) expect(await ask('/backup', {})).toEqual({ state: 'running' })
    expect(backUp).toHaveBeenCalledTimes(2)
    await expect(ask('/deploys/approve', { hash: HASH })).rejects.toThrow('a backup is being made')
  })

  it.each([
    ['force a change', '/v1/wishes', { wish: { kind: 'add-validator', key: KEY }, force: true }, 'command line'],
    ['deploy a program', '/v1/wishes', { wish: { kind: 'program', hash: HASH } }, 'hp-p2p deploy'],
    ['go back to the original', '/v1/wishes', { wish: { kind: 'program', hash: '0'.repeat(64) } }, 'hp-p2p deploy'],
    ['force a deploy', '/deploys/approve', { hash: HASH, force: true }, 'no such field'],
    ['run a program unconfined', '/deploys/review', { hash: HASH, unconfined: true }, 'no such field'],
    ['name a folder as a program', '/deploys/review', { hash: './contract' }, 'must be a hash'],
    ["choose a backup's place", '/backup', { path: 'bin/hp-public/key' }, 'no such field'],
    ['search in no time zone', '/v1/ledgers/requests', { text: '12', timeZone: 'Mars' }, 'time zone'],
    ['set a huge value', '/v1/wishes', { wish: { kind: 'set', name: 'roundtimeMs', value: 1e20 } }, 'whole number'],
    ['ban for years', '/v1/peers/ban', { peer: KEY, seconds: 300_000_000 }, 'seconds'],
    ['write the reason of a ban', '/v1/peers/ban', { peer: KEY, reason: 'it signed twice' }, 'reason']
  ])('cannot %s', async (_what, path, body, words) => {
    const { ask, calls } = signIn()
    await expect(ask(path, body)).rejects.toMatchObject({
      code: 'bad-request',
      message: expect.stringContaining(words)
    })
    expect(calls).toEqual([])
  })

  it("reaches no other route through a ledger's name", async () => {
    const { ask, calls } = signIn()
    const names = [
      '..\\verify',
      '..\\status',
      '%2e%2e\\programs',
      '.%2E\\ledgers',
      `..\\state\\roots\\${HASH}`,
      '../id'
    ]
    for (const name of names) await expect(ask(`/v1/ledgers/${name}`)).rejects.toMatchObject({ code: 'bad-request' })
    expect(calls).toEqual([])
  })

  it('finds no other route of the admin API, and changes nothing with GET', async () => {
    const { ask, calls } = signIn()
    for (const path of ['verify', 'status', 'programs', 'ledgers', 'wishes', 'peers/ban'])
      await expect(ask(`/v1/${path}`)).rejects.toMatchObject({ status: 404 })
    for (const path of ['invitations', 'programs/describe', 'state/diff', 'ping', 'backup', 'doctor'])
      await expect(ask(`/v1/${path}`, {})).rejects.toMatchObject({ status: 404 })
    expect(calls).toEqual([])
  })
})

describe('the origin of a request', () => {
  const PROXY = 'https://console.example'

  it.each<[string, IncomingHttpHeaders]>([
    ['a script', {}],
    ['the page', { origin: `http://${HOST}` }],
    ['a tunnel on another port', { host: 'localhost:7000', origin: 'http://localhost:7000' }],
    ['an IPv6 address', { host: '[::1]:9860', origin: 'http://[::1]:9860' }],
    ['a proxy that only rewrites Host', { origin: PROXY, 'sec-fetch-site': 'same-origin' }],
    ['a proxy and an old browser', { origin: PROXY, 'x-forwarded-host': 'console.example:443' }],
    ['two proxies and an old browser', { origin: PROXY, 'x-forwarded-host': 'console.example, inner.example' }]
  ])('may be %s', async (_what, headers) => {
    expect(await signIn().ask('/v1/peers/unban', { peer: KEY }, headers)).toMatchObject({ wasBanned: true })
  })

  it.each<[string, IncomingHttpHeaders]>([
    ['another site', { origin: 'https://other.example' }],
    ['another port of this host', { origin: 'http://127.0.0.1:8080' }],
    ['a name that begins like the own', { host: 'localhost', origin: 'http://localhost.other.example' }],
    ['a file or a sandboxed frame', { origin: 'null' }],
    ['another site behind the proxy', { origin: 'https://other.example', 'x-forwarded-host': 'console.example' }],
    ['what the browser calls another site', { origin: `http://${HOST}`, 'sec-fetch-site': 'cross-site' }],
    ['malformed', { origin: '::', 'x-forwarded-host': '[' }]
  ])('may not be %s', async (_what, headers) => {
    const { api, ask, calls } = signIn()
    const link = api.links.issue()
    const refused = { status: 403 }
    await expect(ask('/v1/peers/unban', { peer: KEY }, headers)).rejects.toMatchObject(refused)
    await expect(ask('/v1/ledgers/1', undefined, headers)).rejects.toMatchObject(refused)
    await expect(ask('/sign-in', {}, { ...headers, authorization: `Bearer ${link}` })).rejects.toMatchObject(refused)
    expect([calls, api.links.has(link)]).toEqual([[], true])
  })
})

it('tells only the operator why an approval is held back', async () => {
  const change = { wish: { kind: 'add-validator', key: KEY }, supporters: [], needed: 3, own: true }
  const overview = { pending: [{ ...change, heldBack: 'it keeps only 5000 ledgers' }] } as unknown as Overview
  const { ask } = signIn({ overview: async () => overview, details: async () => ({}) as Details })
  expect(await ask('/snapshot')).toEqual({ overview, details: {} })
  expect(await ask('/snapshot', undefined, { authorization: '' })).toEqual({
    overview: { pending: [change] },
    details: null
  })
})
