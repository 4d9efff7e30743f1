import { setImmediate as immediate } from 'node:timers/promises'
import { pino } from 'pino'
import { expect, it } from 'vitest'
import type { PeerChanges } from '../../../../src/contract/index.ts'
import { connectContractPeers } from '../../../../src/engine/replication/execution/contract-peers.ts'

/** A fake network, in which a peer's key is its host name. */
function setUp(choosesPeers: boolean) {
  const connected = new Set(['old'])
  const runner = { onPeerChanges: (_: PeerChanges) => {} }
  const network = {
    connected: () => [...connected],
    disconnect: (key: string) => void connected.delete(key),
    connect: async (address: string) => {
      const key = address.split('/')[2] as string
      if (key === 'down') throw new Error('refused')
      connected.add(key)
      return key
    }
  }
  const chain = { isValidator: (key: string) => key === 'validator' }
  connectContractPeers({
    config: { contract: { choosesPeers } },
    runner,
    network,
    chain,
    log: pino({ level: 'silent' })
  })
  return async (add: string[], remove: PeerChanges['remove'] = []) => {
    runner.onPeerChanges({ add, remove })
    await immediate()
    return [...connected]
  }
}

it('a contract changes no peers unless the operator allows it', async () => {
  expect(await setUp(false)(['new:1'], '*')).toEqual(['old'])
})

it('a contract drops only the peers that it has added, and no validator', async () => {
  const change = setUp(true)
  expect(await change(['old:1', 'validator:1', 'a:1', 'b:1', 'down:1', '/unix/x'])).toEqual([
    'old',
    'validator',
    'a',
    'b'
  ])
  expect(await change([], ['a:1'])).toEqual(['old', 'validator', 'b'])
  expect(await change(['c:1'], '*')).toEqual(['old', 'validator', 'c'])
})

it('a contract adds at most 128 peers', async () => {
  expect(await setUp(true)(Array.from({ length: 200 }, (_, index) => `peer${index}:1`))).toHaveLength(1 + 128)
})
