/**
 * Checks the validity dates of the TLS certificate chain on the users' port, so that the operator is warned before it
 * expires.
 */

import { X509Certificate } from 'node:crypto'
import { DAY_MS } from '../../base/util/duration.ts'

/**
 * A certificate is about to expire in the last tenth of its life, but at most 14 days before its end. Automatic renewal
 * happens much earlier.
 */
const NEAR_END = { share: 0.1, mostMs: 14 * DAY_MS }
/** As for OpenSSL, a certificate that is commented out does not count. */
const PEM = /^-----BEGIN CERTIFICATE-----\s*$[\s\w+/=]+^-----END CERTIFICATE-----/gm

export interface DateFault {
  /** False while users can still connect. */
  isInvalid: boolean
  found: string
  advice: string
}

const RENEW = 'renew it; the node loads a new pubcert within a minute'

function findFault(pem: string, what: string, nowMs: number): DateFault | null {
  const { validFrom, validTo } = new X509Certificate(pem)
  const [fromMs, toMs] = [Date.parse(validFrom), Date.parse(validTo)]
  const refusal = 'clients that check it refuse to connect'
  if (nowMs > toMs) return { isInvalid: true, found: `${what} expired on ${validTo}, so ${refusal}`, advice: RENEW }
  if (nowMs < fromMs) {
    const found = `${what} is not valid before ${validFrom}, so ${refusal}`
    return { isInvalid: true, found, advice: 'check the clocks of this machine and of the one that issued it' }
  }
  const isNearEnd = toMs - nowMs < Math.min(NEAR_END.mostMs, NEAR_END.share * (toMs - fromMs))
  return isNearEnd ? { isInvalid: false, found: `${what} expires on ${validTo}`, advice: RENEW } : null
}

/** Returns the worst fault in the dates of a PEM chain that TLS has accepted, or null. */
export function findDateFault(chain: Buffer | string, nowMs = Date.now()): DateFault | null {
  const faults = (chain.toString().match(PEM) ?? []).flatMap((pem, index) => {
    const what = index === 0 ? 'the certificate for users' : `certificate ${index + 1} in the chain for users`
    return findFault(pem, what, nowMs) ?? []
  })
  return faults.find(({ isInvalid }) => isInvalid) ?? faults[0] ?? null
}
