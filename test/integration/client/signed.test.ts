import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { decodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import {
  QuorumClient,
  type QuorumOptions,
  verifyReceipt,
  type WebSocketLike,
  webKeyTools,
  wsOpener
} from '../../../src/client/node.ts'
import type { Answered, Outcome, Submission } from '../../../src/users/requests/types.ts'
import { encodeChallenge } from '../../../src/users/websocket/protocol.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { BUSY, type Carry, connect, PaperNodes, silence, textsOf } from '../../unit/client/paper-nodes.ts'
import { startServer } from '../../unit/users/helpers.ts'

const HOUR_MS = 3_600_000
const EXPIRED: Outcome = { status: 'not_executed', code: 'expired', reason: 'too late' }

const until = (condition: () => boolean) => waitUntil('the nodes', condition, { everyMs: 1 })
const codeOf = (call: Promise<unknown>) => call.catch(({ code }) => code)
const expiryOf = ({ content }: Submission) => decodeRequestBatch(content).expiryMs

/** A node whose replies the test gives, by the place of the batch. */
async function startHeld(nodes: PaperNodes, held: number) {
  const replies: ((outcome: Outcome | Promise<Outcome>) => void)[] = []
  const node = await nodes.start((batch) =>
    replies.length < held ? new Promise((reply) => replies.push(reply)) : nodes.run(batch)
  )
  return { ...node, replies }
}

/** Makes two batches, which are both under way. */
async function sendTwo(client: { request(message: string): Promise<unknown> }, got: unknown[]) {
  const first = codeOf(client.request('a'))
  await until(() => got.length === 1)
  const second = codeOf(client.request('b'))
  await until(() => got.length === 2)
  return { both: Promise.all([first, second]) }
}

describe('signed requests', () => {
  it.each([undefined, webKeyTools])('share a signature, and each gets its own result', async (keyTools) => {
    const nodes = new PaperNodes()
    const node = await nodes.start()
    const client = await connect([node], { keyTools })
    const bytes = Buffer.from('b')
    const calls = ['a', bytes, 'no', 'hush'].map((message) => codeOf(client.request(message)))
    bytes.fill(0)
    const raw = client.requestRaw('as it is')
    expect(await Promise.all(calls)).toEqual(['A', 'B', 'contract_error', 'no_answer'])
    expect(await raw).toMatchObject({ text: 'as it is', seq: 3 })
    expect([nodes.executed, node.taken]).toEqual([[['a', 'b', 'no', 'hush'], ['as it is']], []])
    const [first, second] = node.got.map(({ content }) => Buffer.from(decodeRequestBatch(content).nonce))
    expect(first!.compare(second!)).toBe(-1)
  })

  it('run once when the connection is lost after the ledger, and get the recorded answer', async () => {
    const nodes = new PaperNodes()
    const first = await nodes.start((batch) => nodes.run(batch).then(() => first.server.stop().then(silence)))
    const client = await connect([first, await nodes.start()])
    expect(await client.request('a')).toBe('A')
    expect(nodes.executed).toEqual([['a']])
  })

  it('move on from a silent node, even if it answers later ones', async () => {
    const nodes = new PaperNodes()
    const mute = await nodes.start((batch) => (textsOf(batch)[0] === 'a' ? silence() : nodes.run(batch)))
    const client = await connect([mute, await nodes.start()], { patienceMs: 200 })
    let answer: unknown
    void client.request('a').then((result) => (answer = result))
    await until(() => mute.got.length > 0 || answer !== undefined)
    while (answer === undefined) await client.request('b')
    expect([answer, nodes.executed.flat().filter((text) => text === 'a')]).toEqual(['A', ['a']])
  })

  it('are never signed anew when a node says that they had no effect', async () => {
    const nodes = new PaperNodes()
    const outcomes: Outcome[] = [EXPIRED, { status: 'not_executed', code: 'failed', reason: 'exit code 3', seq: 7 }]
    const node = await nodes.start(() => outcomes.shift()!)
    const client = await connect([node])
    const notices: unknown[] = []
    client.on('notice', (notice) => notices.push(notice))
    expect(await codeOf(client.request('a'))).toBe('no_effect')
    await expect(client.request('b')).rejects.toMatchObject({ code: 'no_effect', seq: 7 })
    expect(node.got.map(textsOf)).toEqual([['a'], ['b']])
    expect(notices).toEqual([{ notice: 'execution_failed', seq: 7, reason: 'exit code 3' }])
  })

  it('do not count as refused while another node may have them', async () => {
    const nodes = new PaperNodes()
    const first = await nodes.start(() => first.server.stop().then(silence))
    const second = await nodes.start(() => ({ status: 'refused', code: 'other_network', reason: 'not here' }))
    expect(await codeOf((await connect([first, second])).request('a'))).toBe('unknown_outcome')
    expect(await codeOf((await connect([second])).request('a'))).toBe('input_refused')
  })

  it('are handed over before a close, and end with it', async () => {
    const node = await new PaperNodes().start(silence)
    const client = await connect([node])
    const call = codeOf(client.request('a'))
    await client.close()
    expect([await call, node.got.length, await codeOf(client.request('b'))]).toEqual(['closed', 1, 'not_connected'])
  })

  it('count as never sent if they are made while the connection closes', async () => {
    const node = await new PaperNodes().start()
    let socket!: WebSocket
    const client = await connect([node], { reconnect: false, openWebSocket: (url) => (socket = new WebSocket(url)) })
    await client.request('a')
    socket.close()
    expect(await codeOf(client.request('b'))).toBe('not_connected')
  })

  it('move on from a node that freezes after its challenge, and cut it off', async () => {
    const mute = new WebSocketServer({ host: '127.0.0.1', port: 0 })
    onTestFinished(() => mute.close())
    onTestFinished(() => {
      for (const socket of mute.clients) socket.terminate()
    })
    mute.on('connection', (socket) => socket.send(encodeChallenge('ab'.repeat(32)).toString(), () => socket.pause()))
    await once(mute, 'listening')
    const url = `ws://127.0.0.1:${(mute.address() as AddressInfo).port}`
    const sockets: WebSocketLike[] = []
    const open = wsOpener({}, HOUR_MS, HOUR_MS)
    const openWebSocket = (to: string) => sockets[sockets.push(open(to) as WebSocketLike) - 1]!
    const client = await connect([{ url }, await new PaperNodes().start()], { patienceMs: 50, openWebSocket })
    expect(await client.request('a')).toBe('A')
    await waitUntil('the end of the first socket', () => sockets[0]?.readyState === WebSocket.CLOSED)
  })

  it('are not sent again once nobody waits for them', async () => {
    const nodes = new PaperNodes()
    const [first, second] = [await nodes.start(silence), await nodes.start()]
    const client = await connect([first, second])
    const waiting = new AbortController()
    const call = codeOf(client.request('a', { signal: waiting.signal }))
    await until(() => first.got.length === 1)
    waiting.abort()
    await until(() => first.got[0]!.signal.aborted)
    await first.server.stop()
    expect([await call, await client.request('b'), nodes.executed]).toEqual(['aborted', 'B', [['b']]])
  })

  it("keep to the node's size and rate", async () => {
    const nodes = new PaperNodes()
    const node = await nodes.start(undefined, { inputBytes: 100, messagesPerMinute: 3 })
    const client = await connect([node], { sign: true })
    await expect(client.request('x'.repeat(23))).rejects.toThrow(/23 bytes, and this node takes at most 22/)
    const waiting = new AbortController()
    const calls = ['x'.repeat(22), 'a', 'b', 'y'.repeat(22), 'c'].map((text) =>
      codeOf(client.request(text, { signal: waiting.signal }))
    )
    await Promise.all(calls.slice(0, 4))
    waiting.abort()
    expect(nodes.executed).toEqual([['x'.repeat(22)], ['a', 'b'], ['y'.repeat(22)]])
  })
})

describe('the order of one client', () => {
  it('holds when a node turns a batch away and takes the next', async () => {
    const nodes = new PaperNodes()
    const node = await startHeld(nodes, 2)
    const { both } = await sendTwo(await connect([node]), node.got)
    node.replies[0]!(BUSY)
    // The pause before a resend passes while the later batch has no outcome.
    await new Promise((resolve) => setTimeout(resolve, 150))
    node.replies[1]!(nodes.run(node.got[1]!))
    expect([await both, nodes.executed]).toEqual([['input_refused', 'B'], [['b']]])
  })

  it('holds when the next node is busy at first', async () => {
    const nodes = new PaperNodes()
    const [first, second] = [await nodes.start(silence), await startHeld(nodes, 1)]
    const { both } = await sendTwo(await connect([first, second]), first.got)
    await first.server.stop()
    await until(() => second.replies.length === 1)
    second.replies[0]!(BUSY)
    expect(await both).toEqual(['A', 'B'])
    expect(nodes.executed).toEqual([['a'], ['b']])
  })
})

describe('the life of a request', () => {
  it("counts from the earlier of the user's and the node's clock", async () => {
    const nodes = new PaperNodes()
    const pastMs = Date.now() - HOUR_MS
    const [ahead, behind] = [
      await nodes.start(undefined, { timeMs: Date.now() + HOUR_MS }),
      await nodes.start(undefined, { timeMs: pastMs })
    ]
    await (await connect([ahead], { sign: true })).request('a', { lifeMs: 5000 })
    expect(expiryOf(ahead.got[0]!)).toBeLessThanOrEqual(Date.now() + 5000)
    await (await connect([behind], { sign: true })).request('a')
    expect(expiryOf(behind.got[0]!) - pastMs).toSatisfy((lifeMs: number) => lifeMs >= 45_000 && lifeMs < HOUR_MS / 2)
  })

  it("counts from the node's clock unless the user insists on signatures", async () => {
    const timeMs = Date.now() + HOUR_MS
    const node = await new PaperNodes().start(undefined, { timeMs })
    expect(await (await connect([node])).request('a')).toBe('A')
    expect(expiryOf(node.got[0]!)).toBeGreaterThanOrEqual(timeMs + 45_000)
  })

  it('ends with a word on the clock if that is far behind', async () => {
    const node = await new PaperNodes().start(() => EXPIRED, { timeMs: Date.now() + HOUR_MS })
    const message = expect.stringMatching(/clock is \d+ s behind/)
    await expect((await connect([node], { sign: true })).request('a')).rejects.toMatchObject({
      code: 'wrong_clock',
      message
    })
  })
})

describe('a client that knows its network', () => {
  const alter = (answered: Answered): Answered => ({
    ...answered,
    answers: [{ kind: 'text', payload: Buffer.from('lie') }]
  })

  it('gets receipts, also of errors', async () => {
    const nodes = new PaperNodes()
    const network = nodes.network.firstId
    const client = await connect([await nodes.start()], { network })
    const { answer, receipt } = await client.request('a', { receipt: true })
    expect([answer, verifyReceipt(receipt, { network }).request]).toEqual(['A', 'a'])
    const refusal = await client.request('no').catch((error) => error.receipt)
    expect(verifyReceipt(refusal, { network }).answer?.kind).toBe('error')
  })

  it.each<[string, string, (answered: Answered, earlier: Answered) => Answered]>([
    ['an altered answer', 'bad_answer', alter],
    ['the receipt of an earlier request of the same words', 'bad_answer', (_, earlier) => earlier],
    ['an answer without a receipt', 'unknown_outcome', ({ proof: _, ...answered }) => answered]
  ])('does not believe %s, and asks the next node', async (_, code, forge) => {
    const nodes = new PaperNodes()
    let earlier: Answered | undefined
    const liar = await nodes.start(async (batch) => {
      const answered = await nodes.run(batch)
      earlier ??= answered
      return earlier === answered ? answered : forge(answered, earlier)
    })
    const options = { network: nodes.network.firstId }
    const alone = await connect([liar], options)
    expect([await alone.request('a'), await codeOf(alone.request('a'))]).toEqual(['A', code])
    expect(await (await connect([liar, await nodes.start()], options)).request('a')).toBe('A')
    expect(nodes.executed).toHaveLength(3)
  })

  it('connects to no node of another network, or of an older release', async () => {
    const nodes = new PaperNodes()
    const [other, old] = [await nodes.start(undefined, { networkId: 'ab'.repeat(32) }), await startServer()]
    onTestFinished(() => old.server.stop())
    const options = { network: nodes.network.firstId }
    expect(await codeOf(connect([other], options))).toBe('wrong_network')
    expect(await codeOf(connect([old], options))).toBe('unsupported')
    expect(await (await connect([other, old, await nodes.start()], options)).request('a')).toBe('A')
    expect(old.taken).toEqual([])
  })
})

it('a request goes unsigned with sign: false', async () => {
  const node = await new PaperNodes().start()
  const client = await connect([node], { sign: false })
  const call = codeOf(client.request('a'))
  await client.close()
  expect([await call, node.taken.length, node.got.length]).toEqual(['closed', 1, 0])
})

it('a node that claims to know no signed requests gets no unsigned one', async () => {
  const old = await startServer()
  onTestFinished(() => old.server.stop())
  const quorum = await QuorumClient.connect([old.url])
  onTestFinished(() => quorum.close())
  for (const client of [await connect([old]), quorum]) expect(await codeOf(client.request('a'))).toBe('unsupported')
  expect(old.taken).toEqual([])
})

describe('a QuorumClient', () => {
  async function connectTo(nodes: PaperNodes, carries: Carry[], options: QuorumOptions = {}) {
    const urls = await Promise.all(carries.map(async (carry) => (await nodes.start(carry)).url))
    let accepted = 0
    const openWebSocket = (url: string) =>
      new WebSocket(url).on('message', (data, isBinary) => {
        if (!isBinary && String(data).includes('input_rate')) accepted++
      })
    const client = await QuorumClient.connect(urls, { agree: 2, openWebSocket, ...options })
    onTestFinished(() => client.close())
    await until(() => accepted === urls.length)
    await new Promise((resolve) => setTimeout(resolve, 1))
    return client
  }

  it('needs no honest carrier, and runs its request once', async () => {
    const nodes = new PaperNodes()
    const client = await connectTo(nodes, [silence, () => EXPIRED, nodes.run, nodes.run])
    expect([await client.request('a'), nodes.executed]).toEqual(['A', [['a']]])
  })

  it('reports a refusal only if no node took the request', async () => {
    const nodes = new PaperNodes()
    const busy = () => BUSY
    expect(await codeOf((await connectTo(nodes, [busy, busy, busy])).request('a'))).toBe('input_refused')
    expect(await codeOf((await connectTo(nodes, [busy, busy, nodes.run])).request('a'))).toBe('unknown_outcome')
  })

  it('takes one verified receipt for enough', async () => {
    const nodes = new PaperNodes()
    const client = await connectTo(nodes, [silence, silence, nodes.run], { network: nodes.network.firstId })
    expect(await client.request('a')).toBe('A')
  })
})
