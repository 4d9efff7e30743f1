import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Transport, Upgrader } from '@libp2p/interface'
import { defaultLogger } from '@libp2p/logger'
import { type TCPComponents, type TCPOptions, tcp } from '@libp2p/tcp'
import { multiaddr } from '@multiformats/multiaddr'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { repairedTcp } from '../../../src/network/patches/tcp.ts'

/** No name resolves, as in an office in which only the proxy knows the outside. */
const OPTIONS = {
  dialOpts: { lookup: (_: string, __: unknown, done: (error: Error) => void) => done(new Error('no such name')) }
} as TCPOptions

afterEach(() => void vi.unstubAllEnvs())

/** Dials beside a proxy that refuses every tunnel, and returns what that was asked for. */
async function askedOfProxy(create: (components: TCPComponents) => Transport): Promise<unknown[]> {
  const asked: unknown[] = []
  const proxy = createServer().on('connect', ({ url }, socket) => {
    asked.push(url)
    socket.on('error', () => {}).end('HTTP/1.1 403 Forbidden\r\n\r\n')
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void proxy.close())
  vi.stubEnv('https_proxy', `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`)
  for (const name of ['no_proxy', 'NO_PROXY']) vi.stubEnv(name, '')
  const dial = create({ logger: defaultLogger() }).dial(multiaddr('/dns4/peer.example/tcp/22860'), {
    upgrader: {} as Upgrader,
    signal: new AbortController().signal
  })
  await expect(dial).rejects.toThrow('no such name')
  return asked
}

it('unpatched, asks no proxy', async () => {
  expect(await askedOfProxy(tcp(OPTIONS))).toEqual([])
})

it('asks the proxy when the direct dial fails', async () => {
  expect(await askedOfProxy(repairedTcp(() => true, OPTIONS))).toEqual(['peer.example:22860'])
})
