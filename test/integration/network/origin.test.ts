/** Peers that come in through a forwarder on the node's own machine. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { DialBack } from '../../../src/base/codec/pb/network.ts'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { examineClaimed } from '../../../src/operator/diagnosis/announced.ts'
import { examineReach } from '../../../src/operator/diagnosis/network.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { openDeadPort, startNode, until } from '../../unit/network/helpers.ts'

/** Passes TCP on to the port, and adds the header to the first request. */
async function openForwarder(port: number, header = ''): Promise<string> {
  const server = createServer((caller) =>
    caller.once('data', (head) => {
      const node = connect(port, '127.0.0.1')
      node.write(String(head).replace('\r\n', `\r\n${header}`))
      caller.pipe(node).pipe(caller)
      for (const each of [caller, node]) each.on('error', () => [caller.destroy(), node.destroy()])
    })
  ).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  return `/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}/ws`
}

it.each([
  ['a neighbour', '', [], true],
  ['a stranger behind a reverse proxy', 'X-Forwarded-For: 127.0.0.1\r\n', [], false],
  // Nobody dials this name, because the peer stays connected until it stops.
  ['a stranger behind an announced forwarder', '', ['/dns4/node.invalid/tcp/443/wss'], false]
])('is called at a local port only if it is a neighbour: %s', async (_, header, announce, isLocal) => {
  const wsPort = await findFreePort()
  const node = await startNode(createKeyPair(), { announce, listen: { wsPort } })
  const service = `/ip4/127.0.0.1/tcp/${await openDeadPort()}/ws`
  const peers = [await openForwarder(wsPort, header)]
  const { network } = await startNode(createKeyPair(), { announce: [service], peers })
  await until('they meet', () => node.network.connected().length + network.connected().length === 2)
  expect(node.network.peer(network.publicKey).addresses.length > 0).toBe(isLocal)
  const dialBack = network.request(node.network.publicKey, 'dial-back', DialBack.encode({ addresses: [service] }))
  expect(await dialBack.then(() => 'dialled').catch(({ code }) => code)).toBe(isLocal ? 'dialled' : 'refused')
})

it('doctor does not tell a node behind a reverse proxy to wait for a dial-back that never comes', async () => {
  const wsPort = await findFreePort()
  await startNode(createKeyPair(), { listen: { wsPort } })
  const peers = [await openForwarder(wsPort, 'Via: caddy\r\n')]
  const { network } = await startNode(createKeyPair(), { peers, reachability: 'auto' })
  await until('they meet', () => network.connected().length === 1)
  const { found } = examineReach(network.reachability(), network.peers())
  expect(found).toContain('do not see its address')
})

it('doctor confirms an announced address only when a peer has come in by it', async () => {
  const wsPort = await findFreePort()
  const [announced, other] = [await openForwarder(wsPort), await openForwarder(wsPort)]
  const { network } = await startNode(createKeyPair(), { announce: [announced], listen: { wsPort } })
  const verdictAfter = async (address: string) => {
    const peer = await startNode(createKeyPair(), { peers: [address] })
    await until('they meet', () => network.connected().includes(peer.network.publicKey))
    return await examineClaimed(network.reachability())
  }
  expect(await verdictAfter(other)).toMatchObject({
    state: 'note',
    found: expect.stringContaining(`only by ${other}`)
  })
  expect(await verdictAfter(announced)).toMatchObject({ state: 'ok', found: expect.stringContaining(announced) })
})

it.each([
  ['/ip4/203.0.113.1/tcp/22860/ws', '/ip4/203.0.113.2/tcp/22860/ws', 'warning'],
  ['/ip4/203.0.113.1/tcp/22860/ws', '/ip4/203.0.113.1/tcp/22861/ws', 'warning'],
  ['/ip4/203.0.113.1/tcp/22860/ws', '/ip4/10.0.0.1/tcp/22860/ws', 'note'],
  ['/dns4/a.example/tcp/443/wss', '/ip4/203.0.113.1/tcp/443/tls/ws', 'ok'],
  ['/dns4/a.example/tcp/443/wss', '/dns/a.example/tcp/443/wss', 'ok'],
  ['/dns4/a.example/tcp/443/wss', '/ip4/203.0.113.2/tcp/443/wss', 'warning']
])('doctor judges %s, with a peer that has dialled %s: %s', async (address, dialled, state) => {
  const reach = { source: 'announce' as const, addresses: [address], dialledAt: [dialled] }
  expect(await examineClaimed(reach, async () => [{ address: '203.0.113.1' }])).toMatchObject({ state })
})
