import type { ClientRequest } from 'node:http'
import { describe, expect, it, onTestFinished } from 'vitest'
import { TrustedProxies } from '../../../src/base/util/rates/proxies.ts'
import { CONFIG_KEYS } from '../../../src/config/index.ts'
import { createSelfSigned } from '../../../src/users/hotpocket/self-signed.ts'
import { CloseCode } from '../../../src/users/index.ts'
import { RawUser, startServer } from './helpers.ts'

describe('the address of a client', () => {
  const proxies = new TrustedProxies(['10.0.0.0/24', 'fd00::1'])

  it.each([
    ['is the one that a trusted proxy names', '10.0.0.5', '203.0.113.7', '203.0.113.7'],
    ['is not what a stranger says', '10.0.1.5', '203.0.113.7', '10.0.1.5'],
    ['is not what the client said to the proxy', '10.0.0.5', '198.51.100.1, 10.0.0.9, 203.0.113.7', '203.0.113.7'],
    ['passes through several trusted proxies', 'fd00::1', '198.51.100.1,203.0.113.7, 10.0.0.9', '203.0.113.7'],
    ['is found on a socket for IPv6 and IPv4', '::ffff:10.0.0.5', '203.0.113.7', '203.0.113.7'],
    ['has no port', '10.0.0.5', '203.0.113.7:4711', '203.0.113.7'],
    ['has no brackets', '10.0.0.5', '[2001:db8::7]:4711', '2001:db8::7'],
    ["is the proxy's if that names none", '10.0.0.5', '', '10.0.0.5'],
    ['is not sought beyond what is no address', '10.0.0.5', '198.51.100.1, unknown', '10.0.0.5'],
    ['is empty for a socket that is gone', '', '203.0.113.7', '']
  ])('%s', (_, remote, header, client) => {
    expect(proxies.findClient(remote, header)).toBe(client)
  })

  it('is also named by a proxy on this machine that has reached localhost over IPv6', () => {
    expect(new TrustedProxies(['127.0.0.1']).findClient('::1', '203.0.113.7')).toBe('203.0.113.7')
    expect(proxies.findClient('::1', '203.0.113.7')).toBe('::1')
  })
})

it.each(['proxy.example.org', '10.0.0.0/33', '10.0.0.0/', '::/129', '0.0.0.0/0', 7])(
  'pubproxies refuses %s',
  (entry) => {
    expect(() => CONFIG_KEYS.pubproxies.read([entry])).toThrow(/^entry 1 /)
  }
)

describe.each([
  ['ws', {}],
  ['wss', { tls: createSelfSigned() }]
])('the limits by address over %s', (_, options) => {
  async function start(proxies: string[], limits: object) {
    const { server, url } = await startServer({ ...options, proxies, limits })
    onTestFinished(() => server.stop())
    return (address: string) =>
      new RawUser(url, undefined, { rejectUnauthorized: false, headers: { 'X-Forwarded-For': address } })
  }

  it("count a trusted proxy's clients one by one", async () => {
    const connect = await start(['127.0.0.1'], { connectionsPerAddress: 1, addressConnectionsPerSecond: 1e6 })
    for (const address of ['203.0.113.1', '203.0.113.2', '2001:db8::1']) await connect(address).answer()
    for (const address of ['198.51.100.1, 203.0.113.1', '2001:db8::2'])
      expect((await connect(address).closed).code).toBe(CloseCode.tooManyFromAddress)
  })

  it('ignore the header from anybody else', async () => {
    const connect = await start(['10.0.0.5'], { connectionsPerAddress: 1, addressConnectionsPerSecond: 1e6 })
    await connect('203.0.113.1').answer()
    expect((await connect('203.0.113.2').closed).code).toBe(CloseCode.tooManyFromAddress)
  })
})

it("the rate of new connections counts a proxy's clients one by one", async () => {
  const limits = { connectionsPerAddress: 1, addressConnectionsPerSecond: 1 }
  const { server, url } = await startServer({ proxies: ['127.0.0.1'], limits, now: () => 0 })
  onTestFinished(() => server.stop())
  const connect = (address: string) => new RawUser(url, undefined, { headers: { 'X-Forwarded-For': address } })
  for (const address of ['203.0.113.1', '203.0.113.2']) await connect(address).challenge()
  expect((await connect('203.0.113.1').closed).code).toBe(CloseCode.tooManyNew)
})

it("a client cannot push the proxy's header out with a flood of its own", async () => {
  const limits = { connectionsPerAddress: 1, addressConnectionsPerSecond: 1e6 }
  const { server, url } = await startServer({ proxies: ['127.0.0.1'], limits })
  onTestFinished(() => server.stop())
  const connect = (address: string) =>
    new RawUser(url, undefined, {
      finishRequest: (request: ClientRequest) =>
        request.setHeader('a', Array(1500).fill('b')).setHeader('X-Forwarded-For', address).end()
    })
  for (const address of ['203.0.113.1', '203.0.113.2']) expect(await connect(address).challenge()).toHaveLength(64)
})
