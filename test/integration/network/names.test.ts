import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { helloForStranger } from '../../../src/network/peers/restriction.ts'
import type { HelloInfo } from '../../../src/network/types.ts'
import { startNode, waitReady } from '../../unit/network/helpers.ts'

it.each([
  ['paris', 'paris'],
  ['run `rm`\x1b[2J', undefined],
  ['3e4a4e', undefined]
])(
  'a validator that announces %j is known as %s, also while absent and after a restart',
  { timeout: 60_000 },
  async (name, known) => {
    const [own, other] = [createKeyPair(), createKeyPair()]
    const validators = () => [own.publicKey, other.publicKey]
    const startMs = Date.now()
    const node = await startNode(own, { validators })
    const peer = await startNode(other, { validators, peers: [node.address], description: { name } })
    await waitReady(node.network, [other.publicKey])
    expect(node.network.peer(other.publicKey).claimedName).toBe(known)
    for (const { network } of [peer, node]) await network.stop()
    const { network } = await startNode(own, { validators, dataDir: node.options.dataDir })
    expect(network.peer(other.publicKey).claimedName).toBe(known)
    expect(network.peer(other.publicKey).lastSeenMs).toBeGreaterThan(startMs)
  }
)

it('a closed node tells a stranger no name', () => {
  expect(helloForStranger({ name: 'paris' } as HelloInfo, {} as HelloInfo).name).toBeUndefined()
})
