import { openSignedInput } from '../../src/base/codec/index.ts'
import type { Signer } from '../../src/base/crypto/index.ts'
import type { LedgerInput } from '../../src/base/model/index.ts'

/** An input in a JSON container, as a ledger has it. */
export function signInput(signer: Signer, text: string, nonce: number, maxSeq: number): LedgerInput<'signed'> {
  const content = Buffer.from(JSON.stringify({ input: text, nonce, max_ledger_seq_no: maxSeq }))
  return { user: signer.publicKey, content, untilSeq: 0, ...openSignedInput(content, signer.sign(content)) }
}
