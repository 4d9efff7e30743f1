import { publicKeyFromRaw } from '@libp2p/crypto/keys'
import { peerIdFromPublicKey } from '@libp2p/peer-id'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { toPublicKey } from '../../../src/network/index.ts'

it('names no peer whose key anybody can claim to have', () => {
  const { publicKey } = createKeyPair()
  const idOf = (key: string) => peerIdFromPublicKey(publicKeyFromRaw(Buffer.from(key, 'hex')))
  expect(toPublicKey(idOf(publicKey))).toBe(publicKey)
  expect(toPublicKey(idOf('00'.repeat(32)))).toBeNull()
  expect(toPublicKey(idOf(`01${'00'.repeat(30)}80`))).toBeNull()
})
