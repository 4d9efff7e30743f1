import { decodeCanonical } from '../../src/base/codec/canonical.ts'
import { certificateFromPb, certificateToPb, LIMITS } from '../../src/base/codec/index.ts'
import * as pb from '../../src/base/codec/pb/ledger.ts'
import type { Certificate, Hash, PublicKey } from '../../src/base/model/index.ts'
import { checkCertificateSignatures } from '../../src/storage/ledger/certificate.ts'

/** A node encodes a certificate only within a ledger's record. @throws CodecError */
export function encodeCertificate(certificate: Certificate, unl: readonly PublicKey[]): Uint8Array {
  return pb.Certificate.encode(certificateToPb(certificate, unl))
}

/** The signatures are not verified here. @throws CodecError */
export function decodeCertificate(bytes: Uint8Array, unl: readonly PublicKey[]): Certificate {
  const message = decodeCanonical(pb.Certificate, bytes, {
    maxBytes: LIMITS.certificateBytes,
    name: 'certificate',
    limits: { signatures: LIMITS.validators }
  })
  return certificateFromPb(message, unl)
}

/** True when `checkCertificateSignatures` finds nothing. */
export function verifyCertificate(
  certificate: Certificate,
  unl: readonly PublicKey[],
  q: number,
  networkId: Hash
): boolean {
  return checkCertificateSignatures(certificate, unl, q, networkId) === null
}
