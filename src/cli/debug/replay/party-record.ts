/** Finds the record of `collect` and `median` among a ledger's outputs. The contract's library writes and reads it. */
import { splitEvents } from '../../../base/codec/events/list.ts'
import type { UserOutput } from '../../../base/model/index.ts'
import { EVENTS_KEY } from '../../../base/model/reserved-keys.ts'
import { decodeRecord, RECORD_HEAD } from '../../../sdk/node/party-record.ts'
import { escapeText } from '../../../storage/compare/index.ts'

/** Returns the record in base64, or undefined if there is none. */
export function findPartyRecord(outputs: readonly UserOutput[] | null): string | undefined {
  const events = outputs?.find(({ user }) => user === EVENTS_KEY)?.content ?? new Uint8Array()
  const parts = splitEvents(events).filter((line) => line.startsWith(RECORD_HEAD))
  return parts.map((line) => line.slice(RECORD_HEAD.length + 1, -1)).join('') || undefined
}

/** Says why the replay has refused a call that had a value on the network. All later differences follow from that. */
export function describeRefusedValue(replayed: readonly UserOutput[], agreed: readonly UserOutput[] | null): string[] {
  const recorded = decodeRecord(findPartyRecord(agreed) ?? '')
  for (const [topic, entry] of decodeRecord(findPartyRecord(replayed) ?? '')) {
    if (typeof entry === 'string' && typeof (recorded.get(topic) ?? '') !== 'string') return [escapeText(entry)]
  }
  return []
}
