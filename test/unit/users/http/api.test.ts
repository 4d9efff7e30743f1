import { Socket } from 'node:net'
import { describe, expect, it } from 'vitest'
import { openBatch } from '../../../../src/base/codec/index.ts'
import { decodeRequestBatch } from '../../../../src/base/codec/request-batch.ts'
import { createKeyPair, Signer, toHex, verifySignature } from '../../../../src/base/crypto/index.ts'
import type { AnswerKind } from '../../../../src/base/model/index.ts'
import { BEHIND_JOBS } from '../../../../src/base/model/jobs.ts'
import { STOP_REASONS } from '../../../../src/base/model/stop.ts'
import { Origins } from '../../../../src/users/http/origins.ts'
import { ReadError } from '../../../../src/users/index.ts'
import type { Outcome, Submission } from '../../../../src/users/requests/types.ts'
import { NETWORK_ID, RawUser } from '../helpers.ts'
import { faultOf, head, NOW_MS, signedAsk, startHttp } from './helpers.ts'

const ADD = { body: 'add 5' }
const withKey = (key: unknown, body = 'add 5') => ({ body, headers: { 'Idempotency-Key': String(key) } })
const batchOf = ({ user, content }: Submission) => `${user} ${toHex(content)}`

function formOf({ content }: Submission): string {
  const { isRaw, messages } = decodeRequestBatch(content)
  return `${isRaw ? 'raw' : 'framed'} ${Buffer.concat(messages)}`
}

