import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ConfirmQuery } from '../../../../src/base/codec/pb/confirm.ts'
import { createKeyPair, taggedHash } from '../../../../src/base/crypto/index.ts'
import { ANSWER_DOMAIN, statementBytes } from '../../../../src/base/model/confirmation.ts'
import { LightSignal } from '../../../../src/base/util/light-signal.ts'
import type { ClientOptions } from '../../../../src/client/node.ts'
import { CONFIRM_LIMITS } from '../../../../src/users/confirm/limits.ts'
import { AnswerSigner, refusalOf } from '../../../../src/users/confirm/service/answer-signer.ts'
import { Gathering } from '../../../../src/users/confirm/service/gathering.ts'
import { Shares } from '../../../../src/users/confirm/shares.ts'
import { ReadError } from '../../../../src/users/index.ts'
import { connect, silence } from '../../client/paper-nodes.ts'
import { SIGNERS } from '../../storage/ledger/chain.ts'
import { configOf } from '../requests/rig.ts'
import { type Cheat, Site, type Validator } from './rig.ts'

const USER = createKeyPair()
const QUERY = ConfirmQuery.decode(new Uint8Array())

const visit = async (site: Site, options: ClientOptions = {}) =>
  connect([await site.open()], { network: site.network.firstId, trust: [], ...options })

/** Returns the gaps and the values from the genesis up to the value `end`. */
async function replay(site: Site, options?: ClientOptions, cursor = '0'): Promise<unknown[]> {
  const story: unknown[] = []
  const events = await (await visit(site, options)).subscribe('news', { cursor, onGap: ({ code }) => story.push(code) })
  for await (const { value } of events) {
    if (value === 'end') break
    story.push(value)
  }
  return story
}

function askPeer(site: Site, head: object, hints: Partial<ConfirmQuery> = {}) {
  const question = Buffer.from(`${JSON.stringify({ user: USER.publicKey, after: 0, ...head })}\n`)
  return site.at(0).calls.channels.ask(site.keys[1]!, { ...QUERY, question, ...hints })
}

