import { afterEach, describe, expect, it, vi } from 'vitest'
import { decodeRequestBatch } from '../../../src/codec/request-batch.js'
import { type Attempt, PROMOTION_LIMITS, Promotions } from '../../../src/services/http/promotions.js'
import { createAdapterFallback } from '../../../src/services/http/web-adapter.js'
import { HttpCalls } from '../../../src/users/http/api/calls.js'
import type { HttpFallback } from '../../../src/users/http/types.js'
import type { Outcome } from '../../../src/users/requests/types.js'
import { waitUntil } from '../../helpers/wait.js'
import { NOW_MS, startHttp } from '../users/http/helpers.js'

const WROTE = 'HTTP 200\nhp-adapter: wrote state id\nset-cookie: id=lost\nset-cookie: lang=en\n\nread'
const VOID: Outcome = { status: 'not_executed', code: 'void', reason: 'nodes differ' }
const answered = (text: string, kind: 'text' | 'error' = 'text'): Outcome => ({
  status: 'answered',
  seq: 7,
  answers: [{ kind, payload: Buffer.from(text) }]
})

function create() {
  const world = { tip: 1, program: 'first', nowMs: 0 }
  const warn = vi.fn()
  const parts = { tip: () => world.tip, program: () => world.program, now: () => world.nowMs, log: { warn } }
  return { world, warn, promotions: new Promotions(parts) }
}

async function start(options: Parameters<typeof startHttp>[0] = {}) {
  const fallbacks: HttpFallback[] = []
  const [started, created] = [await startHttp(options, fallbacks), create()]
  const { node } = started
  fallbacks.push(
    createAdapterFallback(
      node,
      new HttpCalls(node),
      async () => true,
      () => [],
      created.promotions
    )
  )
  node.readOutput = async () => [Buffer.from(WROTE)]
  node.decide = async () => answered('HTTP 200\nset-cookie: id=kept\n\nledger')
  return { ...started, ...created }
}

afterEach(() => void vi.useRealTimers())

