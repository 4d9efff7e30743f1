import { randomUUID } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { verifySignature } from '../../../../src/base/crypto/index.ts'
import { createEventsRoute } from '../../../../src/users/events/by-http.ts'
import type { EventService, Subscriber } from '../../../../src/users/events/types.ts'
import { createAdapterFallback } from '../../../../src/users/http/service/adapters/web-adapter.ts'
import { adapterParts } from '../../../helpers/adapter-parts.ts'
import { faultOf, head, signedAsk } from '../http/helpers.ts'
import { startWithToken } from './helpers.ts'

async function startAdapted() {
  const started = await startWithToken()
  const { node, calls, chain, fallbacks } = started
  fallbacks.push(createAdapterFallback({ ...adapterParts(), node, calls }))
  chain.contract = async () => ({ kind: 'text', payload: Buffer.from('HTTP 200') })
  node.readOutput = async () => [Buffer.from('HTTP 200')]
  const reached = () => [
    ...node.submitted.map(({ user, content }) => ({ user, input: Buffer.from(content).toString('latin1') })),
    ...node.readers
  ]
  return { ...started, reached }
}

describe('a token', () => {
  it('runs requests and reads as its user, also where only signed inputs are taken', async () => {
    const { ask, node, headers, user } = await startWithToken()
    node.changedFacts = { signedOnly: true }
    expect(faultOf(await ask('/v1/request', { body: 'add 5' }))).toBe('403 signed_only refused')
    const keyed = { ...headers, 'Idempotency-Key': randomUUID() }
    const [first, again] = [
      await ask('/v1/request', { body: 'add 5', headers: keyed }),
      await ask('/v1/request', { body: 'add 5', headers: keyed })
    ]
    expect([first.text, again.text, again.headers['hp-ledger']]).toEqual(['add 5', 'add 5', first.headers['hp-ledger']])
    expect(faultOf(await ask('/v1/request', { body: 'add 6', headers: keyed }))).toBe('422 key_reused refused')
    await ask('/v1/read?message=get', { headers })
    expect(node.readers).toEqual([{ user, input: 'get\n' }])
    expect(node.submitted.map(({ content, signature }) => verifySignature(user, content, signature))).not.toContain(
      false
    )
  })

  it('is refused after a restore, until the operator confirms it', async () => {
    const { ask, headers, store } = await startWithToken()
    await store.holdAll()
    expect(faultOf(await ask('/v1/read?message=get', { headers }))).toBe('401 bad_token refused')
    for (const { name } of store.list()) await store.confirm(name)
    expect((await ask('/v1/read?message=get', { headers })).status).toBe(200)
  })

  it('runs on an adapted server as its user, and reaches no ledger', async () => {
    const { ask, headers, user, reached } = await startAdapted()
    expect([(await ask('/a', { body: 'b', headers })).status, (await ask('/a', { headers })).status]).toEqual([
      200, 200
    ])
    expect(reached()).toEqual(Array(2).fill({ user, input: expect.not.stringMatching(/hpt_|authorization/i) }))
  })

  it('runs a request with a UUID once on an adapted server, which gets that key too', async () => {
    const { ask, headers, chain, reached } = await startAdapted()
    let runs = 0
    chain.contract = async () => ({ kind: 'text', payload: Buffer.from(`HTTP 200\n\n${++runs}`) })
    const key = randomUUID()
    const post = (body: string) => ask('/a', { body, headers: { ...headers, 'Idempotency-Key': key } })
    expect([(await post('b')).text, (await post('b')).text]).toEqual(['1', '1'])
    expect(faultOf(await post('c'))).toBe('422 key_reused refused')
    expect(reached()[0]?.input).toContain(`idempotency-key: ${key}`)
  })

  it.each<[string, (token: string) => string[]]>([
    ['unknown', () => [`Authorization: Bearer hpt_${'0'.repeat(64)}`]],
    ['cut off', (token) => [`Authorization: Bearer ${token.slice(0, 30)}`]],
    ['quoted', (token) => [`Authorization: Bearer "${token}"`]],
    ['without its prefix', (token) => [`Authorization: Bearer ${token.slice(4)}`]],
    ['behind a damaged prefix', (token) => [`Authorization: Bearer hpt%5F${token.slice(4).toUpperCase()}`]],
    ['a password without its prefix', (token) => [`Authorization: Basic ${btoa(`erp:${token.slice(4)}`)}`]],
    ['in another header without its prefix', (token) => [`X-Api-Key: ${token.slice(4)}`]],
    ['without a scheme', (token) => [`Authorization: ${token}`]],
    ['of another scheme', (token) => [`Authorization: Token ${token}`]],
    ['a password', (token) => [`Authorization: Basic ${btoa(`erp:${token}`)}`]],
    ['in a second line', (token) => ['Authorization: Bearer own', `Authorization: Bearer ${token}`]],
    ['in another header', (token) => [`X-Api-Key: ${token}`]],
    ['mistyped in another header', (token) => [`X-Api-Key: ${token.slice(0, -1)}${token.endsWith('0') ? 1 : 0}`]],
    ['one digit short in another header', (token) => [`X-Api-Key: ${token.slice(0, 9)}${token.slice(10)}`]],
    ['in a cookie too', (token) => [`Authorization: Bearer ${token}`, `Cookie: token=${token}`]],
    ['in the query', () => []]
  ])('is refused on every path if it is %s', async (_, linesOf) => {
    const { open, token, reached } = await startAdapted()
    const lines = linesOf(token)
    const query = lines.length === 0 ? `&_=${token}` : ''
    for (const line of ['POST /v1/request?raw', 'GET /v1/read?message=a', 'POST /a?b', 'GET /a?b']) {
      const text = await open(`${head(line + query, ...lines, 'Content-Length: 1', 'Connection: close')}a`).closed
      expect(text).toMatch(/^HTTP\/1.1 401 .*WWW-Authenticate: Bearer.*bad_token/s)
      expect(text).not.toContain(token.slice(4, 30))
    }
    expect(reached()).toEqual([])
  })

  it('leaves other Authorization headers their meaning', async () => {
    const { ask, reached, user } = await startAdapted()
    const others = ['Bearer own', 'Bearer null', `Bearer ${'ab'.repeat(32)}`, `Basic ${btoa('a:b')}`]
    for (const Authorization of others) await ask('/a', { body: 'b', headers: { Authorization } })
    expect(reached()).toEqual(
      others.map((value) => ({ user: expect.not.stringMatching(user), input: expect.stringContaining(value) }))
    )
    expect((await ask('/v1/request', { body: 'b', headers: { Authorization: `Basic ${btoa('a:b')}` } })).status).toBe(
      200
    )
  })

  it('leaves a server its own tokens with that prefix, at a node without integrations', async () => {
    const { ask, reached, store, token } = await startAdapted()
    await store.remove('erp')
    const own = `hpt_${'ab'.repeat(32)}`
    const send = async (path: string, headers: Record<string, string>) =>
      (await ask(path, { body: 'b', headers })).status
    // A token that is removed, or that another node has made, must still reach no ledger.
    for (const value of [token, `${token}0`, token.toUpperCase()])
      for (const name of ['Authorization', 'Cookie']) expect(await send('/a', { [name]: `Bearer ${value}` })).toBe(401)
    expect([await send(`/a?own=${own}&key=${token}`, {}), reached()]).toEqual([401, []])
    for (const word of ['hpt_Zm9v', own])
      expect(await send(`/a?key=${word}`, { Authorization: `Bearer ${word}`, Cookie: `key=${word}` })).toBe(200)
    expect(reached().at(-1)?.input).toContain(`Bearer ${own}`)
  })

  it('that a script has lost does not run as a stranger, nor one beside a signature', async () => {
    const { ask, headers, user, node, store } = await startWithToken()
    const lost = (Authorization: string, more = {}) =>
      ask('/v1/request', { body: 'a', headers: { ...more, Authorization } })
    for (const value of ['Bearer abc', 'Bearer', 'Bearer null', 'Bearer $TOKEN', `Bearer ${user}`, 'Baerer abc', 'abc'])
      for (const more of [{}, { Referer: 'http://a.example/' }])
        expect(faultOf(await lost(value, more))).toBe('401 bad_token refused')
    const signed = signedAsk(['a'])
    expect((await ask('/v1/request', { ...signed, headers: { ...signed.headers, ...headers } })).status).toBe(400)
    expect(node.submitted).toEqual([])
    await store.remove('erp')
    expect((await lost('Bearer abc')).status).toBe(401)
  })

  it.each(['renew', 'remove'] as const)('ends its streams and unsent requests at %s, and no others', async (verb) => {
    const { ask, open, opened, routes, calls, node, store, token, headers, user } = await startWithToken()
    const subscribers: Subscriber[] = []
    const subscribe = (subscriber: Subscriber) => {
      subscribers.push(subscriber)
      subscriber.write(Buffer.from(': open\n\n'), () => {})
      return null
    }
    routes.push(createEventsRoute({ subscribe } as EventService, calls, node))
    const other = await store.add('crm', undefined, 0)
    const follow = (token: string) =>
      open(head('GET /v1/events', `Authorization: Bearer ${token}`, 'Connection: close'))
    const stream = follow(token)
    await stream.hear(/: open/)
    await follow(other.token).hear(/: open/)
    const slow = open(`${head('POST /v1/request', `Authorization: Bearer ${token}`, 'Content-Length: 2')}a`)
    await opened(3)
    await store.edit('erp', { webhook: { url: 'https://erp.example', topics: ['a'] } }, 0)
    expect(subscribers[0]?.signal.aborted).toBe(false)
    await store[verb]('erp', undefined, 0)
    await Promise.all([stream.closed, slow.hear(/^HTTP\/1.1 401/)])
    expect(subscribers.map((each) => [each.user, each.signal.aborted])).toEqual([
      [user, true],
      [other.integration.publicKey, false]
    ])
    expect([(await ask('/v1/read?message=a', { headers })).status, node.submitted]).toEqual([401, []])
  })
})
