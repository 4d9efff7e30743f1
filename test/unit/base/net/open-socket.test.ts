import { once } from 'node:events'
import { get } from 'node:https'
import { type AddressInfo, createServer, type LookupFunction, type Socket } from 'node:net'
import { Worker } from 'node:worker_threads'
import { expect, it, onTestFinished } from 'vitest'
import { openSocket } from '../../../../src/base/net/open-socket.ts'
import { needs } from '../../../helpers/needs.ts'
import { createCertificate, hasOpenssl } from '../../users/helpers.ts'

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

it(
  'serves a request over TLS if the server answers while this process is busy',
  needs('openssl', hasOpenssl),
  async () => {
    const { key, cert } = createCertificate()
    const source = `const { parentPort, workerData } = require('node:worker_threads')
    const server = require('node:https').createServer(workerData, (_, response) => response.end())
    server.listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port))`
    const server = new Worker(source, { eval: true, workerData: { key: String(key), cert: String(cert) } })
    onTestFinished(async () => void (await server.terminate()))
    const url = `https://127.0.0.1:${(await once(server, 'message'))[0]}`
    const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)
    const steps = { mayUseProxy: false, onStep: () => queueMicrotask(block) }
    const createConnection = openSocket(url, new AbortController().signal, steps) as never
    const request = get(url, { ca: cert, createConnection })
    const [response] = await once(request, 'response')
    expect(response.resume().statusCode).toBe(200)
  }
)
