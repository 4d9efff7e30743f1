import { randomBytes } from 'node:crypto'
import { LIMITS } from '../base/codec/limits.ts'
import { objectKey, switchKey, textKey } from './specs.ts'

/** Founders who make their directories apart arrive at one genesis with it. It hides the patch, but confirms a guess. */
export const PUBLIC_SALT = 'none'

export const drawPatchSalt = (): string => randomBytes(16).toString('hex')

/** The keys of hp.cfg that matter only to a contract with the interface `hotpocket`. */
export const hotpocketKeys = {
  patch: objectKey({
    scope: 'network',
    doc: 'Under the interface `hotpocket`: additional fields of the initial patch.cfg.'
  }),
  patchsalt: textKey({
    what: 'a string',
    max: LIMITS.patchSaltBytes,
    fallback: PUBLIC_SALT,
    scope: 'network',
    doc: 'Under the interface `hotpocket`: a secret that keeps receipts from confirming a guess at patch.cfg. `new` draws it for a lone founder.'
  }),
  contractkey: switchKey({
    fallback: false,
    doc: 'Give a `hotpocket` contract this node’s secret key. The contract can then vote as this node.'
  }),
  contractpeers: switchKey({
    fallback: false,
    doc: 'Connect to the addresses that a `hotpocket` contract names with `updatePeers`.'
  })
}
