import { afterAll, beforeAll } from 'vitest'
import { loadSodium } from '../../src/base/crypto/sodium.ts'
import { VerifierThread } from '../../src/base/crypto/verifier-thread.ts'

/**
 * Remembers libsodium's verdicts during the tests of a file that verifies one chain many times.
 * Each distinct signature, key and message is still verified by the real function, but only once.
 * Threads would bypass that memory, so they give no verdicts.
 */
export function useCachedVerification(): void {
  const sodium = loadSodium()
  if (sodium === null) return
  const verify = sodium.crypto_sign_verify_detached
  const verifyOnThread = VerifierThread.prototype.verify
  beforeAll(() => {
    VerifierThread.prototype.verify = (_, done) => done([])
    const verdicts = new Map<string, boolean>()
    sodium.crypto_sign_verify_detached = (signature, message, key) => {
      // Signatures and keys have fixed lengths, so the concatenation is unambiguous.
      const id = Buffer.concat([signature, key, message]).toString('latin1')
      const verdict = verdicts.get(id) ?? verify(signature, message, key)
      verdicts.set(id, verdict)
      return verdict
    }
  })
  afterAll(() => {
    VerifierThread.prototype.verify = verifyOnThread
    sodium.crypto_sign_verify_detached = verify
  })
}
