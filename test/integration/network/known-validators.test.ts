import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { findFreeRow } from '../../helpers/ports.ts'
import { quickDir } from '../../helpers/quick-dir.ts'
import { startNode, until, waitReady } from '../../unit/network/helpers.ts'

it('a node with a new key finds the validators that had dialled it, and remembers no stranger', async () => {
  const dataDir = await mkdtemp(join(quickDir(), 'hp-network-'))
  const [validator, stranger] = [await startNode(createKeyPair()), await startNode(createKeyPair())]
  const validators = () => [validator.network.publicKey]
  const before = await startNode(createKeyPair(), { dataDir, validators })
  for (const { network } of [validator, stranger]) await network.connect(before.address)
  await until('both are connected', () => before.network.connected().length === 2)
  await Promise.all([before.network.stop(), stranger.network.stop()])
  const { network } = await startNode(createKeyPair(), { dataDir, validators })
  expect(network.peer(validator.network.publicKey).addresses).not.toEqual([])
  expect(network.peer(stranger.network.publicKey).addresses).toEqual([])
  await until('it has found the validator', () => network.connected().includes(validator.network.publicKey))
})

it.each([2, 3])("%i validators that come back at each other's addresses find each other", async (count) => {
  const first = await findFreeRow(count)
  const machines = await Promise.all(
    Array.from({ length: count }, async () => ({
      keys: createKeyPair(),
      dataDir: await mkdtemp(join(quickDir(), 'hp-network-'))
    }))
  )
  const unl = machines.map(({ keys }) => keys.publicKey)
  const startAll = (shift: number) =>
    Promise.all(
      machines.map(({ keys, dataDir }, index) =>
        startNode(keys, { dataDir, validators: () => unl, listen: { wsPort: first + ((index + shift) % count) } })
      )
    )
  const before = await startAll(0)
  for (const [index, { network }] of before.entries())
    for (const { address } of before.slice(index + 1)) await network.connect(address)
  await Promise.all(before.map(({ network }) => waitReady(network, unl)))
  await Promise.all(before.map(({ network }) => network.stop()))
  const after = await startAll(1)
  await Promise.all(after.map(({ network }) => waitReady(network, unl)))
  for (const { network } of after) expect(network.connected()).toHaveLength(count - 1)
})
