/** Parses the JSON messages that a `hotpocket` contract sends to its node on the control socket. They are untrusted. */

import { tryParseJson } from '../../base/util/json.ts'
import type { PeerChanges } from '../types.ts'
import { NPL_END, OWN_KILL } from './preload.ts'

/** Further addresses of one message are ignored. */
const ADDRESSES_MAX = 128
const ADDRESS_LENGTH_MAX = 260

export type ControlMessage = { type: typeof NPL_END | typeof OWN_KILL } | ({ type: 'peer_changeset' } & PeerChanges)

/** Returns null for anything unknown, such as the `contract_end` of older libraries. */
export function parseControlMessage(data: Uint8Array): ControlMessage | null {
  const message = tryParseJson(new TextDecoder().decode(data)) as Record<string, unknown> | null | undefined
  if (message?.type === NPL_END || message?.type === OWN_KILL) return { type: message.type }
  if (message?.type !== 'peer_changeset') return null
  const { type, add, remove } = message
  return { type, add: addressesOf(add), remove: remove === '*' ? remove : addressesOf(remove) }
}

function addressesOf(list: unknown): string[] {
  if (!Array.isArray(list)) return []
  return list.slice(0, ADDRESSES_MAX).filter((item) => typeof item === 'string' && item.length <= ADDRESS_LENGTH_MAX)
}
