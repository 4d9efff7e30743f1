import { encodeRequestBatch, openBatch } from '../../src/base/codec/index.ts'
import type { Signer } from '../../src/base/crypto/index.ts'
import type { Hash } from '../../src/base/model/index.ts'
import type { BatchInput } from '../../src/consensus/request-batches.ts'

export interface BatchParts {
  networkId: Hash
  expiryMs: number
  nonce?: number
  isIdempotent?: boolean
  messages?: string[]
}

/** A signed batch of requests, as a ledger has it. */
export function signRequests(signer: Signer, { nonce = 0, messages = ['pay 1'], ...rest }: BatchParts): BatchInput {
  const counter = Buffer.alloc(16)
  counter.writeUInt32BE(nonce, 12)
  const texts = messages.map((text) => Buffer.from(text))
  const content = encodeRequestBatch({ ...rest, nonce: counter, isRaw: false, messages: texts })
  const user = signer.publicKey
  return openBatch(user, content, signer.sign(content))
}
