/** The keys of the test harness's users. They follow from a name, so anybody can compute them: they are for tests only. */
import { createHash, createPrivateKey, createPublicKey } from 'node:crypto'
import type { TestUser } from './api.ts'

/** The DER prefix of an ed25519 private key (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex')

const seedOf = (name: string): Buffer => createHash('sha256').update(`user ${name}`).digest()

export function keyPairOf(name: string): TestUser['keyPair'] {
  const seed = seedOf(name)
  const privateKey = createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, seed]), format: 'der', type: 'pkcs8' })
  const publicKey = createPublicKey(privateKey).export({ format: 'der', type: 'spki' }).subarray(-32)
  return { publicKey: publicKey.toString('hex'), secretKey: Uint8Array.of(...seed, ...publicKey) }
}