describe('a gateway', () => {
  it.for<[string, Partial<Validator>]>([
    ['lies', { contract: () => 'false' }],
    ['hangs', { contract: silence }],
    ['is of an older release', { handler: undefined }],
    ['is cut off', { isBehind: true }],
    ['says that the contract fails', { contract: () => Promise.reject(new ReadError('failed', '')) }]
  ])('gets a proof although the nearest validator %s', async ([, fault]) => {
    const site = new Site()
    Object.assign(site.at(1), fault)
    const onCutOff = () => expect.fail('the answer is marked')
    expect(await (await visit(site)).read('price', { onCutOff })).toBe('price at 1')
  })

  it('fetches a large answer that it cannot compute itself', async () => {
    const site = new Site()
    for (const validator of site.validators) validator.contract = () => 'x'.repeat(100_000)
    site.at(0).contract = () => Promise.reject(new ReadError('off', ''))
    expect(await (await visit(site)).read('all')).toHaveLength(100_000)
  })

  it.for([
    ['is slow', 0, CONFIRM_LIMITS.bytesMs / 2],
    ['hangs', 3, 3 * CONFIRM_LIMITS.totalMs]
  ] as const)('whose own large answer %s has %i peers send theirs', async ([, senders, delayMs]) => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    const subject = { network: '', config: configOf(SIGNERS), question: '' }
    const validators = SIGNERS.slice(0, 4).map(({ publicKey }) => publicKey)
    const answer = Buffer.alloc(100_000)
    const signed = { cursor: '1', staleMs: 0, answer: taggedHash(ANSWER_DOMAIN, answer) }
    let sent = 0
    const ask = async (key: string, { hashOnly }: ConfirmQuery) => {
      const index = validators.indexOf(key)
      if (index === 0) await new Promise((resolve) => setTimeout(resolve, delayMs))
      else if (!hashOnly) sent++
      const signature = SIGNERS[index]!.sign(statementBytes({ ...subject, ...signed }))
      const reply = { ...refusalOf(0, ''), cursor: '1', answerHash: Buffer.from(signed.answer, 'hex'), signature }
      return index === 0 || !hashOnly ? { ...reply, answer } : reply
    }
    const always = () => true
    const parts = { ask, headSeq: () => 1, reserve: always, charge: always, isWanted: always }
    const result = new Gathering({
      subject,
      query: { ...QUERY, hashOnly: true },
      validators,
      needed: 2,
      ...parts
    }).run()
    await vi.advanceTimersByTimeAsync(2 * CONFIRM_LIMITS.bytesMs)
    expect([await Promise.race([result, 'late']), sent]).toEqual([expect.objectContaining({ cursor: '1' }), senders])
  })

  it('goes on computing ranges itself after a read that was proven without it', async () => {
    const site = new Site()
    site.at(0).contract = () => 'of another ledger'
    const client = await visit(site)
    await client.read('price')
    const ask = vi.spyOn(site.at(0).calls.channels, 'ask')
    await client.subscribe('news')
    expect(ask.mock.calls[0]?.[1].hashOnly).toBe(true)
  })

  it('gives up on answers that differ, and on too few signers', async () => {
    const site = new Site()
    for (const validator of site.validators) validator.contract = () => validator.signer.publicKey
    await expect((await visit(site)).read('who')).rejects.toMatchObject({ code: 'no_agreement' })
    expect(site.at(0).readCount).toBeLessThanOrEqual(CONFIRM_LIMITS.rounds)
    const old = new Site()
    for (const validator of old.validators.slice(1)) validator.handler = undefined
    await expect((await visit(old)).read('who')).rejects.toThrow('too few validators have signed')
  })

  it('gives private events only to their reader', async () => {
    const site = new Site(undefined, ['', `~${USER.publicKey} news "secret"\nnews "end"\n`])
    expect([await replay(site, { keyPair: USER }), await replay(site)]).toEqual([['secret'], []])
    const question = JSON.stringify({ user: USER.publicKey, after: 0, topics: ['news'], cursor: '0' })
    const confirm: Cheat = async (call, _, ask) =>
      call.answer(await ask(Buffer.from(`${'\0'.repeat(65)}${question}\n`)))
    const stranger = await connect([await site.open(0, { confirm })], { network: site.network.firstId, trust: [] })
    await expect(stranger.read('')).rejects.toThrow('the question is malformed')
  })

  it.for([
    [0, 25, 75],
    [0, 120],
    [150, 180, 290]
  ])('gets agreement at 30 ledgers a second, from signers at %j ms and beyond', async (delays) => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
    const headSeq = () => Math.floor(performance.now() / 33)
    const subject = { network: '', config: configOf(SIGNERS), question: '' }
    const validators = delays.map((_, index) => SIGNERS[index]!.publicKey)
    const ask = async (key: string, { target, holdMs }: ConfirmQuery) => {
      const index = validators.indexOf(key)
      await sleep(delays[index]!)
      await sleep(Math.max(0, Math.min(holdMs, 33 * target - performance.now())))
      const cursor = String(headSeq())
      const answer = Buffer.from(cursor)
      const signature = SIGNERS[index]!.sign(
        statementBytes({ ...subject, cursor, staleMs: 0, answer: taggedHash(ANSWER_DOMAIN, answer) })
      )
      await sleep(delays[index]!)
      return { ...refusalOf(0, ''), cursor, answer, signature }
    }
    for (let trial = 0; trial < 33; trial++) {
      const always = () => true
      const result = new Gathering({
        subject,
        query: QUERY,
        validators,
        needed: 2,
        ask,
        headSeq,
        reserve: always,
        charge: always,
        isWanted: always
      }).run()
      await vi.advanceTimersByTimeAsync(2000)
      expect(await Promise.race([result, 'late'])).toHaveProperty('cursor')
    }
  })
})

