import { describe, expect, it, vi } from 'vitest'
import { createKeyPair, Signer, toHex } from '../../../src/base/crypto/index.ts'
import { HttpCalls } from '../../../src/users/http/api/calls.ts'
import { encodeSignedRead } from '../../../src/users/http/api/credentials.ts'
import { createAdapterFallback } from '../../../src/users/http/service/adapters/web-adapter.ts'
import { BUDGET, WritingReads } from '../../../src/users/http/service/adapters/writing-reads.ts'
import type { HttpFallback } from '../../../src/users/http/types.ts'
import type { Outcome } from '../../../src/users/requests/types.ts'
import { adapterParts } from '../../helpers/adapter-parts.ts'
import { startHttp } from '../users/http/helpers.ts'

const WROTE = 'HTTP 405\nhp-adapter: writes\nhp-wrote: n=state/seats\n\nread'
const ANSWERED = `HTTP 200\nhp-adapter: wrote state:${'a'.repeat(32)} id\n\nread`
const COOKIE = 'HTTP 200\nhp-adapter: wrote cookie\nset-cookie: id=12345678\n\n'
const VOID: Outcome = { status: 'not_executed', code: 'void', reason: 'nodes differ' }
const answered = (text: string): Outcome => ({
  status: 'answered',
  seq: 7,
  answers: [{ kind: 'text', payload: Buffer.from(text) }]
})

async function start(read: string, page = 'ledger', options: Parameters<typeof startHttp>[0] = {}) {
  const fallbacks: HttpFallback[] = []
  const { node, ask } = await startHttp(options, fallbacks)
  const [log, clock] = [{ warn: vi.fn(), info: vi.fn() }, { nowMs: 0 }]
  const writing = new WritingReads(log, () => clock.nowMs)
  fallbacks.push(createAdapterFallback({ ...adapterParts(), node, calls: new HttpCalls(node), writing }))
  node.readOutput = async () => [Buffer.from(read)]
  node.decide = async () => answered(`HTTP 200\n\n${page}`)
  return { node, ask, log, clock, budget: writing.budgetOf('127.0.0.1') }
}

it.each([
  ['a page', 'HTTP 200\n\nhello', 200],
  ['a failed health check', 'HTTP 503\n\ndown', 503],
  ['a page that sets a cookie', COOKIE, 200],
  ['a write', WROTE, 404],
  ['not allowed', 'HTTP 405\n\n', 404]
])('answers HEAD without a ledger if the server says 404, and its GET is %s', async (_, page, status) => {
  const { node, ask } = await start('')
  const answers = ['HTTP 404\n\n', page]
  node.readOutput = async () => [Buffer.from(answers.shift() ?? '')]
  expect(await ask('/health', { method: 'HEAD' })).toMatchObject({ status, text: '' })
  expect([answers, node.submitted]).toEqual([[], []])
})

