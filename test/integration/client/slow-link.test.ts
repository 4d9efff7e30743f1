/** Each transfer here takes several times as long as the deadline that it must outlast. */
import { expect, it, onTestFinished } from 'vitest'
import { wsOpener } from '../../../src/client/node.ts'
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
