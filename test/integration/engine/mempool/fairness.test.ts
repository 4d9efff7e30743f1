import type { Socket } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createKeyPair } from '../../../../src/base/crypto/index.ts'
import { FAIR_SHARE } from '../../../../src/engine/mempool/fair-share.ts'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import type { ClosedInput, InputSource, Selection } from '../../../../src/engine/mempool/types.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { RawUser, startServer } from '../../../unit/users/helpers.ts'

const KEYS = Array.from({ length: 60 }, (_, index) => index.toString(16).padStart(64, '0'))
const ROOM = 64 * 1024 * 1024

function source(user: number, ordinal: number): InputSource {
  const proof = { expiryMs: 1, nonce: Buffer.alloc(16, user), signature: Buffer.alloc(64) }
  return { user: KEYS[user] as string, proof, sessionId: user.toString(16).padStart(64, 'a'), ordinal }
}

function fill(pending: PendingInputs, user: number, count: number, bytes: number): void {
  for (let ordinal = 0; ordinal < count; ordinal++) {
    expect(pending.add(source(user, ordinal), Buffer.alloc(bytes, ordinal))).toMatchObject({ taken: true })
  }
}

/** An input that is not here, in a ledger. */
function closedOf(user: number): ClosedInput {
  return { user: KEYS[user] as string, id: '' }
}

function countOf({ inputs }: Selection, user: number): number {
  return inputs.filter((input) => input.user === KEYS[user]).length
}

function bytesOf({ inputs }: Selection, user: number): number {
  return inputs.reduce((sum, input) => sum + (input.user === KEYS[user] ? input.content.length : 0), 0)
}

describe('a proposal', () => {
  it('takes all of a user who is the only one, and a fair share while others speak', () => {
    const pending = new PendingInputs()
    fill(pending, 1, 1000, 100)
    expect(countOf(pending.select(ROOM, []), 1)).toBe(1000)
    fill(pending, 2, 1, 100)
    const shared = pending.select(ROOM, [])
    expect([countOf(shared, 1), countOf(shared, 2)]).toEqual([FAIR_SHARE.userInputs, 1])
    expect(shared.inputs.filter(({ user }) => user === KEYS[1]).map(({ ordinal }) => ordinal)).toEqual(
      Array.from({ length: FAIR_SHARE.userInputs }, (_, ordinal) => ordinal)
    )
  })

  it('holds eight times as much while nobody waits for answers', () => {
    const pending = new PendingInputs()
    for (const user of [1, 2]) fill(pending, user, 1000, 100)
    const first = pending.select(ROOM, [])
    expect([1, 2].map((user) => countOf(first, user))).toEqual([FAIR_SHARE.userInputs, FAIR_SHARE.userInputs])
    pending.ledgerClosed(first.inputs)
    const next = pending.select(ROOM, [])
    expect([1, 2].map((user) => countOf(next, user))).toEqual([8 * FAIR_SHARE.userInputs, 8 * FAIR_SHARE.userInputs])
    pending.ledgerClosed([closedOf(3)])
    expect(countOf(pending.select(ROOM, []), 1)).toBe(FAIR_SHARE.userInputs)
  })

  it('counts those who speak at other nodes, as long as they do', () => {
    const pending = new PendingInputs()
    fill(pending, 1, 1000, 100)
    pending.ledgerClosed([closedOf(1), closedOf(1)])
    expect(countOf(pending.select(ROOM, []), 1)).toBe(1000)
    pending.ledgerClosed([closedOf(3)])
    expect(countOf(pending.select(ROOM, []), 1)).toBe(FAIR_SHARE.userInputs)
    for (let ledger = 0; ledger < 64; ledger++) pending.ledgerClosed([closedOf(1)])
    expect(countOf(pending.select(ROOM, []), 1)).toBe(1000)
  })

  it('shares by bytes too, and lets nobody wait for ever because of a large input', () => {
    const pending = new PendingInputs()
    fill(pending, 1, 20, 15_000)
    fill(pending, 2, 1, 2 * FAIR_SHARE.userBytes)
    fill(pending, 3, 5, 10)
    const selection = pending.select(ROOM, [])
    expect(bytesOf(selection, 1)).toBe(30_000)
    expect(countOf(selection, 2)).toBe(1)
    expect(countOf(selection, 3)).toBe(5)
  })

  it('has one input of each of many users, and of what they have beyond it no more than its share', () => {
    const pending = new PendingInputs()
    for (let user = 0; user < 60; user++) fill(pending, user, 100, 10)
    const selection = pending.select(ROOM, [])
    expect(selection.inputs).toHaveLength(FAIR_SHARE.inputs)
    for (let user = 0; user < 60; user++) expect(countOf(selection, user)).toBeGreaterThanOrEqual(4)
    const large = new PendingInputs()
    for (let user = 0; user < 60; user++) fill(large, user, 2, 60_000)
    // The first of each goes in whatever the share is: a ledger has room for them.
    expect(large.select(ROOM, []).inputs).toHaveLength(60)
  })
})