describe('a read that has changed the state', () => {
  it.each([WROTE, ANSWERED])('gets what a POST would get, however often that fails (%#)', async (read) => {
    const { node, ask } = await start(read)
    const outcomes: [Outcome, number, string][] = [
      [answered('HTTP 500\n\ntaken'), 500, 'taken'],
      [VOID, 409, 'It had no effect'],
      [{ status: 'refused', code: 'busy', reason: 'full' }, 503, 'refused'],
      [{ status: 'unknown', code: 'dropped', reason: '' }, 504, 'It may have run'],
      [answered('HTTP 200\n\nbooked'), 200, 'booked']
    ]
    for (const [outcome, status, text] of [...outcomes, ...outcomes]) {
      node.decide = async () => outcome
      expect(await ask('/book')).toMatchObject({ status, text: expect.stringContaining(text) })
    }
    expect(node.submitted).toHaveLength(12)
  })

  it.each([
    [WROTE, 1, 405],
    [ANSWERED, 0, 200]
  ])(
    'keeps its answer as a HEAD or a signed read only if the adapter has sent that along (%#)',
    async (read, sent, status) => {
      const { node, ask } = await start(read)
      await ask('/book', { method: 'HEAD' })
      const [user, expiry] = [new Signer(createKeyPair()), node.now() + 10_000]
      const signature = user.sign(encodeSignedRead(node.networkId, expiry, Buffer.from('GET /book')))
      const headers = { 'hp-user': user.publicKey, 'hp-signature': toHex(signature), 'hp-expiry': `${expiry}` }
      expect([(await ask('/book', { headers })).status, node.submitted.length]).toEqual([status, sent])
    }
  )

  it.each([
    [WROTE, 403],
    [ANSWERED, 200]
  ])('does the same in a network that takes no unsigned requests (%#)', async (read, status) => {
    const { node, ask } = await start(read)
    node.changedFacts = { signedOnly: true }
    const refused = await ask('/book')
    expect([refused.status, node.submitted.length]).toEqual([status, 0])
    if (status === 403) expect(refused.text).toMatch(/state\/seats.*disposable/)
    node.invitesOneTimeUsers = () => true
    expect((await ask('/book')).text).toBe('ledger')
  })

  it('keeps an answer that came along if its line ends make that too large for a ledger', async () => {
    const { node, ask } = await start(ANSWERED + '12,34\n'.repeat(950_000))
    const { status, text } = await ask('/table.csv')
    expect([status, text.length, node.submitted.length]).toEqual([200, 5_700_004, 0])
  })

  it('is sent once more if it is void, as after the restart of one server, unless its caller has named it', async () => {
    const { node, ask, log } = await start(WROTE)
    node.decide = async () => (node.submitted.length % 2 === 1 ? VOID : answered('HTTP 200\n\nbooked'))
    const { text, headers } = await ask('/book')
    expect([text, log.warn.mock.calls]).toEqual(['booked', []])
    expect((await ask('/book', { headers: { 'idempotency-key': headers['idempotency-key'] } })).status).toBe(409)
    const [first, second, ...repeated] = node.submitted.map(({ user }) => user)
    expect([first === second, repeated]).toEqual([false, [second]])
  })

  it("is the same request when repeated with its error's key, although a read would now write nothing", async () => {
    const { node, ask } = await start(WROTE)
    const { decide } = node
    node.decide = async () => ({ status: 'unknown', code: 'dropped', reason: '' })
    const key = (await ask('/book')).headers['idempotency-key']
    node.decide = decide
    node.readOutput = async () => [Buffer.from('HTTP 500\n\ntaken')]
    expect((await ask('/book', { headers: { 'idempotency-key': key } })).text).toBe('ledger')
    expect(node.submitted[1]?.content).toEqual(node.submitted[0]?.content)
  })

  it('is logged with its file and the remedy if the nodes differ', async () => {
    const { node, ask, log } = await start(WROTE)
    node.decide = async () => VOID
    await ask('/book?token=secret')
    const facts = { path: '/book', written: ['state/seats'] }
    expect(log.warn.mock.calls).toEqual([[facts, expect.stringContaining('"disposable"')]])
  })

  it('gets 429 beyond the budget, until Retry-After has passed, while forms go on', async () => {
    const { node, ask, clock, budget } = await start(WROTE, 'x'.repeat(200_000))
    budget.borrow(BUDGET.burst - 100_000)
    expect((await ask('/')).status).toBe(200)
    const { status, headers } = await ask('/')
    expect([status, node.submitted.length, (await ask('/', { body: 'x' })).status]).toEqual([429, 1, 200])
    clock.nowMs += 1000 * Number(headers['retry-after'])
    expect((await ask('/')).status).toBe(200)
  })

  it('needs no budget if the option writes names its path', async () => {
    const { node, ask, budget } = await start('HTTP 405\nhp-adapter: writes\n\n', 'x'.repeat(200_000))
    expect([(await ask('/')).status, budget.left]).toEqual([200, BUDGET.burst])
    budget.borrow(2 * BUDGET.burst)
    const { status, headers } = await ask('/')
    expect(status).toBe(200)
    // A caller can make up such a key for any path.
    expect((await ask('/', { headers: { 'idempotency-key': headers['idempotency-key'] } })).status).toBe(429)
    node.readOutput = async () => [Buffer.from('HTTP 405\nhp-adapter: writes\nhp-wrote: \n\n')]
    expect((await ask('/')).status).toBe(429)
  })

  it('leaves the budget full for an office that opens two pages of 60 KB a second', async () => {
    const { ask, clock, budget } = await start(WROTE, 'x'.repeat(60_000))
    for (; clock.nowMs < 5000; clock.nowMs += 500) await ask('/', { headers: { cookie: 'id=1' } })
    expect(budget.left).toBe(BUDGET.burst)
  })

  it("does not use up the rate of the caller's forms", async () => {
    const { ask } = await start(WROTE, '', { limits: { messagesPerMinute: 1 } })
    const answers = [await ask('/a'), await ask('/b'), await ask('/a', { body: 'x' })]
    expect(answers.map(({ status }) => status)).toEqual([200, 429, 200])
  })
})

describe('a read that has only set a cookie', () => {
  it('gives a crawler all its pages, and the ledgers about a megabyte', async () => {
    const page = 'x'.repeat(200_000)
    const { node, ask, budget } = await start(COOKIE + page, page)
    for (let count = 0; count < 30; count++) expect((await ask(`/${count}`)).status).toBe(200)
    expect(node.submitted).toHaveLength(6)
    expect(budget.left).toBeGreaterThanOrEqual(BUDGET.reserved)
  })

  it('keeps its answer if its ledger fails, unless that would end a session', async () => {
    const { node, ask } = await start(`${COOKIE}read`)
    expect((await ask('/')).text).toBe('ledger')
    node.decide = async () => VOID
    expect((await ask('/')).text).toBe('read')
    node.readOutput = async () => [Buffer.from(COOKIE.replace('wrote cookie', 'wrote cookie id'))]
    expect((await ask('/')).status).toBe(409)
    expect((await ask('/', { method: 'HEAD' })).headers).not.toHaveProperty('set-cookie')
  })
})

it('logs once for each entry that a write was thrown away', async () => {
  const { ask, log } = await start('HTTP 200\nhp-dropped: n=cache/&n=*.log\n\nread')
  expect([(await ask('/')).text, (await ask('/')).text]).toEqual(['read', 'read'])
  expect(log.info.mock.calls.map(([facts]) => facts)).toEqual([{ entry: 'cache/' }, { entry: '*.log' }])
})
