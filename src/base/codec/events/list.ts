/**
 * The events of one execution: a line `<topic> <JSON>` for each. A private event, which only the named users may get,
 * has `~<key>,<key> ` in front. See protocols/events.md.
 */
import { isUtf8 } from 'node:buffer'
import type { PublicKey } from '../../model/index.ts'
import { fitsJsonBounds, isJson } from '../../util/json.ts'

/** These bounds decide the result of an execution, so only a new wire version may change them. */
export const EVENT_LIMITS = { count: 65_536, lineBytes: 65_536, bytes: 4 * 1024 * 1024, depth: 128 } as const

export const TOO_MANY_EVENT_BYTES = `limit of ${EVENT_LIMITS.bytes} bytes of events`

const PRIVATE = '~'
const READERS = /^~[0-9a-f]{64}(?:,[0-9a-f]{64})* /
const HEAD = /^[\w./:-]{1,200} /
const VALUE_BOUNDS = { structure: EVENT_LIMITS.lineBytes, depth: EVENT_LIMITS.depth }

/** Returns the lines without their ends, in latin1 strings: one character for each byte. */
export function splitEvents(list: Uint8Array): string[] {
  const text = Buffer.from(list.buffer, list.byteOffset, list.length).toString('latin1')
  return text.split('\n', EVENT_LIMITS.count + 2).slice(0, -1)
}

/** Splits a checked line into its readers, who are null for a public event, and `<topic> <JSON>`. */
export function splitReaders(line: string): { readers: PublicKey[] | null; event: string } {
  if (!line.startsWith(PRIVATE)) return { readers: null, event: line }
  const space = line.indexOf(' ')
  return { readers: line.slice(PRIVATE.length, space).split(','), event: line.slice(space + 1) }
}

export function hasPrivateEvents(list: Uint8Array): boolean {
  const bytes = Buffer.from(list.buffer, list.byteOffset, list.length)
  return bytes[0] === PRIVATE.charCodeAt(0) || bytes.includes(`\n${PRIVATE}`)
}

/** Returns why an execution that has written these bytes fails, or null. */
export function checkEvents(list: Uint8Array, takesPrivate: boolean): string | null {
  if (list.length > EVENT_LIMITS.bytes) return TOO_MANY_EVENT_BYTES
  const lines = splitEvents(list)
  if (lines.length > EVENT_LIMITS.count) return `limit of ${EVENT_LIMITS.count} events`
  if (list.length > 0 && list.at(-1) !== 0x0a) return 'its last event lacks the line end'
  if (!isUtf8(list)) return 'its events are not UTF-8'
  for (const [index, line] of lines.entries()) {
    const fault = checkLine(line, takesPrivate)
    if (fault !== null) return `its event ${index + 1} ${fault}`
  }
  return null
}

function checkLine(line: string, takesPrivate: boolean): string | null {
  if (line.length >= EVENT_LIMITS.lineBytes) return `has more than ${EVENT_LIMITS.lineBytes} bytes`
  const event = takesPrivate ? line.replace(READERS, '') : line
  if (!HEAD.test(event)) return 'does not begin with a topic and a space'
  // In server-sent events, a carriage return would end the line.
  if (line.includes('\r')) return 'holds a carriage return'
  const value = event.slice(event.indexOf(' ') + 1)
  if (!isJson(value)) return 'has a value that is not JSON'
  return fitsJsonBounds(value, VALUE_BOUNDS) ? null : `is nested more than ${EVENT_LIMITS.depth} deep`
}
