// Answers like examples/multisig, but uses `collect`. It counts requests, so that a late node has a state to copy.
import { generateKeyPairSync, sign, verify } from 'node:crypto'
import { serve } from './hp-contract.mjs'

const { privateKey, publicKey } = generateKeyPairSync('ed25519')
const ownKey = publicKey.export({ format: 'jwk' })

serve(async ({ text, bytes }, { party, state }) => {
  state.set('requests', state.get('requests', 0) + 1)
  if (text.startsWith('plain')) return { text, signatures: [] }
  const signed = await party.collect(
    { key: ownKey, signature: sign(null, bytes, privateKey).toString('hex') },
    { accept: ({ key, signature }) => verify(null, bytes, { format: 'jwk', key }, Buffer.from(signature, 'hex')) }
  )
  return { text, signatures: Object.values(signed) }
})