describe('a user with much waiting', () => {
  it('is crowded at half of what may wait, and relieved at a quarter', () => {
    const pending = new PendingInputs({ userInputs: 100 })
    const inputs: ClosedInput[] = []
    for (let ordinal = 0; ordinal < 51; ordinal++) {
      expect(pending.isCrowded(KEYS[1] as string)).toBe(false)
      const verdict = pending.add(source(1, ordinal), Buffer.from([ordinal]))
      if (verdict.taken) inputs.push({ user: KEYS[1] as string, id: verdict.id })
    }
    expect(pending.isCrowded(KEYS[1] as string)).toBe(true)
    expect(pending.isCrowded(KEYS[2] as string)).toBe(false)
    pending.ledgerClosed(inputs.slice(0, 25))
    expect(pending.isRelieved(KEYS[1] as string)).toBe(false)
    pending.ledgerClosed(inputs.slice(25, 26))
    expect(pending.isRelieved(KEYS[1] as string)).toBe(true)
  })

  it('is so by bytes, and sooner when the node fills up', () => {
    const pending = new PendingInputs({ userBytes: 1000, inputs: 60 })
    fill(pending, 1, 1, 501)
    expect(pending.isCrowded(KEYS[1] as string)).toBe(true)
    fill(pending, 2, 17, 1)
    expect(pending.isCrowded(KEYS[2] as string)).toBe(false)
    fill(pending, 3, 13, 1)
    expect(pending.isCrowded(KEYS[2] as string)).toBe(true)
    expect(pending.isCrowded(KEYS[3] as string)).toBe(false)
  })
})

