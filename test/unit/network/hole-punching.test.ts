import { setImmediate as turn } from 'node:timers/promises'
import { type DCUtRServiceComponents, dcutr } from '@libp2p/dcutr'
import type { Connection, Startable, Topology } from '@libp2p/interface'
import { defaultLogger } from '@libp2p/logger'
import { multiaddr } from '@multiformats/multiaddr'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { toPeerId } from '../../../src/network/addresses/peer-id.ts'
import { createHolePunching } from '../../../src/network/patches/hole-punching.ts'

const { publicKey } = createKeyPair()

/** Tells the service of a relayed connection to a peer with a public address. No socket is opened. */
async function punch(create: (components: DCUtRServiceComponents) => unknown): Promise<string[]> {
  const steps: string[] = []
  const topologies: Topology[] = []
  const remotePeer = toPeerId(publicKey)
  const direct = multiaddr('/dns4/node.example/tcp/1')
  const components = {
    logger: defaultLogger(),
    registrar: { register: (_: string, topology: Topology) => topologies.push(topology), handle: () => {} },
    peerStore: { get: () => ({ addresses: [{ multiaddr: direct }] }) },
    transportManager: { dialTransportForMultiaddr: () => ({}) },
    connectionManager: {
      openConnection: () => {
        steps.push('dial')
        return { remoteAddr: direct }
      }
    }
  }
  await (create(components as unknown as DCUtRServiceComponents) as Startable).start()
  const remoteAddr = direct.encapsulate(`/p2p/${toPeerId(createKeyPair().publicKey)}/p2p-circuit/p2p/${remotePeer}`)
  const relayed = { remotePeer, remoteAddr, direction: 'inbound', close: async () => void steps.push('close') }
  await topologies[0]?.onConnect?.(remotePeer, relayed as unknown as Connection)
  await turn()
  return steps
}

it('unpatched, DCUtR closes the relayed connection immediately', async () => {
  expect(await punch(dcutr())).toEqual(['dial', 'close'])
})

it('keeps the relayed connection open', async () => {
  expect(await punch(createHolePunching({ admit: async () => publicKey }))).toEqual(['dial'])
})

it('does not dial for a peer that has not passed hello', async () => {
  expect(await punch(createHolePunching({ admit: async () => null }))).toEqual([])
})
