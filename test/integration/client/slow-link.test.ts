/** Each transfer here takes several times as long as the deadline that it must outlast. */
import { expect, it, onTestFinished } from 'vitest'
import { wsOpener } from '../../../src/client/node.ts'
import { FileAnswer } from '../../../src/sdk/node/file-answer.ts'
import { encodeFileOfRead } from '../../../src/sdk/node/file-parts.ts'
import type { Reads } from '../../../src/users/reads/types.ts'
import { createPrototypeProtocol } from '../../../src/users/websocket/protocol.ts'
import { openSlowLink } from '../../helpers/slow-link.ts'
import { connect, PaperNodes } from '../../unit/client/paper-nodes.ts'
import { RawUser, startServer, type TestServer, until } from '../../unit/users/helpers.ts'

async function behindLink({ server }: TestServer, bytesPerMs: number) {
  const link = await openSlowLink(server.address()!.port, bytesPerMs)
  return Object.assign(link, { url: `ws://127.0.0.1:${link.port}` })
}

it('a node keeps any WebSocket client that reads a large output slowly, and drops it once it stalls', async () => {
  const node = await startServer({ limits: { pingMs: 500 } })
  onTestFinished(() => node.server.stop())
  const link = await behindLink(node, 1000)
  const user = await RawUser.join(link.url)
  user.send('ask')
  await until(() => node.taken.length === 1)
  const text = '€'.repeat(1_200_000)
  const answer = () => node.server.deliver(user.keyPair.publicKey, Buffer.from(text))
  answer()
  const { data, binary } = await user.next()
  expect([data.toString() === text, binary]).toEqual([true, false])
  expect(node.server.status().connections).toBe(1)
  link.bytesPerMs = 0
  answer()
  await user.closed
})

it('a client stays with its node while a large request leaves and its answer arrives', async () => {
  const nodes = new PaperNodes()
  const [link, other] = [await behindLink(await nodes.start(), 15), await nodes.start()]
  const client = await connect([link, other], { patienceMs: 3000, openWebSocket: wsOpener({}, 1500) })
  expect(await client.request('a'.repeat(64_000))).toBe('A'.repeat(64_000))
  expect([link.connections, other.got.length]).toEqual([1, 0])
})

it('a client keeps its connection while it downloads more computed files than a node buffers for it', async () => {
  const file = new FileAnswer(Buffer.alloc(7_000_000, 'a'))
  const readWithSeq: Reads['readWithSeq'] = async (_user, _content, _signal, { download } = {}) => ({
    outputs: [Buffer.from(encodeFileOfRead(file, null, download), 'latin1')],
    seq: 1
  })
  const node = await startServer({ protocol: createPrototypeProtocol({ readWithSeq, toldSeq: 1 } as Reads) })
  onTestFinished(() => node.server.stop())
  const link = await behindLink(node, 50_000)
  const client = await connect([link])
  const files = await Promise.all(Array.from({ length: 10 }, () => client.download('report')))
  expect([files.map(({ size }) => size), link.connections]).toEqual([Array(10).fill(file.size), 1])
})