describe('a gateway that strangers at four addresses flood', () => {
  /** Asks for events after a ledger, and resolves with the refusal, or with '' for an answer. */
  function askFrom(site: Site, address: string, after: number, padding = 0): Promise<string> {
    const head = JSON.stringify({ user: USER.publicKey, after, topics: ['news'] })
    return new Promise((resolve) => {
      const link = { address, count: () => {} }
      const call = { link, user: USER.publicKey, signal: new LightSignal(), answer: () => resolve(''), refuse: resolve }
      site.at(0).calls.serve(call as never, Buffer.from(`${'\0'.repeat(65)}${head}\n${' '.repeat(padding)}`))
    })
  }
  const ADDRESSES = [1, 2, 3, 4].map((last) => `192.0.2.${last}`)

  /** The other validators answer no question about ledger 1 until `resume` is called. */
  function stall(site: Site) {
    const { channels } = site.at(0).calls
    const ask = channels.ask.bind(channels)
    const origins = { slow: new Set<number>(), quick: new Set<number>() }
    let resume = (): void => {}
    const resumed = new Promise<void>((resolve) => (resume = resolve))
    channels.ask = async (key, query) => {
      const isSlow = Buffer.from(query.question).includes('"after":1')
      origins[isSlow ? 'slow' : 'quick'].add(query.origin)
      if (isSlow) await resumed
      return ask(key, query)
    }
    return { origins, resume }
  }

  /** Lets only the test move the gateway's clock. */
  function stopTime(): void {
    vi.useFakeTimers({ toFake: ['performance'] })
    onTestFinished(() => void vi.useRealTimers())
  }

  it('serves other addresses meanwhile, under other origins, and the strangers in the end', {
    timeout: 120_000
  }, async () => {
    stopTime()
    const site = new Site()
    const { origins, resume } = stall(site)
    const flood = ADDRESSES.flatMap((address) =>
      Array.from({ length: CONFIRM_LIMITS.openOfAddress }, () => askFrom(site, address, 1))
    )
    const honest = Array.from({ length: 2 * CONFIRM_LIMITS.origins }, (_, last) =>
      askFrom(site, `198.51.100.${last}`, 0)
    )
    expect(new Set(await Promise.all(honest))).toEqual(new Set(['']))
    expect([origins.slow.size, [...origins.quick].filter((origin) => origins.slow.has(origin))]).toEqual([4, []])
    resume()
    expect(new Set(await Promise.all(flood))).toEqual(new Set(['']))
  })

  it('lets an address rest whose questions have kept the validators busy', { timeout: 120_000 }, async () => {
    stopTime()
    const site = new Site()
    const { origins, resume } = stall(site)
    const flood = Array.from({ length: CONFIRM_LIMITS.gathering / 4 }, () => askFrom(site, '192.0.2.1', 1))
    await askFrom(site, '198.51.100.1', 0)
    vi.advanceTimersByTime(CONFIRM_LIMITS.totalMs / 2)
    resume()
    await Promise.all(flood)
    origins.quick.clear()
    const next = askFrom(site, '192.0.2.1', 0)
    await new Promise(setImmediate)
    expect([origins.quick.size, await next]).toEqual([0, ''])
  })

  it("sends no origin's queries behind another's large ones", async () => {
    const site = new Site()
    const { channels } = site.at(0).calls
    const ask = (origin: number) => channels.ask(site.keys[1]!, { ...QUERY, question: Buffer.alloc(100_000), origin })
    const arrivals = vi.spyOn(AnswerSigner.prototype, 'answer')
    onTestFinished(() => arrivals.mockRestore())
    await Promise.all([0, 0, 0, 1].map(ask))
    expect(arrivals.mock.calls.map(([{ origin }]) => origin)).toEqual([0, 1, 0, 0])
  })

  it('keeps memory for other addresses', async () => {
    const site = new Site()
    const { heldBytes, questionBytes } = CONFIRM_LIMITS
    // Each of these holds exactly half of the largest question, while it waits for a ledger.
    const padding = questionBytes / 2 - 66 - JSON.stringify({ user: USER.publicKey, after: 2, topics: ['news'] }).length
    const count = heldBytes.all / ADDRESSES.length / (questionBytes / 2)
    const flood = ADDRESSES.flatMap((address) =>
      Array.from({ length: count }, () => askFrom(site, address, 2, padding))
    )
    expect(await askFrom(site, '198.51.100.1', 0)).toBe('')
    expect(await flood.at(-1)).toBe('busy')
    // A call that still waited would wake up in a later file, under that file's fake timers.
    site.close()
    await Promise.all(flood)
  })
})

describe('shares', () => {
  it('pass what is freed to an address that holds little, and forget a waiter who has left', async () => {
    const shares = new Shares(8)
    const { signal } = new AbortController()
    const leaving = new AbortController()
    const [first] = [shares.tryTake('a', 1), shares.tryTake('a', 1), shares.tryTake('b', 1), shares.tryTake('c', 1)]
    shares.tryTake('d', 1)
    void shares.take('a', signal)
    const left = shares.take('e', leaving.signal)
    const stayed = shares.take('f', signal)
    leaving.abort()
    await expect(left).rejects.toThrow('aborted')
    first?.()
    await stayed
    expect(Object.fromEntries(shares.held)).toEqual({ a: 1, b: 1, c: 1, d: 1, f: 1 })
  })
})

