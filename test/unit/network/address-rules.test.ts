import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { type Libp2p, stop } from '@libp2p/interface'
import { lpStream } from '@libp2p/utils'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { checkToldAddresses, DialGate } from '../../../src/network/addresses/address-rules.ts'
import { toPeerId } from '../../../src/network/addresses/peer-id.ts'
import { assemble } from '../../../src/network/assemble.ts'
import { Contacts, type ContactsParts } from '../../../src/network/peers/contacts.ts'
import { startAttacker } from './attacker.ts'
import { fakeParts, startNode, until } from './helpers.ts'

const about = createKeyPair().publicKey
const id = toPeerId(about)
const relay = toPeerId(createKeyPair().publicKey)

const LOOPBACK = [
  '/ip4/127.0.0.1',
  '/ip4/127.9.9.9',
  '/ip4/0.0.0.1',
  '/ip6/::1',
  '/ip6/::ffff:127.0.0.1',
  '/ip6/::ffff:0:0'
]
const LOOPBACK_NAMES = ['/dns4/localhost', '/dns/LocalHost.', '/dns6/a.localhost', '/dns4/127.0.0.1']
const NAMES = ['/dns4/node.example', '/dns4/p2p']
const OTHERS = ['/ip4/192.0.2.1', '/ip4/10.0.0.1', '/ip6/2001:db8::1']
const HOSTS = [...LOOPBACK, ...LOOPBACK_NAMES, ...NAMES, ...OTHERS]
const FORMS = ['/tcp/1', '/tcp/1/ws', `/tcp/1/p2p/${relay}/p2p-circuit`].map((form) => `${form}/p2p/${id}`)

describe('the rules for addresses', () => {
  it.each([
    { isTrusted: false, isLocal: false, hosts: OTHERS },
    { isTrusted: false, isLocal: true, hosts: [...LOOPBACK, ...OTHERS] },
    { isTrusted: true, isLocal: false, hosts: [...NAMES, ...OTHERS] },
    { isTrusted: true, isLocal: true, hosts: HOSTS }
  ])('depend on who names them (trusted: $isTrusted, local: $isLocal)', ({ hosts, ...source }) => {
    for (const form of FORMS) {
      expect(HOSTS.filter((host) => checkToldAddresses([host + form], about, source, 1).length > 0)).toEqual(hosts)
    }
  })

  it('are those of a stranger at the gate, but for the time of an own dial', async () => {
    const gate = new DialGate()
    const allowed = (): string[] => HOSTS.filter((host) => gate.allows(multiaddr(`${host}/tcp/1/p2p/${relay}`)))
    expect(allowed()).toEqual(OTHERS)
    expect(gate.allows(multiaddr('/ip4/192.0.2.1/tcp/1/http-path/admin/ws'))).toBe(false)
    const during = await gate.whileDialling(multiaddr(`/dns4/p2p${FORMS[2]}`), async () => allowed())
    expect(during).toEqual(['/dns4/p2p', ...OTHERS])
    expect(allowed()).toEqual(OTHERS)
  })

  it('let only the operator send the proxy to a private address, and no library use it', async () => {
    const gate = new DialGate()
    const mayUse = (host: string) => {
      const address = multiaddr(`${host}/tcp/1`)
      return gate.whileDialling(address, async () => gate.mayUseProxy(address))
    }
    gate.noteConfigured('/ip4/10.0.0.2/tcp/22860/ws')
    const hosts = ['/ip4/192.0.2.1', '/dns4/node.example', '/ip4/10.0.0.2', '/ip4/10.0.0.1', '/ip6/::ffff:10.0.0.1']
    expect(await Promise.all(hosts.map(mayUse))).toEqual([true, true, true, false, false])
    expect(gate.mayUseProxy(multiaddr('/ip4/192.0.2.1/tcp/1'))).toBe(false)
  })

  it('let a /dnsaddr name be looked up only for an own dial, which may then go where it leads', async () => {
    const gate = new DialGate()
    const [name, found] = [multiaddr('/dnsaddr/nodes.example'), multiaddr('/dns4/a.example/tcp/1')]
    const resolver = gate.guard({ canResolve: () => true, resolve: async () => [found] })
    const lookUp = async (): Promise<[Multiaddr[], boolean]> => [
      await resolver.resolve(name, {} as never),
      gate.allows(found)
    ]
    expect(await lookUp()).toEqual([[], false])
    expect(await gate.whileDialling(name, lookUp)).toEqual([[found], true])
  })
})

it('a stranger behind a relay on this machine does not count as local', () => {
  const add = vi.fn()
  const contacts = new Contacts(fakeParts<ContactsParts>({}, { book: { add, addresses: () => [] } }))
  const local = '/ip4/127.0.0.1/tcp/1'
  expect(contacts.remember(about, `${local}/p2p/${relay}/p2p-circuit/p2p/${id}`, ['/ip4/127.0.0.1/tcp/2'])).toBe(false)
  expect(contacts.remember(about, local, ['/ip4/127.0.0.1/tcp/2'])).toBe(true)
})

/** Stands for a private service on the node's machine. */
async function openService(): Promise<{ port: number; calls: () => number }> {
  let calls = 0
  const server = createServer((socket) => {
    calls++
    socket.destroy()
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  return { port: (server.address() as AddressInfo).port, calls: () => calls }
}

it('a dial of a library passes the rules, however it comes by its address', async () => {
  const { network, options } = await startNode(createKeyPair())
  await network.stop()
  const { endpoint, store, tasks } = await assemble(options)
  const node: Libp2p = endpoint.node
  onTestFinished(async () => {
    await tasks.stop()
    await stop(node)
    await store.close()
  })
  await node.start()
  const service = await openService()
  const address = multiaddr(`/dns4/localhost/tcp/${service.port}/ws`)
  await expect(node.dial(address)).rejects.toThrow('denied')
  await expect(node.dial(multiaddr(`/ip4/127.0.0.1/tcp/${service.port}`))).rejects.toThrow('denied')
  // identify stores a peer's addresses there, and the relay client dials a relay by its id.
  await node.peerStore.merge(relay, { multiaddrs: [address] })
  await expect(node.dial(relay)).rejects.toThrow('denied')
  expect(service.calls()).toBe(0)
  await expect(endpoint.dial(address, tasks.signal, { force: false })).rejects.toThrow()
  expect(service.calls()).toBe(1)
})

it('a peer that is connected directly gets no hole punching', async () => {
  const [node, service] = [await startNode(createKeyPair()), await openService()]
  const { connection } = await startAttacker(node, true)
  const { bytes } = multiaddr(`/dns4/localhost/tcp/${service.port}/ws`)
  const punch = async (): Promise<void> => {
    const frames = lpStream(await connection.newStream('/libp2p/dcutr'))
    await frames.write(Uint8Array.of(8, 100, 18, bytes.length, ...bytes))
    await frames.read()
  }
  await expect(punch()).rejects.toThrow()
  await until('the peer stays', () => node.network.connected().length === 1)
  expect(service.calls()).toBe(0)
})
