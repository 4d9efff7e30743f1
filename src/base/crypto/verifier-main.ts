/** The program of `VerifierThread`. Each message holds several signatures, and is answered with a verdict for each. */
import { parentPort } from 'node:worker_threads'
import { PUBLIC_KEY_BYTES, SIGNATURE_BYTES, verifySignature } from './keys.ts'
import type { VerifierJob, VerifierReply } from './verifier-thread.ts'

const CONTENT_AT = PUBLIC_KEY_BYTES + SIGNATURE_BYTES

parentPort?.on('message', ({ id, buffer, sizes }: VerifierJob) => {
  let at = 0
  const verdicts = sizes.map((size) => {
    const item = Buffer.from(buffer, at, size)
    at += size
    const key = item.toString('hex', 0, PUBLIC_KEY_BYTES)
    return verifySignature(key, item.subarray(CONTENT_AT), item.subarray(PUBLIC_KEY_BYTES, CONTENT_AT))
  })
  parentPort?.postMessage({ id, verdicts } satisfies VerifierReply)
})
