import { once } from 'node:events'
import { type AddressInfo, createServer, type LookupFunction, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { openSocket } from '../../../../src/base/net/open-socket.js'

/** The name has both addresses of the loopback, and a server listens only at the second. */
const lookup: LookupFunction = (_name, _options, done) =>
  done(null, [
    { address: '::1', family: 6 },
    { address: '127.0.0.1', family: 4 }
  ])

function open(options: object, signal = new AbortController().signal): Promise<Socket> {
  const create = openSocket('ws://node.example', signal, { mayUseProxy: false })
  return new Promise((resolve, reject) => {
    const done = (error: unknown, socket: Socket) => (error ? reject(error) : resolve(socket))
    Reflect.apply(create, null, [{ host: 'node.example', lookup, ...options }, done])
  })
}

it("connects to a name's next address, and names every failure if none answers", async () => {
  const server = createServer((socket) => socket.end()).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const socket = await open({ port })
  expect(socket.remoteAddress).toBe('127.0.0.1')
  socket.destroy()
  await new Promise((resolve) => server.close(resolve))
  await expect(open({ port })).rejects.toThrow(/::1.*, .*ECONNREFUSED 127\.0\.0\.1/)
})

it('gives up with the reason of an abort', async () => {
  const dial = new AbortController()
  const opening = open({ port: 1, lookup: () => {} }, dial.signal)
  dial.abort(new Error('enough'))
  await expect(opening).rejects.toThrow('enough')
})
