import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type ClientOptions, HotPocketClient, type SubscribeOptions, webKeyTools } from '../../../src/client/node.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { connect, PaperNodes, silence } from './paper-nodes.ts'

const until = (condition: () => boolean) => waitUntil('the client', condition, { everyMs: 1 })

describe('send', () => {
  it('is signed where the network takes nothing else, also before the node has said so', async () => {
    const nodes = new PaperNodes()
    const client = await connect([await nodes.start(nodes.run, { signedOnly: true })])
    const outputs: unknown[] = []
    client.on('output', ({ text }) => outputs.push(text))
    client.send('early')
    await client.request('between')
    client.send('late')
    await client.request('last')
    expect(nodes.executed.flat()).toEqual(['early', 'between', 'late', 'last'])
    await until(() => outputs.length === 2)
    expect(outputs).toEqual(['early', 'late'])
  })

  it.each([
    ['where the network takes it', false, {}],
    ['with sign: false', true, { sign: false }]
  ])('stays unsigned %s', async (_, signedOnly, options) => {
    const nodes = new PaperNodes()
    const client = await connect([await nodes.start(nodes.run, { signedOnly })], options)
    client.send('early')
    await client.requestRaw('between')
    client.send('late')
    await client.requestRaw('last')
    expect(nodes.executed.flat()).toEqual(['between', 'last'])
  })

  it('names a refused input by its number', async () => {
    const nodes = new PaperNodes()
    const client = await connect([await nodes.start(nodes.run, { signedOnly: true, inputBytes: 500 })])
    await client.request('first')
    const refused: unknown[] = []
    client.on('notice', ({ notice, input }) => notice === 'input_refused' && refused.push(input))
    client.send('small')
    const number = client.send('x'.repeat(1000))
    await until(() => refused.length > 0)
    expect(refused).toEqual([number])
  })
})

describe('send after a request', () => {
  const textsOf = ({ taken }: { taken: { content: Uint8Array }[] }) =>
    taken.map(({ content }) => Buffer.from(content).toString())

  it('waits for its outcome, and later requests wait behind it', async () => {
    const nodes = new PaperNodes()
    const seen: string[][] = []
    const node = await nodes.start(async (submission) => {
      await new Promise((resolve) => setTimeout(resolve, 20))
      seen.push(textsOf(node))
      return nodes.run(submission)
    })
    const client = await connect([node])
    const [, first, second, last] = [client.request('a'), client.send('b'), client.send('c'), client.request('d')]
    await last
    expect([first, second, seen]).toEqual([0, 1, [[], ['b', 'c']]])
  })

  it('keeps its place where it has to be signed', async () => {
    const nodes = new PaperNodes()
    const client = await connect([await nodes.start(nodes.run, { signedOnly: true })])
    const [, first, last] = [client.request('a'), client.send('b'), client.request('c')]
    await last
    expect([first, client.send('d'), nodes.executed.flat()]).toEqual([0, 1, ['a', 'b', 'c']])
  })

  it('leaves at once with keepOrder: false', async () => {
    const node = await new PaperNodes().start(silence)
    const client = await connect([node], { keepOrder: false })
    client.request('a').catch(() => {})
    client.send('b')
    await until(() => node.taken.length === 1)
  })

  it.each([
    ['answers', 10_000],
    ['never answers', 500]
  ])('reaches a node that %s before a close', async (conduct, connectTimeoutMs) => {
    const node = await new PaperNodes().start(conduct === 'answers' ? undefined : silence)
    const client = await connect([node], { connectTimeoutMs })
    client.request('a').catch(() => {})
    client.send('b')
    await client.close()
    expect(textsOf(node)).toEqual(['b'])
  })

  it('follows the request to the next node', async () => {
    const nodes = new PaperNodes()
    const [first, second] = [await nodes.start(silence), await nodes.start()]
    const client = await connect([first, second])
    const answer = client.request('a')
    client.send('b')
    await until(() => first.got.length === 1)
    await first.server.stop()
    await answer
    await until(() => second.taken.length > 0)
    expect([textsOf(first), textsOf(second), client.send('c')]).toEqual([[], ['b'], 1])
  })

  it('is reported as refused if the client ends while it waits', async () => {
    const node = await new PaperNodes().start(silence)
    const client = await connect([node], { reconnect: false })
    const notices: unknown[] = []
    client.on('notice', (notice) => notices.push(notice))
    client.request('a').catch(() => {})
    const input = client.send('b')
    await until(() => node.got.length === 1)
    await node.server.stop()
    await until(() => notices.length > 0)
    expect(notices).toMatchObject([{ notice: 'input_refused', input }])
  })
})

it('a request that fits into a message only without a signature is refused', async () => {
  const node = await new PaperNodes().start()
  const client = await connect([node])
  await expect(client.request('x'.repeat(65_450))).rejects.toThrow('this node takes at most')
  expect([await client.request('a'), node.taken]).toEqual(['A', []])
})

it('a signed answer comes only as the result of its request', async () => {
  const client = await connect([await new PaperNodes().start()], { notices: ['inputs_settled'] })
  const heard: unknown[] = []
  client.on('output', (output) => heard.push(output))
  client.on('notice', (notice) => heard.push(notice))
  expect([await client.request('a'), await client.request('b'), heard]).toEqual(['A', 'B', []])
})

it.each([
  ['void', 'ledger_void'],
  ['failed', 'execution_failed']
] as const)('signed requests in a %s ledger raise one notice', async (code, loss) => {
  const node = await new PaperNodes().start(() => ({ status: 'not_executed', code, reason: 'no luck', seq: 7 }))
  const client = await connect([node], { notices: ['inputs_settled'] })
  const notices: unknown[] = []
  client.on('notice', (notice) => notices.push(notice))
  await Promise.allSettled([client.request('a'), client.request('b')])
  await client.close()
  expect(notices).toMatchObject([{ notice: loss, seq: 7 }])
})

describe('a slip that would pass silently', () => {
  it.each([
    [{ key: {} }, 'use "keyPair"'],
    [{ networkId: 'ab'.repeat(32) }, 'use "network"']
  ])('in the options %o gets one warning, and the client works', async (options, words) => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const node = await new PaperNodes().start()
    await connect([node], options as ClientOptions)
    expect(await (await connect([node], options as ClientOptions)).request('a')).toBe('A')
    expect(warn.mock.calls).toEqual([[expect.stringContaining(words)]])
  })

  it.each([
    [{ keyPair: 'user.key' }, 'loadOrCreateKeyFile'],
    [{ keyPair: webKeyTools.createKeyPair() }, 'await']
  ])('in the options %o is named', async (options, words) => {
    const { url } = await new PaperNodes().start()
    await expect(HotPocketClient.connect(url, options as ClientOptions)).rejects.toThrow(words)
  })

  it('of a callback to subscribe is named', async () => {
    const client = await connect([await new PaperNodes().start()])
    await expect(client.subscribe('*', (() => {}) as SubscribeOptions)).rejects.toThrow('for await')
  })
})