describe('an unsigned request', () => {
  it('is the batch of a new user each time', async () => {
    const { ask, node } = await startHttp()
    expect(await ask('/v1/request', ADD)).toMatchObject({ status: 200, text: 'add 5', headers: { 'hp-ledger': '7' } })
    await ask('/v1/request', ADD)
    const [one, other] = node.submitted as [Submission, Submission]
    expect(verifySignature(one.user, one.content, one.signature)).toBe(true)
    expect(decodeRequestBatch(one.content)).toMatchObject({ networkId: NETWORK_ID, isRaw: false })
    expect(one.user).not.toBe(other.user)
  })

  it('is the same batch at any node and any time, with the same key and message', async () => {
    const [first, second] = [await startHttp(), await startHttp()]
    const key = (await first.ask('/v1/request', ADD)).headers['idempotency-key']
    second.node.now = () => NOW_MS + 50_000
    await second.ask('/v1/request', withKey(key))
    await second.ask('/v1/request', withKey(key, 'add 6'))
    const [original, repeated, other] = [...first.node.submitted, ...second.node.submitted]
    expect(batchOf(repeated!)).toBe(batchOf(original!))
    const [one, another] = [original!, other!].map(
      ({ user, content, signature }) => openBatch(user, content, signature).batch
    )
    expect([another!.claim, another!.nonce === one!.nonce]).toEqual([one!.claim ?? 'a claim', false])
    expect(faultOf(await first.ask('/v1/request', withKey('no-time-in-this-long-key')))).toBe('400 bad_request refused')
  })

  it('with a UUID takes the next expiry once one has passed, and is never said to have expired', async () => {
    const { ask, node } = await startHttp()
    const { decide } = node
    let lapses = 1
    node.hasLibrary = false
    node.expiryOf = async () => NOW_MS + node.submitted.length
    node.decide = async (submission) =>
      lapses-- > 0 ? { status: 'not_executed', code: 'expired', reason: 'late' } : await decide(submission)
    const key = crypto.randomUUID()
    expect((await ask('/v1/request', withKey(key))).text).toBe('add 5\n')
    await ask('/v1/request', withKey(key.toUpperCase()))
    const batches = node.submitted.map(({ content }) => decodeRequestBatch(content))
    expect(batches.map(({ expiryMs, isIdempotent }) => isIdempotent && expiryMs - NOW_MS)).toEqual([0, 1, 2])
    expect(new Set(node.submitted.map(({ user }) => user)).size).toBe(1)
    lapses = 99
    expect(faultOf(await ask('/v1/request', withKey(key)))).toBe('503 busy refused')
  })

  it('is a line for a contract without a library, and keeps its form across a deploy', async () => {
    const { ask, node } = await startHttp()
    const framedKey = (await ask('/v1/request', ADD)).headers['idempotency-key']
    node.hasLibrary = false
    const lineKey = (await ask('/v1/request', ADD)).headers['idempotency-key']
    await ask('/v1/request?raw', ADD)
    await ask('/v1/request?raw=false', ADD)
    expect(node.submitted.map(formOf)).toEqual(['framed add 5', 'raw add 5\n', 'raw add 5', 'framed add 5'])
    expect((await ask('/v1/request', withKey(framedKey))).status).toBe(400)
    await ask('/v1/request?raw=false', withKey(framedKey))
    await ask('/v1/request', withKey(lineKey))
    node.hasLibrary = true
    await ask('/v1/request', withKey(lineKey))
    expect(node.submitted.slice(4).map(batchOf)).toEqual([0, 1, 1].map((index) => batchOf(node.submitted[index]!)))
  })

  it('is refused where the network takes only signed ones', async () => {
    const { ask, node } = await startHttp()
    node.changedFacts = { signedOnly: true }
    expect(faultOf(await ask('/v1/request', ADD))).toBe('403 signed_only refused')
    expect(node.submitted).toEqual([])
    expect((await ask('/v1/request', signedAsk(['a']))).status).toBe(200)
  })

  it('is served in such a network if the program invites one-time users', async () => {
    const { ask, node } = await startHttp()
    node.changedFacts = { signedOnly: true }
    node.invitesOneTimeUsers = () => true
    expect((await ask('/v1/request', ADD)).status).toBe(200)
  })

  it('is never answered with something that a browser runs', async () => {
    const { ask, node } = await startHttp()
    const types: Record<AnswerKind, string> = {
      text: 'text/plain; charset=utf-8',
      json: 'application/json',
      bytes: 'application/octet-stream',
      error: 'application/json'
    }
    for (const [kind, type] of Object.entries(types) as [AnswerKind, string][]) {
      node.decide = async () => ({ status: 'answered', seq: 1, answers: [{ kind, payload: Buffer.from('<script>') }] })
      expect((await ask('/v1/request', { ...ADD, headers: { Accept: 'text/html' } })).headers).toMatchObject({
        'content-type': type,
        'x-content-type-options': 'nosniff',
        'content-security-policy': "default-src 'none'; sandbox"
      })
    }
  })

  it('has a status that tells whether it may have run', async () => {
    const { ask, node } = await startHttp()
    const reason = 'why'
    const cases: [Outcome, string][] = [
      [
        { status: 'answered', seq: 1, answers: [{ kind: 'error', payload: Buffer.of() }] },
        '422 contract_error executed'
      ],
      [
        { status: 'answered', seq: 1, answers: [{ kind: 'error', payload: Buffer.from(STOP_REASONS.crash) }] },
        '422 contract_error none'
      ],
      [
        { status: 'answered', seq: 1, answers: [{ kind: 'error', payload: Buffer.from(BEHIND_JOBS) }] },
        '409 busy none'
      ],
      [{ status: 'not_executed', code: 'expired', reason }, '410 expired none'],
      [{ status: 'not_executed', code: 'failed', reason, seq: 3 }, '409 failed none'],
      [{ status: 'refused', code: 'busy', reason }, '503 busy refused'],
      [{ status: 'refused', code: 'other_network', reason }, '400 other_network refused'],
      [{ status: 'unknown', code: 'dropped', reason }, '504 dropped unknown']
    ]
    for (const [outcome, fault] of cases) {
      node.decide = async () => outcome
      expect(faultOf(await ask('/v1/request', ADD))).toBe(fault)
    }
    const { text, headers } = await ask('/v1/request', ADD)
    expect(text).toContain(`Idempotency-Key: ${headers['idempotency-key']}`)
    node.decide = () => Promise.reject(new Error('/a/local/path'))
    const failed = await ask('/v1/request', ADD)
    expect([faultOf(failed), failed.text.includes('local')]).toEqual(['500 internal unknown', false])
    node.decide = async () => ({ status: 'answered', seq: 1, answers: [null] })
    expect((await ask('/v1/request', ADD)).status).toBe(204)
  })
})

