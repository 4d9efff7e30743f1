import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/crypto/index.js'
import { quickDir } from '../../helpers/quick-dir.js'
import { startNode, until } from './helpers.js'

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
