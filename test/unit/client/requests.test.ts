import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished } from 'vitest'
import { encodeFrame, type Frame, splitFrames } from '../../../src/base/codec/frames.ts'
import { inputIdOf } from '../../../src/base/codec/input-id.ts'
import { type ClientOptions, HotPocketClient, QuorumClient, type WebSocketLike } from '../../../src/client/node.ts'
import { PendingReads } from '../../../src/client/reads.ts'
import type { UserServer } from '../../../src/users/server/user-server.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { startServer } from '../users/helpers.ts'

type Contract = (request: Frame, user: string, content: Uint8Array) => string | undefined

/** A node whose `contract` sees each request, and may return a reason to refuse it. */
async function startNode(contract: Contract = () => undefined): Promise<{ server: UserServer; url: string }> {
  const node = await startServer({
    onInput: ({ user }, content) => {
      const reason = contract(splitFrames(content)[0] as Frame, user, content)
      return reason === undefined ? { taken: true } : { taken: false, reason }
    }
  })
  onTestFinished(() => node.server.stop())
  return node
}

async function connect(urls: string | string[], options: ClientOptions = {}): Promise<HotPocketClient> {
  const client = await HotPocketClient.connect(urls, { minDelayMs: 5, sign: false, ...options })
  onTestFinished(() => client.close())
  return client
}

const answer = ({ id }: Frame, text: string): Uint8Array =>
  encodeFrame({ id, kind: 'text', payload: Buffer.from(text) })

it('a frame carries any bytes, whatever precedes it', async () => {
  const bytes = fc
    .array(fc.constantFrom(0, 0x0a, 0x1e, 0x20, 0x5c, 0x6e, 0x73, 0xff))
    .map((list) => Uint8Array.from(list))
  await fc.assert(
    fc.property(bytes, bytes, (noise, payload) => {
      const frame: Frame = { id: 'a1', kind: 'bytes', payload }
      expect(splitFrames(Uint8Array.from([...noise, ...encodeFrame(frame)])).at(-1)).toEqual(frame)
    })
  )
})

