/**
 * Decides whose signatures a proof from an untrusted node needs.
 *
 * Most networks begin with one validator. An id from that time would let the founder prove anything for
 * ever. So a proof that one key could have made does not count, and a trusted node can tell the client a newer id.
 */
import { parseNetworkId } from '../../base/model/network-id.ts'
import type { Settings } from '../options.ts'
import type { VerifyOptions } from '../receipts/verify.ts'

export type ProofSettings = Pick<Settings, 'newerId' | 'recoveries' | 'validators'>

export function proofOptionsOf(settings: ProofSettings, network: string, isUntrusted: boolean): VerifyOptions {
  const { newerId, recoveries, validators } = settings
  if (!isUntrusted) return { network, recoveries, validators }
  // Whoever names a single key in `validators` has chosen to believe it.
  return { network: newerId ?? network, recoveries, validators, refusesLoneKey: validators === undefined }
}

/** Takes the full id that a trusted node has told, unless that node lags behind the id that the client has. */
export function learnId(settings: Settings, told: unknown): void {
  const [own, next] = [settings.newerId ?? settings.network, told].map(parseNetworkId)
  if (next?.named && next.bare === own?.bare && next.named.since > (own.named?.since ?? -1))
    settings.newerId = `${told}`
}
