import { describe, expect, it } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import { DUPLICATE_KEY, DuplicateKeys } from '../../../src/network/peers/duplicate-keys.ts'
import { HELLO_PROTOCOL } from '../../../src/network/peers/hello.ts'
import { sayHello } from '../../helpers/say-hello.ts'
import { startAttacker } from '../../unit/network/attacker.ts'
import { createKeyPairs, NETWORK_ID, startNode, until } from '../../unit/network/helpers.ts'

const KEY = '11'.repeat(32)

describe('a key', () => {
  it('that is started again and again is used once', () => {
    const twins = new DuplicateKeys(10)
    for (const instance of ['a', 'a', 'b', 'b', 'c', 'd', 'e', 'f']) expect(twins.meet(KEY, instance)).toBe(false)
    expect(twins.list()).toEqual([])
  })

  it('is used twice when its starts come in turns', () => {
    const twins = new DuplicateKeys(10)
    expect(['a', 'b', 'a', 'a'].map((instance) => twins.meet(KEY, instance))).toEqual([false, false, false, false])
    expect(twins.isDuplicate(KEY)).toBe(false)
    expect(twins.meet(KEY, 'b')).toBe(true)
    expect(twins.list()).toEqual([KEY])
    expect(twins.meet(KEY, 'a')).toBe(false)
    expect(twins.meet('22'.repeat(32), 'a')).toBe(false)
  })

  it('is forgotten when one of the two has stopped, and when many others come', () => {
    let nowMs = 0
    const twins = new DuplicateKeys(2, () => nowMs)
    for (const instance of ['a', 'b', 'a', 'b']) twins.meet(KEY, instance)
    nowMs = 500_000
    expect(twins.isDuplicate(KEY)).toBe(true)
    twins.refuse(KEY)
    nowMs = 1_000_000
    expect(twins.isDuplicate(KEY)).toBe(true)
    nowMs = 1_200_000
    expect(twins.isDuplicate(KEY)).toBe(false)
    expect(twins.meet(KEY, 'b')).toBe(false)
    expect(twins.meet(KEY, 'a')).toBe(false)
    expect(twins.meet(KEY, 'b')).toBe(true)
    for (const key of ['22', '33']) twins.meet(key.repeat(32), 'a')
    expect(twins.list()).toEqual([])
  })
})

describe('two nodes with one key', { timeout: 60_000 }, () => {
  it('are noticed by a third; one of them stays, and the other one is told', async () => {
    const [own, copied] = createKeyPairs(2)
    if (own === undefined || copied === undefined) throw new Error('unreachable')
    const third = await startNode(own)
    const twins = [
      await startNode(copied, { peers: [third.address] }),
      await startNode(copied, { peers: [third.address] })
    ]
    await until('the third to notice', () => third.network.duplicateKeys().includes(copied.publicKey), 30_000)
    await until('the word to one of them', () =>
      twins.some(
        ({ network }) => network.peer(own.publicKey).lastError?.includes('another node with your key') === true
      )
    )
    expect(third.network.connected()).toEqual([copied.publicKey])
    // Both, the one that stays as well.
    await until('the word to both of them', () =>
      twins.every(({ network }) => network.duplicateKeys().includes(copied.publicKey))
    )
  })
})

it('a node whose key was used twice is back soon after its connections have died', { timeout: 60_000 }, async () => {
  const [own, copied] = createKeyPairs(2) as [KeyPair, KeyPair]
  const limits = { suspectPeerAfterMs: 4000, silentPeerTimeoutMs: 60_000 }
  const third = await startNode(own, { limits })
  const twins = [await startAttacker(third, true, { pair: copied }), await startAttacker(third, true, { pair: copied })]
  // The last connection stays open, and nothing comes on it.
  for (const twin of twins) await twin.connectAgain()
  await until('the third to notice', () => third.network.duplicateKeys().includes(copied.publicKey))
  const node = await startNode(copied, { peers: [third.address], limits })
  await until('it is connected', () => node.network.connected().includes(own.publicKey), 30_000)
})

it('a node believes members that its key is used twice, and no stranger', { timeout: 60_000 }, async () => {
  const [own, member, stranger] = createKeyPairs(3) as [KeyPair, KeyPair, KeyPair]
  const { publicKey } = own
  const node = await startNode(own, { validators: () => [publicKey, member.publicKey] })
  for (const pair of [stranger, member]) {
    const { connection } = await startAttacker(node, false, { pair })
    const self = { networkId: NETWORK_ID, publicKey: pair.publicKey, description: node.options.node.describe() }
    await sayHello(await connection.newStream(HELLO_PROTOCOL), self, publicKey, {}, DUPLICATE_KEY)
    await until('it is connected', () => node.network.connected().includes(pair.publicKey))
    expect(node.network.duplicateKeys()).toEqual(pair === member ? [publicKey] : [])
  }
  expect(node.lines().filter(({ msg }) => msg.startsWith('another node uses the key of this node'))).toHaveLength(1)
})