describe('a request', () => {
  it.each([
    ['ok', 'no_answer', /use `send`/, 'execution_failed'],
    ['ok', 'answer_dropped', /ledger 7 executed the request/, 'outputs_dropped'],
    ['failed', 'no_effect', /ledger 7: exit code 3/, 'execution_failed']
  ] as const)('that a ledger settles as %s without an answer fails alone: %s', async (status, code, words, notice) => {
    const taken: { request: Frame; content: Uint8Array }[] = []
    const { server, url } = await startNode((request, _, content) => void taken.push({ request, content }))
    const client = await connect(url)
    const notices: string[] = []
    client.on('notice', ({ notice }) => notices.push(notice))
    const [first, second] = [client.request('a'), client.request('b')]
    await waitUntil('both inputs', () => taken.length === 2)
    const { publicKey: user, challenge } = client
    server.notify(user, { notice, seq: 7, reason: 'exit code 3' })
    server.notify(user, {
      notice: 'inputs_settled',
      seq: 7,
      status,
      ids: [inputIdOf(user, challenge!, 1, taken[1]!.content)]
    })
    await expect(second).rejects.toMatchObject({ code, message: expect.stringMatching(words) })
    server.deliver(user, answer(taken[0]!.request, 'late'))
    expect(await first).toBe('late')
    expect(notices).toEqual([notice])
  })

  it('ends with a refusal, a timeout, an abort or a close', async () => {
    const { url } = await startNode(({ payload }) => (payload.length > 1 ? 'too long' : undefined))
    const client = await connect(url)
    await expect(client.request('long')).rejects.toMatchObject({ code: 'input_refused' })
    await expect(client.request('a', { timeoutMs: 1 })).rejects.toMatchObject({ code: 'timeout' })
    await expect(client.request('a', { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'aborted' })
    await Promise.all([expect(client.request('a')).rejects.toMatchObject({ code: 'closed' }), client.close()])
    await expect(client.request('a')).rejects.toMatchObject({ code: 'not_connected' })
  })

  it('is not repeated after a lost connection, and the next one waits for another node', async () => {
    let count = 0
    const first = await startNode(() => void first.server.stop())
    const second = await startNode((request, user) => void second.server.deliver(user, answer(request, `${++count}`)))
    const client = await connect([first.url, second.url])
    await expect(client.request('a')).rejects.toThrow(/may or may not/)
    expect(await client.request('b')).toBe('1')
  })
})

describe('a read', () => {
  it('is never sent to a node that would take it for an input', async () => {
    let inputs = 0
    const client = await connect((await startNode(() => void inputs++)).url)
    await expect(client.read('a')).rejects.toMatchObject({ code: 'unsupported' })
    await client.close()
    expect(inputs).toBe(0)
  })

  it('waits for a free place, and survives a malformed answer to another', async () => {
    const sent: Uint8Array[] = []
    const reads = new PendingReads(
      { send: (data) => void sent.push(data as Uint8Array) } as WebSocketLike,
      new Uint8Array(16)
    )
    const [first, second] = [1, 2].map((byte) => reads.read(Uint8Array.of(byte), new AbortController().signal))
    const reply = (index: number, ...rest: number[]) =>
      reads.takeAnswer(Uint8Array.of(...sent[index]!.subarray(0, 20), ...rest))
    reads.takeNotice({ notice: 'reads', concurrent: 1 })
    expect(sent).toHaveLength(1)
    reply(0, 0, 0, 0, 0, 9)
    await expect(first).rejects.toMatchObject({ code: 'bad_answer' })
    reply(1, 0, 0, 0, 0, 1, 42)
    expect(await second).toEqual(Uint8Array.of(42))
  })
})

describe('a user who trusts no single node', () => {
  /** Each node delivers its own text. `carry` is what the first node makes of a request that enters through it. */
  async function connectTo(texts: string[], carry: (request: Frame) => Frame | null = (request) => request) {
    const executed: Frame[] = []
    const execute = (request: Frame | null, user: string): undefined => {
      if (request === null) return
      executed.push(request)
      for (const [index, { server }] of nodes.entries()) {
        server.deliver(user, Buffer.concat([encodeFrame(request), answer(request, texts[index]!)]))
      }
    }
    const nodes = await Promise.all(
      texts.map((_, index) => startNode((request, user) => execute(index === 0 ? carry(request) : request, user)))
    )
    const client = await QuorumClient.connect(
      nodes.map(({ url }) => url),
      { sign: false }
    )
    onTestFinished(() => client.close())
    await waitUntil('all connections', () => nodes.every(({ server }) => server.users().length === 1))
    await new Promise(setImmediate)
    return { client, nodes, executed }
  }

  it('outvotes a lying node, with one execution', async () => {
    const { client, executed } = await connectTo(['lie', 'truth', 'truth'])
    expect(await client.request('a')).toBe('truth')
    expect(executed).toHaveLength(1)
  })

  it('takes no answer without a majority', async () => {
    const { client } = await connectTo(['a', 'b', 'c'])
    await expect(client.request('a')).rejects.toMatchObject({ code: 'no_agreement' })
  })

  it.each([
    ['alters', (request: Frame) => ({ ...request, payload: Buffer.from('other') }), 'bad_answer', undefined],
    ['drops', () => null, 'timeout', 20]
  ])('notices a node that %s the request, and takes another', async (_, carry, code, timeoutMs) => {
    const { client } = await connectTo(['x', 'x', 'x'], carry)
    await expect(client.request('a', { timeoutMs })).rejects.toMatchObject({ code })
    expect(await client.request('a')).toBe('x')
  })

  it('needs enough distinct nodes, but not all', async () => {
    const { nodes } = await connectTo(['x', 'x', 'x'])
    const urls = nodes.map(({ url }) => url)
    await nodes[0]?.server.stop()
    await expect(QuorumClient.connect([...urls, `${urls[1]}/`])).rejects.toThrow(/twice/)
    await expect(QuorumClient.connect(urls, { agree: 4 })).rejects.toThrow(/from 1 to 3/)
    await expect(QuorumClient.connect(urls, { agree: 3 })).rejects.toThrow(/fewer than 3 nodes/)
    const client = await QuorumClient.connect(urls, { sign: false })
    expect(await client.request('a')).toBe('x')
    await client.close()
  })
})