describe('a signed request', () => {
  it('gets an answer for each message', async () => {
    const { ask } = await startHttp()
    const answers = [
      { kind: 'text', text: 'a' },
      { kind: 'text', base64: '/w==' }
    ]
    expect(JSON.parse((await ask('/v1/request', signedAsk(['a', '\xff']))).text)).toEqual({ seq: 7, answers })
  })

  it('never passes for an unsigned one when its proof is wrong', async () => {
    const { ask, node } = await startHttp()
    const { body, headers } = signedAsk(['a'])
    const faults = [
      await ask('/v1/request', { body: signedAsk(['b']).body, headers }),
      await ask('/v1/request', { body, headers: { 'HP-User': headers['HP-User'] } }),
      await ask('/v1/request', { body, headers: { 'HP-Signature': headers['HP-Signature'] } }),
      await ask('/v1/request', { ...ADD, headers })
    ]
    expect(faults.map(({ status }) => status)).toEqual([401, 400, 400, 400])
    expect(node.submitted).toEqual([])
  })
})

describe('a read', () => {
  it('takes its message from the query or the body, and is asked by nobody', async () => {
    const { ask, node } = await startHttp({ proxies: ['127.0.0.1'] })
    const reply = await ask('/v1/read?message=a+b%2B%ff')
    expect(reply).toMatchObject({ text: '{"a":1}', headers: { 'content-type': 'application/json' } })
    expect((await ask('/v1/read?raw', { body: 'get' })).text).toBe('\x1e- json {"a":1}\n')
    await ask('/v1/read?message=', { headers: { 'X-Forwarded-For': '10.0.0.1' } })
    expect(node.readers.map(({ input }) => input)).toEqual(['a b+\xff\n', 'get', '\n'])
    // The queue of reads serves users in turns, so an address must be one user.
    expect(node.readers.map(({ user }) => user === node.readers[0]?.user)).toEqual([true, true, false])
  })

  it('names a user only with a fresh signature over this message and network', async () => {
    const { ask, node } = await startHttp()
    const signer = new Signer(createKeyPair())
    const proofOf = (message: string, expiryMs = NOW_MS + 1000, network = NETWORK_ID) => {
      const hex = `${toHex(Buffer.from('hp-p2p/read/1'))}ff${network}${expiryMs.toString(16).padStart(16, '0')}`
      const signature = signer.sign(Buffer.concat([Buffer.from(hex, 'hex'), Buffer.from(message)]))
      return { 'HP-User': signer.publicKey, 'HP-Signature': toHex(signature), 'HP-Expiry': expiryMs }
    }
    const proofs = [
      proofOf('get'),
      proofOf('other'),
      proofOf('get', NOW_MS + 1000, '0e'.repeat(32)),
      { ...proofOf('get'), 'HP-Expiry': NOW_MS + 2000 },
      proofOf('get', NOW_MS - 1),
      proofOf('get', NOW_MS + 300_001),
      { 'HP-User': signer.publicKey }
    ]
    const replies = await Promise.all(proofs.map((headers) => ask('/v1/read?message=get', { headers })))
    expect(replies.map(({ status }) => status)).toEqual([200, 401, 401, 401, 400, 400, 400])
    expect(node.readers.map(({ user }) => user)).toEqual([signer.publicKey])
  })

  it('says why it has no answer', async () => {
    const { ask, node } = await startHttp()
    for (const [code, status] of [['off', 501] as const, ['busy', 503] as const, ['failed', 502] as const]) {
      node.readOutput = () => Promise.reject(new ReadError(code, 'why'))
      expect(faultOf(await ask('/v1/read?message=a'))).toBe(`${status} read_${code} refused`)
    }
  })
})

it('refuses what it does not understand, and runs nothing', async () => {
  const { ask, node } = await startHttp()
  const replies = [
    await ask('/v1/request'),
    await ask('/v1/request', { body: '' }),
    await ask('/v1/request?reciept', ADD),
    await ask('/v1/request?raw&raw', ADD),
    await ask('/v1/request?raw=maybe', ADD),
    await ask('/v1/request', { ...ADD, headers: { 'Content-Encoding': 'br' } }),
    await ask('/v1/read'),
    await ask('/v1/read?message=a', ADD),
    await ask('/v1/other'),
    await ask('/')
  ]
  expect(replies.map(({ status }) => status)).toEqual([405, 400, 400, 400, 400, 415, 400, 400, 404, 426])
  expect(replies[0]?.headers.allow).toBe('POST, OPTIONS')
  expect([node.submitted, node.readers]).toEqual([[], []])
})

