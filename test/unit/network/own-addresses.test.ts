import os from 'node:os'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { publicFirst } from '../../../src/network/addresses/addresses.ts'
import { SelfInfo, type SelfInfoParts } from '../../../src/network/self-info.ts'
import { startNode } from './helpers.ts'

it('a node names the public address of its machine first, without any peer to confirm it', async () => {
  // These addresses are only listed. The node has no peers, so nothing dials them.
  const listed = ['127.0.0.1', '172.17.0.1', '11.0.0.1'].map((address) => ({ address, family: 'IPv4' }))
  const spy = vi.spyOn(os, 'networkInterfaces').mockReturnValue({ all: listed as os.NetworkInterfaceInfo[] })
  onTestFinished(() => spy.mockRestore())
  const { network } = await startNode(createKeyPair(), { listen: { host: '0.0.0.0' } })
  expect(network.addresses().map((address) => address.split('/')[2])).toEqual(['11.0.0.1', '127.0.0.1', '172.17.0.1'])
})

it('many addresses of IPv6 crowd out neither IPv4 nor a port', () => {
  const at = (...hosts: string[]) => hosts.flatMap((host) => [`/${host}/tcp/1/ws`, `/${host}/tcp/2`])
  expect(publicFirst(at('ip6/::1', 'ip6/2001:db8::1', 'ip6/2001:db8::2', 'ip4/100.64.0.1', 'ip4/203.0.113.7'))).toEqual(
    at('ip4/203.0.113.7', 'ip6/2001:db8::1', 'ip6/::1', 'ip4/100.64.0.1')
  )
})

it('the addresses of many interfaces do not crowd out the relays', () => {
  const listening = Array.from({ length: 20 }, (_, index) => `/ip6/fd00::${index + 1}/tcp/1/ws`)
  const relayed = [1, 2, 3, 4].map((host) => `/ip4/203.0.113.${host}/tcp/1/ws/p2p/relay/p2p-circuit`)
  const info = new SelfInfo({
    self: createKeyPair().publicKey,
    options: {},
    events: { on: () => {} },
    endpoint: { listening: () => listening },
    portMapper: { addresses: () => [] },
    relays: { addresses: () => relayed }
  } as unknown as SelfInfoParts)
  const passedOn = info.addresses().slice(0, 8)
  expect(passedOn.map((address) => address.replace(/\/p2p\/\w+$/, ''))).toEqual([...listening.slice(0, 4), ...relayed])
})
