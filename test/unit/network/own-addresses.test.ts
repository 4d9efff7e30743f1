import os from 'node:os'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/crypto/index.js'
import { publicFirst } from '../../../src/network/addresses/addresses.js'
import { startNode } from './helpers.js'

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
