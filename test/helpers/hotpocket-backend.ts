import { createKeyPair, Signer } from '../../src/base/crypto/index.ts'
import type { HotPocketBackend } from '../../src/users/hotpocket/types.ts'

const signer = new Signer(createKeyPair(Buffer.alloc(32, 6)))

/** Stands for the node behind the HotPocket 0.6 protocol: it accepts every input, and echoes every read. */
export const echoBackend: HotPocketBackend = {
  signer,
  reads: { isEnabled: true, toldSeq: 1, readWithSeq: async (_user, content) => ({ outputs: [content], seq: 1 }) },
  contract: () => ({ id: 'shop', version: '1.0', unl: [signer.publicKey], maxOffset: 10 }),
  lcl: () => ({ ledger_seq_no: 1 }),
  stat: () => ({ ledger_seq_no: 1 }),
  submit(_source, _container, _signature, onStatus) {
    onStatus({ status: 'accepted', seq: 2, hash: '02'.repeat(32) })
    return true
  },
  query: (_user, _query, _signal, reply) => reply([]),
  afterOutputs: (send) => send()
}
