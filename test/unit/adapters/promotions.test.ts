import { afterEach, describe, expect, it, vi } from 'vitest'
import { decodeRequestBatch } from '../../../src/codec/request-batch.js'
import { FAILURE_LIMITS } from '../../../src/services/http/promotion-failures.js'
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
    node.decide = () => new Promise(() => {})
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldAdvanceTime: true })
    const asking = ask('/a')
    await waitUntil('the request', () => node.submitted.length === 1)
    vi.advanceTimersByTime(PROMOTION_LIMITS.closeMs)
    expect([(await asking).text, (await ask('/b')).text, node.submitted.length]).toEqual(['read', 'read', 1])
    node.decide = decide
    world.tip++
    expect((await ask('/b')).text).toBe('ledger')
  })

  it.each<[string, Outcome]>([
    ['is void', VOID],
    ['is still being retried', { status: 'unknown', code: 'cancelled', reason: '' }],
    ['is undone for lack of room', answered('HTTP 503')]
  ])('rests if it %s, even after its caller has left', async (_, outcome) => {
    const { node, ask, world } = await start()
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldAdvanceTime: true })
    for (const count of [1, 2]) {
      let end = (): void => {}
      node.decide = () =>
        new Promise((resolve) => {
          end = () => resolve(outcome)
        })
      const asking = ask('/slow')
      await waitUntil('the request', () => node.submitted.length === count)
      vi.advanceTimersByTime(PROMOTION_LIMITS.closeMs)
      await vi.waitFor(() => asking)
      world.tip++
      end()
    }
    node.decide = async () => outcome
    expect([(await ask('/slow')).text, node.submitted.length]).toEqual(['read', 2])
  })

  it("does not send another caller's cookies and page to a ledger", async () => {
    const { node, ask } = await start()
    for (let count = 0; count < PROMOTION_LIMITS.streak; count++) await ask('/me', { headers: { cookie: 'id=stale' } })
    node.readOutput = async () => [Buffer.from('HTTP 200\n\nprivate')]
    expect((await ask('/me', { headers: { cookie: 'id=valid' } })).text).toBe('private')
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
  type Asked = { address?: string; target?: string }
  const candidateOf = ({ address = 'a', target = '/' }: Asked) => ({
    address,
    request: { method: 'GET', target, headers: [], body: Buffer.of() }
  })
  /** Returns how many of these requests are submitted. */
  async function count(promotions: Promotions, times: number, of: (at: number) => Asked, result = served) {
    const submit = vi.fn(async () => result)
    for (let at = 0; at < times; at++) await promotions.attempt(candidateOf(of(at)), 0, submit)
    return submit.mock.calls.length
  }

  it('are bounded for an address and for all, and each form earns one back', async () => {
    const { promotions, world } = create()
    const { address, node } = PROMOTION_LIMITS
    expect(await count(promotions, 1000, (at) => ({ target: `/${at}` }))).toBe(address.burst)
    promotions.noteWrite('a')
    expect(await count(promotions, 9, () => ({}))).toBe(1)
    expect(await count(promotions, 1000, (at) => ({ address: `${at}` }))).toBe(node.burst - address.burst)
    world.nowMs += 120_000
    expect(await count(promotions, 1000, () => ({}))).toBe(2 * address.perMinute)
  })

  it('are left for a visitor while many crawlers take all that they get', async () => {
    const { promotions, world } = create()
    for (let minute = 0; minute < 8; minute++) {
      world.nowMs += 60_000
      await count(promotions, 1600, (at) => ({ address: `${at % 40}` }))
    }
    expect(await count(promotions, 5, () => ({ address: 'visitor' }))).toBe(5)
  })

  it('are left for new forms while a page with endless URLs fails', async () => {
    const { promotions, world } = create()
    for (let minute = 0; minute < 120; minute++, world.nowMs += 60_000) {
      await count(promotions, 9, (at) => ({ target: `/posts/${minute}?${at}` }), failed)
      expect(await count(promotions, 1, () => ({ target: `/reply?to=${minute}` }))).toBe(1)
    }
  })

  it('spare the network a page that fails at random', async () => {
    const { promotions } = create()
    await count(promotions, 20, (at) => ({ target: `/posts/${at}` }))
    let failures = 0
    for (let at = 0; at < 20; at++) {
      failures += await count(promotions, 1, () => ({ target: `/posts/${at}` }), failed)
      await count(promotions, 1, () => ({ target: `/posts/${at}` }))
    }
    expect(failures).toBe(2)
  })

  it('try only two new URLs at once, and no more once they fail', async () => {
    for (const result of [failed, served]) {
      const { promotions } = create()
      const seen = { submitted: 0, running: 0, most: 0 }
      const submit = async () => {
        seen.submitted++
        seen.most = Math.max(seen.most, ++seen.running)
        await new Promise(setImmediate)
        seen.running--
        return result
      }
      const candidates = Array.from({ length: 12 }, (_, at) => candidateOf({ target: `/posts/${at}` }))
      await Promise.all(candidates.map((each) => promotions.attempt(each, 0, submit)))
      expect([seen.most, seen.submitted === 12]).toEqual([FAILURE_LIMITS.trials, result === served])
    }
  })

  it('spare the network a page that fails in ledgers, until a deploy, and keep those that work', async () => {
    const { promotions, world } = create()
    expect(await count(promotions, 1, () => ({ target: '/form' }))).toBe(1)
    expect(await count(promotions, 9, () => ({}), failed)).toBe(2)
    world.nowMs += FAILURE_LIMITS.restMs
    expect(await count(promotions, 9, () => ({}), failed)).toBe(1)
    expect(await count(promotions, 99, (at) => ({ target: `/${at}` }), failed)).toBe(FAILURE_LIMITS.node.burst - 3)
    expect(await count(promotions, 1, () => ({ target: '/form' }))).toBe(1)
    world.program = 'second'
    expect(await count(promotions, 1, () => ({}))).toBe(1)
  })
})
