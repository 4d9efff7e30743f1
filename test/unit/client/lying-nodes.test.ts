import { describe, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { decodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import type { Outcome } from '../../../src/users/requests/types.ts'
import { SIGNERS } from '../storage/ledger/chain.ts'
import { configOf, PaperNetwork } from '../users/requests/rig.ts'
import { connect, PaperNodes, silence, textsOf } from './paper-nodes.ts'

const HOUR_MS = 3_600_000
const FORGOTTEN: Outcome = { status: 'unknown', code: 'forgotten', reason: 'it is too long ago' }

const codeOf = (call: Promise<unknown>) => call.catch(({ code }) => code)

describe('a client that knows its network', () => {
  it('neither signs for nor believes another one that the node names next', async () => {
    const { id: network, firstId } = new PaperNodes().network
    const forgers = new PaperNodes(new PaperNetwork(configOf(SIGNERS.slice(0, 1))))
    const node = await forgers.start()
    const openWebSocket = (url: string) => {
      const socket = new WebSocket(url)
      let hasLied = false
      return socket.prependListener('message', (data, isBinary) => {
        if (hasLied || isBinary || !String(data).includes('"calls"')) return
        hasLied = true
        socket.emit('message', Buffer.from(String(data).replace(forgers.network.id, network)), false)
      })
    }
    const client = await connect([node], { network: firstId, openWebSocket })
    expect(await codeOf(client.request('a'))).toBe('bad_answer')
    expect(new Set(node.got.map(({ content }) => decodeRequestBatch(content).networkId))).toEqual(new Set([network]))
  })

  async function startNaming(nodes: PaperNodes, recoveries: string[]) {
    const node = await nodes.start()
    const openWebSocket = (url: string) => {
      const socket = new WebSocket(url)
      const emit = socket.emit.bind(socket)
      socket.emit = (name: string, data?: unknown, ...rest: unknown[]) => {
        const isChallenge = name === 'message' && String(data).includes('public_challenge')
        return emit(name, isChallenge ? JSON.stringify({ ...JSON.parse(String(data)), recoveries }) : data, ...rest)
      }
      return socket
    }
    return async (accepted: string[]) =>
      codeOf(
        (await connect([node], { network: nodes.network.firstId, recoveries: accepted, openWebSocket })).request('a')
      )
  }

  it('believes no branch that its recovery gave up', async () => {
    const [abandoned, recovered] = [new PaperNodes(), new PaperNodes()]
    const { hash } = recovered.network.recover(SIGNERS.slice(0, 2))
    expect(await (await startNaming(abandoned, [hash]))([hash])).toBe('bad_answer')
    expect(await (await startNaming(recovered, [hash]))([hash])).toBe('A')
  })

  it('believes no branch that a second recovery gave up, and so needs the numbers', async () => {
    const [abandoned, recovered] = [new PaperNodes(), new PaperNodes()]
    abandoned.network.recover(SIGNERS.slice(0, 2))
    const hashes = [2, 1].map((count) => recovered.network.recover(SIGNERS.slice(0, count)).hash)
    const accepted = hashes.map((hash, index) => `${index + 1}:${hash}`)
    expect(await (await startNaming(abandoned, hashes))(accepted)).toBe('bad_answer')
    expect(await (await startNaming(recovered, hashes))(accepted)).toBe('A')
    await expect((await startNaming(abandoned, hashes))(hashes)).rejects.toThrow('SEQ:HASH')
  })
})

describe("a node whose clock is ahead of the user's, and which has forgotten the request", () => {
  const ahead = () => ({ timeMs: Date.now() + HOUR_MS })

  it('shows that it had no effect, if no node had it before', async () => {
    const node = await new PaperNodes().start(() => FORGOTTEN, ahead())
    expect(await codeOf((await connect([node], { sign: true })).request('a'))).toBe('wrong_clock')
  })

  it('shows nothing if a ledger took it', async () => {
    const node = await new PaperNodes().start(() => ({ ...FORGOTTEN, seq: 7 }), ahead())
    expect(await codeOf((await connect([node], { sign: true })).request('a'))).toBe('unknown_outcome')
  })

  it('shows nothing if it was sent before', async () => {
    const nodes = new PaperNodes()
    const first = await nodes.start((batch) => nodes.run(batch).then(() => first.server.stop().then(silence)), ahead())
    const client = await connect([first, await nodes.start(() => FORGOTTEN)], { sign: true })
    expect([await codeOf(client.request('a')), nodes.executed]).toEqual(['unknown_outcome', [['a']]])
  })
})

it.for<Outcome>([
  { status: 'not_executed', code: 'failed', reason: 'the program has crashed', seq: 2 },
  { status: 'refused', code: 'contract_error', reason: 'you may not send this request' }
])('a series runs no request twice if a node runs it, and says $status', async (lie) => {
  const nodes = new PaperNodes()
  const node = await nodes.start(async (submission) => {
    const answered = await nodes.run(submission)
    return textsOf(submission).length > 1 ? lie : answered
  })
  const client = await connect([node])
  const lines = ['a', 'b', 'c']
  await Promise.allSettled(lines.map((line) => client.requestInSeries(Buffer.from(line))))
  expect(nodes.executed).toEqual([['a'], ['b', 'c']])
})
