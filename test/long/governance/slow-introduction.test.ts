import { setTimeout as delay } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { askForInvitation } from '../../../src/network/protocols/invitation.ts'
import { startNode } from '../../unit/network/helpers.ts'

it('a new node that is near the relay waits for its introduction to a distant inviter', async () => {
  const genesis = Buffer.from('the genesis')
  const guests = new Set<string>()
  const { options } = await startNode(createKeyPair())
  const relay = await startNode(createKeyPair(), {
    restrict: true,
    node: {
      ...options.node,
      invitation: () => genesis,
      isGuest: (key) => guests.has(key),
      // Six round trips of 2 s, and a lost packet.
      introduce: (_, from) => delay(16_000).then(() => void guests.add(from))
    }
  })
  const asking = { keyPair: createKeyPair(), introduction: Buffer.from('a claim'), timeoutMs: 5000 }
  expect(Buffer.from((await askForInvitation(relay.address, asking)).invitation)).toEqual(genesis)
})
