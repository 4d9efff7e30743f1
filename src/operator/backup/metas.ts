/** The small values of the ledger store that a backup carries: approvals, guests, and the progress of webhooks. */
import type { PublicKey } from '../../base/model/index.ts'
import { prefixOf } from '../../base/model/network-id.ts'
import { WEBHOOKS_META } from '../../base/model/webhook.ts'

/** A restore only lists these. The operator may have withdrawn any of them since the backup. */
export const APPROVALS_META = 'wishes'
/** A restore holds these, and the guests of the other validators. */
export const GUESTS_META = 'guests'
const OWN = [APPROVALS_META, GUESTS_META, 'guests-pruned', 'inviter', WEBHOOKS_META]
export const OF_VALIDATOR = /^guests\.[0-9a-f]{1,64}$/

/** More than a node lets connect. */
export const OBSERVERS_MAX = 512

export const savedMetas = (unl: readonly PublicKey[]): string[] => [
  ...OWN,
  ...unl.map((key) => `guests.${prefixOf(key)}`)
]

export const isSavedMeta = (name: string): boolean => OWN.includes(name) || OF_VALIDATOR.test(name)
