import { isKeyPair } from '../base/crypto/index.ts'
import type { Report } from './errors.ts'
import type { RawConfig } from './keys.ts'

/** The first key of each row must not exceed the second. */
const ORDERED_KEYS = [
  ['minroundtime', 'roundtime', ''],
  ['pubmaxsize', 'ledgerbytes', ', so that such an input fits in no ledger'],
  ['useroutputbytes', 'outputbytes', '']
] as const

/** Checks the rules that involve several keys: the key pair, bounds and ports. */
export function crossCheck(raw: RawConfig, report: Report): void {
  if (!isKeyPair(raw.pubkey, Buffer.from(raw.seckey, 'hex'))) {
    const remedy = 'put back the pair that was made together, from a copy of hp.cfg'
    report('key-pair', 'seckey', `seckey does not belong to pubkey: ${remedy}`, 'pubkey')
  }
  for (const [key, bound, effect] of ORDERED_KEYS) {
    if (raw[key] <= raw[bound]) continue
    report('wrong-value', key, `${key} (${raw[key]}) is above ${bound} (${raw[bound]})${effect}: lower it`, bound)
  }
  if ((raw.pubcert === null) !== (raw.pubkeyfile === null)) {
    const [missing, given] = raw.pubcert === null ? ['pubcert', 'pubkeyfile'] : ['pubkeyfile', 'pubcert']
    report('missing-key', missing, `${missing} is missing: wss needs pubcert and pubkeyfile, plain ws neither`, given)
  }
  const taken = new Map<number, string>()
  for (const key of ['peerport', 'tcpport', 'pubport', 'hpport', 'adminport'] as const) {
    const port = raw[key]
    if (port === null) continue
    const other = taken.get(port)
    if (other !== undefined)
      report('wrong-value', key, `${key} and ${other} are both ${port}: give each its own port`, other)
    taken.set(port, key)
  }
}