it('a parameter that only gets past caches is ignored, and a misspelt one is not', async () => {
  const { ask, node } = await startHttp()
  const statusOf = async (query: string) => (await ask(`/v1/read?message=get&${query}`)).status
  for (const query of ['_=1798311383678', 't=1&t=2', '0.5821', 'cacheBust=a', 'nocache'])
    expect(await statusOf(query), query).toBe(200)
  expect([await statusOf('aftr=3'), await statusOf('rest+of+the+message')]).toEqual([400, 400])
  expect(new Set(node.readers.map(({ input }) => input))).toEqual(new Set(['get\n']))
})

describe('web pages', () => {
  const from = (Origin: string) => ({ ...ADD, headers: { Origin } })

  it('of any origin may use a public node, without credentials', async () => {
    const { ask } = await startHttp({ proxies: ['127.0.0.1'] })
    const preflight = await ask('/v1/request', { method: 'OPTIONS', headers: { Origin: 'https://app.example' } })
    expect(preflight).toMatchObject({ status: 204, headers: { 'access-control-allow-headers': '*' } })
    const [answer, error] = [await ask('/v1/request', from('https://app.example')), await ask('/v1/request')]
    expect(answer.status).toBe(200)
    for (const { headers } of [preflight, answer, error]) {
      expect(headers['access-control-allow-origin']).toBe('*')
      expect(headers['access-control-allow-credentials']).toBeUndefined()
    }
  })

  it('of other machines cannot use a node on the loopback, also not by a name of their own', async () => {
    const { ask, node } = await startHttp()
    for (const origin of ['https://app.example', 'null', 'http://localhost.app.example', 'http://127.0.0.1.example'])
      expect(faultOf(await ask('/v1/request', from(origin)))).toBe('403 foreign_origin refused')
    expect(faultOf(await ask('/v1/info', { headers: { Host: 'app.example' } }))).toBe('403 foreign_host refused')
    expect(node.submitted).toEqual([])
    expect((await ask('/v1/request', from('http://localhost:5173'))).status).toBe(200)
  })

  it('of other machines cannot open a WebSocket to a node on the loopback', async () => {
    const { url } = await startHttp()
    for (const origin of ['https://app.example', 'null'])
      await expect(RawUser.join(url, undefined, { origin })).rejects.toThrow('closed')
    await RawUser.join(url, undefined, { origin: 'http://localhost:5173' })
  })

  it.each([
    [false, { host: 'localhost:8080' }],
    [false, { host: '127.0.0.1:8080', 'sec-fetch-site': 'cross-site' }],
    [false, { host: '0.0.0.0:8080' }],
    [false, { host: '[::ffff:7f00:1]:8080' }],
    [true, { host: 'node.example' }],
    [true, { host: '203.0.113.7:8080' }],
    [true, { host: 'localhost:8080', origin: 'http://localhost:5173' }],
    [true, { host: '0.0.0.0:8080', origin: 'http://0.0.0.0:8080' }],
    [true, { host: '127.0.0.1:8080', 'x-forwarded-for': '203.0.113.7' }],
    [true, { host: '127.0.0.1:8080', 'sec-fetch-site': 'same-origin' }]
  ])('may call a node that listens everywhere: %s for %j', (isAllowed, headers) => {
    const request = { headers: { origin: 'https://app.example', ...headers }, socket: new Socket() }
    for (const proxies of [[], ['10.0.0.1']])
      expect(new Origins({ host: '::', proxies }).findRefusal(request) === null).toBe(isAllowed)
  })

  it.each([{}, { proxies: ['10.0.0.1'] }, { origins: ['https://app.example'] }])(
    'cannot reach a node that listens everywhere by pointing their name at the loopback, with %j',
    async (settings) => {
      const { ask, open, node } = await startHttp({ host: '0.0.0.0', ...settings })
      const headers = { Host: 'foreign.example:8080', 'X-Forwarded-For': '203.0.113.7' }
      for (const reply of [await ask('/v1/info', { headers }), await ask('/v1/request', { ...ADD, headers })])
        expect([faultOf(reply), reply.text]).toEqual([
          '403 foreign_host refused',
          expect.stringContaining('pubproxies')
        ])
      const upgrade =
        'GET / HTTP/1.1\r\nHost: foreign.example\r\nOrigin: http://foreign.example\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n'
      await open(upgrade).hear(/^HTTP\/1.1 403.*DNS rebinding/s)
      expect(node.submitted).toEqual([])
      for (const Host of ['localhost:8080', 'app.localhost', 'laptop:8080', '203.0.113.7:8080', '[2001:db8::1]'])
        expect((await ask('/v1/info', { headers: { Host } })).status).toBe(200)
    }
  )

  it.each([{ proxies: ['127.0.0.1'] }, { origins: ['https://shop.example'] }, { origins: ['*'] }])(
    'reach a node through a proxy on its machine that passes Host on, with %j',
    async (settings) => {
      const { ask } = await startHttp({ host: '0.0.0.0', ...settings })
      const headers = { Host: 'Shop.example:443', Origin: 'https://shop.example', 'X-Forwarded-For': '203.0.113.7' }
      expect((await ask('/v1/request', { ...ADD, headers })).status).toBe(200)
    }
  )

  it.each<readonly [boolean, object, string, string, string]>([
    [false, {}, '192.168.1.5', '/admin', 'foreign.example:8080'],
    [false, {}, '::ffff:10.0.0.5', '/', 'foreign.example'],
    [false, {}, 'fd00::5', '/admin', 'foreign.example'],
    [false, { origins: ['https://app.example'] }, '172.17.0.1', '/v1/read', 'foreign.example'],
    [true, { origins: ['https://app.example'] }, '172.17.0.1', '/v1/read', 'app.example'],
    [true, { origins: ['https://app.example'] }, '203.0.113.7', '/v1/read', 'node.example'],
    [true, { proxies: ['10.0.0.0/8'] }, '10.0.0.5', '/', 'shop.example'],
    [true, {}, '203.0.113.7', '/', 'shop.example'],
    [true, {}, '192.168.1.5', '/v1/read', 'node.example'],
    ...['192.168.1.2:8080', 'laptop', 'laptop.local:8080', 'nas.home.arpa', 'node.shop.svc', 'db.internal.'].map(
      (host) => [true, {}, '192.168.1.5', '/', host] as const
    )
  ])(
    'may name a node of a private network: %s with %j, from %s for %s at %s',
    (isAllowed, settings, from, path, host) => {
      const socket = Object.defineProperty(new Socket(), 'remoteAddress', { value: from })
      const refusal = new Origins({ host: '::', ...settings }).findRefusal({ headers: { host }, socket }, path)
      expect(refusal?.code).toBe(isAllowed ? undefined : 'foreign_host')
    }
  )

  it('may hide their origin only from their own node', async () => {
    const hidden = (site: string, Host: string) => ({
      ...ADD,
      headers: { Origin: 'null', 'Sec-Fetch-Site': site, Host }
    })
    for (const [origins, host] of [
      [[], 'localhost'],
      [['https://app.example'], 'app.example']
    ] as const) {
      const { ask } = await startHttp({ origins })
      expect((await ask('/v1/request', hidden('same-origin', host))).status).toBe(200)
      for (const each of [
        hidden('cross-site', host),
        hidden('same-site', host),
        hidden('same-origin', 'other.example')
      ])
        expect((await ask('/v1/request', each)).status).toBe(403)
    }
  })

  it('need an origin of puborigins, if that is set, for WebSockets too', async () => {
    const { ask, url } = await startHttp({ origins: ['https://app.example'] })
    expect((await ask('/v1/request', from('https://app.example'))).status).toBe(200)
    expect((await ask('/v1/request', from('https://other.example'))).status).toBe(403)
    expect((await ask('/v1/request', ADD)).status).toBe(200)
    await RawUser.join(url, undefined, { origin: 'https://app.example' })
    await expect(RawUser.join(url, undefined, { origin: 'https://other.example' })).rejects.toThrow('closed')
  })
})

it.each(['node', undefined])('the service %s refuses what a proxy has meant for another', async (serviceName) => {
  const { ask, open, node } = await startHttp({ serviceName })
  const meantFor = (name: string) => ask('/v1/request', { ...ADD, headers: { 'HP-Service': name } })
  expect(faultOf(await meantFor('shop'))).toBe('421 misdirected refused')
  const upgrade = head('GET /', 'Connection: Upgrade', 'Upgrade: websocket', 'HP-Service: shop')
  expect(await open(upgrade).hear(/\r\n\r\n.+\n/)).toMatch(/^HTTP\/1.1 421 .*service install/s)
  expect(node.submitted).toEqual([])
  expect((await meantFor('node')).status).toBe(serviceName === 'node' ? 200 : 421)
  expect((await ask('/v1/request', ADD)).status).toBe(200)
})