describe('the user server', () => {
  it('takes one message of each connection in turn', async () => {
    const { server, url, taken } = await startServer({ limits: { messagesPerMinute: 1_000_000 } })
    onTestFinished(() => server.stop())
    const users = [await RawUser.join(url), await RawUser.join(url)]
    for (const user of users) {
      // All of it in one piece, as the node reads it.
      const { _socket: transport } = user.ws as unknown as { _socket: Socket }
      transport.cork()
      for (let count = 0; count < 2000; count++) user.send(`${count}`)
      transport.uncork()
    }
    await waitUntil('all', () => taken.length === 4000)
    for (const { keyPair } of users) {
      const own = taken.filter(({ user }) => user === keyPair.publicKey)
      expect(own.map(({ content }) => Number(content.toString()))).toEqual(Array.from({ length: 2000 }, (_, n) => n))
    }
    // As long as both have something to say.
    let [run, longest] = [0, 0]
    for (const [index, { user }] of taken.slice(0, 2000).entries()) {
      run = user === taken[index - 1]?.user ? run + 1 : 1
      longest = Math.max(longest, run)
    }
    expect(longest).toBeLessThan(500)
  })

  it('reads nothing of a crowded user on any connection until there is room, and loses nothing', async () => {
    const keys = createKeyPair()
    const CROWDED = 100
    let waiting = 0
    let most = 0
    const sizes = new Map<string, number>()
    const { server, url } = await startServer({
      limits: { messagesPerMinute: 1_000_000, pingMs: 20 },
      onInput: ({ user }, content) => {
        sizes.set(user, (sizes.get(user) ?? 0) + content.length)
        if (user === keys.publicKey) most = Math.max(most, ++waiting)
        return { taken: true }
      },
      isCrowded: (user) => user === keys.publicKey && waiting > CROWDED
    })
    onTestFinished(() => server.stop())
    // The library ends a connection on which its answers to 60 pings wait: a second's worth here.
    const patience = { maxPendingAutoPongs: 0 }
    const heavy = [await RawUser.join(url, keys, patience), await RawUser.join(url, keys, patience)]
    const light = await RawUser.join(url)
    const SIZE = 1000
    const EACH = 4000
    for (let count = 0; count < EACH; count++) for (const user of heavy) user.send(Buffer.alloc(SIZE))
    await waitUntil('the hold', () => server.status().heldUsers === 1)
    // Many pings without an answer, and an answer to somebody else.
    for (let count = 0; count < 20; count++) {
      light.send('x')
      await waitUntil('the light user', () => sizes.get(light.keyPair.publicKey) === count + 1)
      await new Promise((resolve) => setTimeout(resolve, 10))
    }
    // And one message of each connection that was on its way already.
    expect(waiting).toBeLessThan(CROWDED + 4)
    expect(server.status().connections).toBe(3)
    await waitUntil(
      'the rest',
      () => {
        waiting = 0
        server.readOn(() => true)
        return sizes.get(keys.publicKey) === 2 * EACH * SIZE
      },
      { everyMs: 10 }
    )
    expect(most).toBeLessThan(CROWDED + 4)
    expect(server.status()).toMatchObject({ connections: 3, closedByCode: {} })
  })

  it('takes no more of a crowded user than half of what may wait, however many come in one piece', async () => {
    const pending = new PendingInputs()
    const { server, url } = await startServer({
      limits: { messagesPerMinute: 1_000_000, pingMs: 50 },
      onInput: (source, content) => pending.add(source, content),
      isCrowded: (user) => pending.isCrowded(user)
    })
    onTestFinished(() => server.stop())
    const user = await RawUser.join(url)
    const { _socket: transport } = user.ws as unknown as { _socket: Socket }
    transport.cork()
    for (let count = 0; count < 3000; count++) user.send(`${count}`)
    transport.uncork()
    const left = user.leave()
    let taken = 0
    while (taken < 3000) {
      const least = Math.min(513, 3000 - taken)
      await waitUntil('the hold', () => pending.size >= least)
      const { inputs } = pending.select(ROOM, server.users())
      taken += inputs.length
      pending.ledgerClosed(inputs)
      server.readOn((key) => pending.isRelieved(key))
    }
    await left
    expect(server.status()).toMatchObject({ inputsTaken: 3000, inputsRefused: 0 })
  })

  it.each(['sends no more', 'is cut'])('takes all that came before a connection %s without a close', async (how) => {
    const { server, url, taken } = await startServer({ limits: { messagesPerMinute: 1_000_000 } })
    onTestFinished(() => server.stop())
    const user = await RawUser.join(url)
    await waitUntil('the user', () => server.status().users === 1)
    const { _socket: transport } = user.ws as unknown as { _socket: Socket }
    transport.cork()
    for (let count = 0; count < 1000; count++) user.send(`${count}`)
    transport.uncork()
    await waitUntil('the first', () => taken.length > 0)
    if (how === 'is cut') transport.resetAndDestroy()
    else transport.end()
    await waitUntil('the end', () => server.status().users === 0)
    expect(taken.map(({ content }) => Number(content.toString()))).toEqual(Array.from({ length: 1000 }, (_, n) => n))
  })

  it('notices that a user of whom nothing is read has gone', async () => {
    const { server, url } = await startServer({ limits: { pingMs: 50 }, isCrowded: () => true })
    onTestFinished(() => server.stop())
    const user = await RawUser.join(url)
    user.send('x')
    await waitUntil('the hold', () => server.status().heldUsers === 1)
    // More than the node has room for: the end of the connection comes after it, and is not seen.
    for (let count = 0; count < 100; count++) user.send(Buffer.alloc(60_000))
    await new Promise((resolve) => setTimeout(resolve, 100))
    user.ws.terminate()
    await waitUntil('the end', () => server.status().connections === 0)
  })

  it('closes a held connection in order, and holds the next one of the same user', async () => {
    const keys = createKeyPair()
    const { server, url } = await startServer({ isCrowded: (user) => user === keys.publicKey })
    const first = await RawUser.join(url, keys)
    first.send('x')
    await waitUntil('the hold', () => server.status().heldUsers === 1)
    const second = await RawUser.join(url, keys)
    second.send('y')
    const closes = Promise.all([first, second].map(({ closed }) => closed))
    await server.stop()
    expect((await closes).map(({ code }) => code)).toEqual([1001, 1001])
    expect(server.status().inputsTaken).toBe(1)
  })
})
