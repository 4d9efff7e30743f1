/** `hp-p2p client --subscribe` prints the events that a contract emits, optionally after the answer to one read. */

import { BAD_CURSOR, parseCursor } from '../../base/codec/events/cursor.ts'
import { checkPatterns } from '../../base/codec/events/topics.ts'
import type { ContractEvent, HotPocketClient, SubscribeOptions } from '../../client/node.ts'
import { usageError } from '../errors.ts'
import { formatJson, printable, printLine, printNote } from '../terminal/output.ts'
import { noteUnproven, type TrustFlags, unprovenMark } from './caveats.ts'

export interface SubscribeFlags extends TrustFlags {
  subscribe?: string[]
  cursor?: string
  count?: number
  read?: string[]
  key?: string
  phrase?: string
  stale?: boolean
  timeout: number
  json?: boolean
}

export function formatEvent({ topic, value }: ContractEvent): string {
  return `${printable(topic)} ${formatJson(value)}`
}

/** Throws a usage error. */
export function checkSubscribeFlags({ subscribe, cursor, count, read = [] }: SubscribeFlags): void {
  if (subscribe === undefined) {
    if (cursor !== undefined || count !== undefined) throw usageError('--cursor and --count need --subscribe')
    return
  }
  const fault = checkPatterns(subscribe) ?? (parseCursor(cursor ?? '0') === null ? BAD_CURSOR : null)
  if (fault !== null) throw usageError(fault)
  if (read.length > 1) throw usageError('--subscribe takes only one --read')
}

/** Prints events until there are `count`. Without `json`, only events and the read's answer go to stdout. */
export async function printEvents(client: HotPocketClient, flags: SubscribeFlags): Promise<void> {
  const { subscribe = [], cursor, read, timeout, json } = flags
  const note = (type: string, fields: { reason: string }): void =>
    json ? printLine(formatJson({ type, ...fields })) : printNote(`hp-p2p: ${type}: ${printable(fields.reason)}`)
  const mark = unprovenMark(flags)
  noteUnproven('events', flags)
  const options: SubscribeOptions = {
    cursor,
    timeoutMs: timeout * 1000,
    excusesTransfers: true,
    onGap: (gap) => note('gap', gap),
    // No event is addressed to a throwaway key, so the node can refuse topics that are not public.
    isAnonymous: (flags.key ?? flags.phrase) === undefined,
    acceptsStale: flags.stale === true,
    onBehind: (reason) => note('behind', { reason })
  }
  if (read !== undefined) {
    options.read = read[0]
    options.onState = (state) => {
      const content = state instanceof Uint8Array ? { bytes: Buffer.from(state).toString('base64') } : { value: state }
      printLine(formatJson(json ? { type: 'state', ...content, ...mark } : (content.bytes ?? state)))
    }
  }
  client.on('close', ({ willReconnect }) => willReconnect && printNote('hp-p2p: disconnected, connecting again'))
  let left = flags.count ?? Number.POSITIVE_INFINITY
  for await (const event of await client.subscribe(subscribe, options)) {
    printLine(json ? formatJson({ type: 'event', ...event, ...mark }) : formatEvent(event))
    if (--left === 0) return
  }
}