describe('a read that has written', () => {
  it("runs once through a ledger, expires soon, and has only that ledger's cookies", async () => {
    const { node, ask } = await start()
    const { text, headers } = await ask('/form?a', { headers: { cookie: 'id=old' } })
    expect([text, headers['set-cookie'], headers['idempotency-key']]).toEqual(['ledger', ['id=kept'], undefined])
    const [batch, ...more] = node.submitted.map(({ content }) => decodeRequestBatch(content))
    expect([batch?.expiryMs, more]).toEqual([NOW_MS + PROMOTION_LIMITS.lifeMs, []])
    expect(String(Buffer.concat(batch?.messages ?? []))).toMatch(/^GET \/form\?a HTTP\/1.1\ncookie: id=old\n/)
  })

  it("gets the read's answer, without the cookie that would end the session, whatever befalls the ledger", async () => {
    const { node, ask, warn } = await start()
    const outcomes: Outcome[] = [
      VOID,
      { status: 'refused', code: 'busy', reason: '' },
      { status: 'unknown', code: 'dropped', reason: '' },
      answered('HTTP 504'),
      answered('no response'),
      answered('busy', 'error')
    ]
    for (const [at, outcome] of outcomes.entries()) {
      node.decide = async () => outcome
      const { status, text, headers } = await ask(`/${at}?token=secret`)
      expect([status, text, headers['set-cookie']]).toEqual([200, 'read', ['lang=en']])
      expect([headers['hp-adapter'], node.submitted.length]).toEqual([undefined, at + 1])
    }
    expect(warn.mock.calls.map(([facts]) => facts)).toEqual([{ path: '/0', reason: 'void' }])
    node.changedFacts = { signedOnly: true }
    expect((await ask('/')).text).toBe('read')
  })

  it('stays one if the state right after its ledger shows that only reads write there', async () => {
    const { node, ask, world } = await start()
    node.readOutput = async () => [Buffer.from(`HTTP 200\nhp-adapter: wrote state:${'a'.repeat(32)}\n\nread`)]
    const askAt = async (seq: number) => (await ask(`/${seq}`, { headers: { 'hp-after': seq } })).text
    // The ledger is always the 7th. The 8th may have put the old content back.
    const seen = [await askAt(6), await askAt(6), await askAt(8), await askAt(7), await askAt(8)]
    expect(seen).toEqual(['ledger', 'ledger', 'ledger', 'read', 'read'])
    world.nowMs += PROMOTION_LIMITS.vainMs
    expect(await askAt(7)).toBe('ledger')
  })

  it('stays a read for HEAD', async () => {
    const { node, ask } = await start()
    expect([(await ask('/', { method: 'HEAD' })).status, node.submitted]).toEqual([200, []])
  })

  it("does not use up the rate of the caller's forms", async () => {
    const { ask } = await start({ limits: { messagesPerMinute: 1 } })
    expect([(await ask('/a')).text, (await ask('/b')).text, (await ask('/a', { body: 'x' })).text]).toEqual([
      'ledger',
      'read',
      'ledger'
    ])
  })

  it('waits briefly in a halted network, and the next one not at all until a ledger closes', async () => {
    const { node, ask, world } = await start()
    const { decide } = node
    node.stall()
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldAdvanceTime: true })
    const asking = ask('/a')
    await waitUntil('the request', () => node.submitted.length === 1)
    vi.advanceTimersByTime(PROMOTION_LIMITS.closeMs)
    expect([(await asking).text, (await ask('/b')).text, node.submitted.length]).toEqual(['read', 'read', 1])
    node.decide = decide
    world.tip++
    expect((await ask('/b')).text).toBe('ledger')
  })

  it('is remembered, forgotten once it writes no more, and never submitted twice', async () => {
    const { node, ask } = await start()
    const { streak, skips } = PROMOTION_LIMITS
    for (let count = 0; count <= streak; count++) await ask('/')
    expect([node.readers.length, node.submitted.length]).toEqual([streak, streak + 1])
    const { decide } = node
    node.decide = async () => VOID
    expect([(await ask('/')).text, node.submitted.length]).toEqual(['read', streak + 2])
    node.decide = decide
    node.readOutput = async () => [Buffer.from('HTTP 200\n\nread')]
    for (let count = 0; count < skips + 2; count++) await ask('/')
    expect(node.submitted.length).toBe(streak + 2 + skips)
  })
})

describe('the promotions of a node', () => {
  const served: Attempt<string> = { answer: 'ledger' }
  const failed: Attempt<string> = { trouble: 'failed', reason: 'void' }
  /** Returns how many of these requests are submitted. */
  async function count(promotions: Promotions, times: number, of: (at: number) => object, result = served) {
    const submit = vi.fn(async () => result)
    for (let at = 0; at < times; at++)
      await promotions.attempt({ address: 'a', method: 'GET', target: '/', hasCookies: false, ...of(at) }, 0, submit)
    return submit.mock.calls.length
  }

  it('are bounded for an address and for all, and each form earns one back', async () => {
    const { promotions, world } = create()
    const { address, node } = PROMOTION_LIMITS
    expect(await count(promotions, 1000, (at) => ({ target: `/${at}` }))).toBe(address.burst)
    promotions.noteWrite('a')
    expect(await count(promotions, 9, () => ({}))).toBe(1)
    expect(await count(promotions, 1000, (at) => ({ address: `${at}` }))).toBe(node.burst - address.burst)
    world.nowMs += 60_000
    expect(await count(promotions, 1000, () => ({}))).toBe(address.perMinute)
  })

  it('spare the network a page that fails in ledgers, until a deploy, and keep those that work', async () => {
    const { promotions, world } = create()
    expect(await count(promotions, 1, () => ({ target: '/form' }))).toBe(1)
    expect(await count(promotions, 9, () => ({}), failed)).toBe(2)
    world.nowMs += PROMOTION_LIMITS.restMs
    expect(await count(promotions, 9, () => ({}), failed)).toBe(1)
    expect(await count(promotions, 99, (at) => ({ target: `/${at}` }), failed)).toBe(
      PROMOTION_LIMITS.failures.burst - 3
    )
    expect(await count(promotions, 1, () => ({ target: '/form' }))).toBe(1)
    world.program = 'second'
    expect(await count(promotions, 1, () => ({}))).toBe(1)
  })
})
