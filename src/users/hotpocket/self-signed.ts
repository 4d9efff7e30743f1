/**
 * HotPocket's clients connect only by TLS, so a node without a configured certificate creates a self-signed one for
 * `hpport`. Node.js can read X.509 certificates but cannot create them, so this file encodes a minimal one (RFC 5280)
 * in DER.
 */
import { createHash, generateKeyPairSync, randomBytes, sign, X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import type { Logger } from 'pino'
import { replaceFile } from '../../base/util/durable-file.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { readCertificate, type TlsPaths } from '../server/certificate.ts'
import { ListenError, type TlsFiles } from '../server/port.ts'

const TAG = {
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  oid: 0x06,
  utf8: 0x0c,
  utcTime: 0x17,
  time: 0x18,
  sequence: 0x30,
  set: 0x31,
  keyIdentifier: 0x80,
  dnsName: 0x82,
  ipAddress: 0x87,
  version: 0xa0,
  extensions: 0xa3
}
const OID = {
  commonName: '550403',
  subjectKeyId: '551d0e',
  subjectAltName: '551d11',
  authorityKeyId: '551d23',
  ecdsaWithSha256: '2a8648ce3d040302'
}
const NOT_BEFORE = '200101000000Z'
/** RFC 5280 reserves this date for a certificate that never expires. */
const NOT_AFTER = '99991231235959Z'

/** Reads the node's own certificate, and makes one at the first start. @throws ListenError */
export async function loadOrCreateCertificate(paths: TlsPaths, log: Logger): Promise<TlsFiles> {
  const { certPath, keyPath } = paths
  try {
    const files = await readCertificate(paths)
    if (files.cert.length === 0 || files.key.length === 0) throw new Error('a file is empty')
    createSecureContext(files)
    return files
  } catch (error) {
    if (errorCodeOf(error) !== 'ENOENT' || (error as NodeJS.ErrnoException).path !== certPath) {
      const problem = `${certPath} and ${keyPath} are not a usable certificate for hpport (${messageOf(error)})`
      throw new ListenError('BAD_CERTIFICATE', `${problem}: delete both, and the node makes new ones`)
    }
  }
  const files = createSelfSigned()
  try {
    // The certificate is written last, so that a crash never leaves it without its key.
    await replaceFile(keyPath, files.key)
    await replaceFile(certPath, files.cert)
  } catch (error) {
    log.warn(`${certPath} cannot be written (${errorCodeOf(error)}): hpport has another certificate after each start`)
  }
  return files
}

/** The key is on P-256, because browsers do not take ed25519 certificates. */
export function createSelfSigned(): TlsFiles {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const algorithm = sequence(oid(OID.ecdsaWithSha256))
  const key = publicKey.export({ type: 'spki', format: 'der' })
  // A client that trusts several certificates finds each by its subject and key identifier, so both must be unique.
  const keyId = createHash('sha256').update(key).digest().subarray(0, 20)
  const commonName = Buffer.from(`hp-p2p ${keyId.toString('hex')}`)
  const name = sequence(der(TAG.set, sequence(oid(OID.commonName), der(TAG.utf8, commonName))))
  const hosts = sequence(der(TAG.dnsName, Buffer.from('localhost')), der(TAG.ipAddress, Buffer.of(127, 0, 0, 1)))
  const body = sequence(
    der(TAG.version, der(TAG.integer, Buffer.of(2))),
    // The leading 1 keeps the serial number positive and its encoding minimal.
    der(TAG.integer, Buffer.of(1), randomBytes(15)),
    algorithm,
    name,
    sequence(der(TAG.utcTime, Buffer.from(NOT_BEFORE)), der(TAG.time, Buffer.from(NOT_AFTER))),
    name,
    key,
    der(
      TAG.extensions,
      sequence(
        extension(OID.subjectKeyId, der(TAG.octets, keyId)),
        extension(OID.authorityKeyId, sequence(der(TAG.keyIdentifier, keyId))),
        extension(OID.subjectAltName, hosts)
      )
    )
  )
  const certificate = sequence(body, algorithm, der(TAG.bits, Buffer.of(0), sign('sha256', body, privateKey)))
  return { cert: new X509Certificate(certificate).toString(), key: privateKey.export({ type: 'pkcs8', format: 'pem' }) }
}

function extension(id: string, value: Buffer): Buffer {
  return sequence(oid(id), der(TAG.octets, value))
}

function sequence(...parts: Buffer[]): Buffer {
  return der(TAG.sequence, ...parts)
}

function oid(hex: string): Buffer {
  return der(TAG.oid, Buffer.from(hex, 'hex'))
}

/** Encodes one DER element of less than 64 KiB. */
function der(tag: number, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  return Buffer.concat([Buffer.of(tag, ...derLength(length)), content])
}

function derLength(length: number): number[] {
  if (length < 0x80) return [length]
  if (length < 0x100) return [0x81, length]
  return [0x82, length >> 8, length & 0xff]
}
