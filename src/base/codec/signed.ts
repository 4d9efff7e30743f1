/**
 * The envelope of every signed message between nodes. It keeps the payload as the exact bytes that were signed, so that
 * a message can be verified and relayed without encoding it again.
 */

import { type Signer, verifySignature } from '../crypto/index.ts'
import type { PublicKey } from '../model/index.ts'
import { bytesToHex, CodecError, checkLength, hexToBytes, KEY_BYTES, SIGNATURE_BYTES } from './canonical.ts'
import * as pb from './pb/consensus.ts'
import { type SigningDomain, signingBytes } from './signing.ts'

/** Exact bytes with the key and signature that vouch for them. */
export interface Signed {
  payload: Uint8Array
  key: PublicKey
  signature: Uint8Array
}

export function signPayload(domain: SigningDomain, payload: Uint8Array, signer: Signer): Signed {
  return { payload, key: signer.publicKey, signature: signer.sign(signingBytes(domain, payload)) }
}

export function isSignatureValid(domain: SigningDomain, signed: Signed): boolean {
  return verifySignature(signed.key, signingBytes(domain, signed.payload), signed.signature)
}

export function toPbSigned(signed: Signed): pb.Signed {
  return {
    payload: signed.payload,
    key: hexToBytes(signed.key, KEY_BYTES, 'key'),
    signature: signed.signature
  }
}

/** @throws CodecError when a part of it is missing or of the wrong length */
export function fromPbSigned(signed: pb.Signed | undefined, name: string): Signed {
  if (signed === undefined) throw new CodecError('malformed', `${name}: there is no signed part`)
  checkLength(signed.signature, SIGNATURE_BYTES, `${name}: signature`)
  return {
    payload: signed.payload,
    key: bytesToHex(signed.key, KEY_BYTES, `${name}: key`),
    signature: signed.signature
  }
}

/** A signed payload on its own, as a forward or a party line message travels. */
export function encodeSigned(signed: Signed): Uint8Array {
  return pb.Signed.encode(toPbSigned(signed))
}