describe('ranges of events', () => {
  const numbered = (count: number) => [
    '',
    ...Array.from({ length: count }, (_, index) => `news ${index + 1}\n`),
    'news "end"\n'
  ]

  it('join across both limits, and from within a ledger', async () => {
    const values = Array.from({ length: 9000 }, (_, index) => index)
    const full = [0, 3000, 6000].map((from) =>
      values
        .slice(from, from + 3000)
        .map((value) => `news ${value}\n`)
        .join('')
    )
    const site = new Site(undefined, ['', ...full, ...Array<string>(5000).fill(''), 'news "end"\n'])
    site.at(0).events.archive.isIndexed = true
    expect(await replay(site, {}, '1-1000-7')).toEqual(values.slice(7))
  })

  it.for([
    { firsts: [5, 5, 1, 1], story: [1, 2, 3, 4, 5, 6] },
    { firsts: [2, 4, 5, 6], story: ['pruned', 4, 5, 6] },
    { firsts: [6, 6, 4, 2], story: ['pruned', 4, 5, 6] },
    { firsts: [6, 5, 4, 2], story: ['pruned', 4, 5, 6] }
  ])('lose only what no two validators keep, from $firsts', async ({ firsts, story }) => {
    const site = new Site(undefined, numbered(6))
    for (const [index, first] of firsts.entries()) site.at(index).events.archive.firstSeq = first
    expect(await replay(site)).toEqual(story)
  })

  it('have no gap over ledgers that are still being fetched', async () => {
    const site = new Site(undefined, numbered(6))
    Object.assign(site.at(1).events.archive, { firstSeq: 4, awaitsOlder: () => true })
    const endFrom = async (cursor: string) => (await askPeer(site, { topics: ['news'], cursor }, { target: 7 })).cursor
    expect([await endFrom('0'), await endFrom('3')]).toEqual(['', '7-7000'])
  })

  it('have no gap over outputs that are still expected', async () => {
    const site = new Site(undefined, numbered(6))
    Object.assign(site.at(1).events.archive, { awaitsOutputs: () => true }).lacking.add(3)
    expect((await askPeer(site, { topics: ['news'], cursor: '2' }, { target: 7 })).cursor).toBe('')
  })

  it('have no gap over events that their signer keeps', async () => {
    const site = new Site(undefined, numbered(6))
    site.at(1).events.archive.firstSeq = 4
    const endFor = async (gapEnd: number) =>
      (await askPeer(site, { topics: ['news'], cursor: '0' }, { target: 7, gapEnd })).cursor
    expect(await Promise.all([0, 2, 7].map(endFor))).toEqual(['3', '2', '3'])
  })

  it('keep their bytes, on which releases must agree', async () => {
    const { answer } = await askPeer(
      new Site(undefined, numbered(1)),
      { topics: ['news'], cursor: '0' },
      { target: 1, gapEnd: 2 }
    )
    expect(Buffer.from(answer!).toString()).toBe(
      '{"type":"event","topic":"news","value":1,"seq":1,"index":0,"timeMs":1000,"cursor":"1-1000"}\n{"type":"progress","isLive":true,"cursor":"1-1000"}\n'
    )
  })

  it('end where the gateway says only if that is recent', async () => {
    const site = new Site(undefined, numbered(19))
    const endFor = async (target: number) => (await askPeer(site, { topics: ['news'], cursor: '0' }, { target })).cursor
    expect(await Promise.all([13, 14, 99].map(endFor))).toEqual(['20-20000', '14-14000', '20-20000'])
  })
})

describe('a validator', () => {
  it.for([{}, { user: 7 }, { after: -1 }, { topics: 'news' }, { topics: ['news'], cursor: 'x' }])(
    'refuses an unsigned or malformed question: %j',
    async (head) => {
      const site = new Site()
      expect([(await askPeer(site, head)).refusal, site.at(1).readCount]).toEqual(['bad_request', 0])
    }
  )

  it("serves a gateway's origins in turn", async () => {
    const site = new Site()
    const order: number[] = []
    const ask = (origin: number) => askPeer(site, { topics: ['news'] }, { origin }).then(() => order.push(origin))
    await Promise.all([...Array<number>(200).fill(0), 1].map(ask))
    expect(order.indexOf(1)).toBeLessThan(3)
  })

  it("bounds one gateway's queries", async () => {
    const site = new Site()
    const ask = () => askPeer(site, { topics: ['news'] }, { target: 2, holdMs: 1e9 })
    const held = Array.from({ length: CONFIRM_LIMITS.signing.queries }, ask)
    expect((await ask()).refusal).toBe('busy')
    site.close()
    await Promise.all(held)
    expect((await ask()).refusal).toBe('')
  })
})
