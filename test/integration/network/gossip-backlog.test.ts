import { randomBytes } from 'node:crypto'
import { expect, it, vi } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import { Gossip } from '../../../src/network/gossip/gossip.ts'
import { startAttacker } from '../../unit/network/attacker.ts'
import { createKeyPairs, startNode, until } from '../../unit/network/helpers.ts'

it('gossip that strangers do not read has a common bound', { timeout: 60_000 }, async () => {
  const [pair] = createKeyPairs(1) as [KeyPair]
  // Four messages fit even if no byte of them has left, as on a busy machine. Eight do not.
  const limits = { maxUnsentGossipBytes: 2_200_000 }
  const node = await startNode(pair, { validators: () => [pair.publicKey], limits })
  const { network } = node
  const first = await (await startAttacker(node, true)).neglectGossip()
  await until('it is subscribed', () => network.subscribers('consensus').length === 1)
  for (let count = 0; count < 4; count++) await network.publish('consensus', randomBytes(500_000))
  const second = await (await startAttacker(node, true)).neglectGossip()
  await until('both are subscribed', () => network.subscribers('consensus').length === 2)
  for (let count = 0; count < 4; count++) await network.publish('consensus', randomBytes(500_000))
  await until('the slower one is cut', () => first.status !== 'open')
  expect(second.status).toBe('open')
})

it('a message for many of them counts once', { timeout: 60_000 }, async () => {
  const [pair] = createKeyPairs(1) as [KeyPair]
  const limits = { maxUnsentGossipBytes: 3_000_000 }
  const node = await startNode(pair, { validators: () => [pair.publicKey], limits })
  const { network } = node
  const slow = [await startAttacker(node, true), await startAttacker(node, true), await startAttacker(node, true)]
  const streams = await Promise.all(slow.map((attacker) => attacker.neglectGossip()))
  await until('they are subscribed', () => network.subscribers('consensus').length === 3)
  for (let count = 0; count < 4; count++) await network.publish('consensus', randomBytes(500_000))
  const look = vi.spyOn(Gossip.prototype, 'cutSlowest')
  await until('it has looked', () => look.mock.calls.length > 1)
  look.mockRestore()
  expect(streams.filter(({ status }) => status === 'open')).toHaveLength(3)
})
