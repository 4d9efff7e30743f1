/** Encodes and decodes the messages of HotPocket 0.6 as JSON, which every handshake uses and a client may keep. */

import { isUtf8 } from 'node:buffer'
import { STRUCTURE_BOUNDS } from '../../base/codec/structure.ts'
import { isJson, isJsonObject, tryParseJson } from '../../base/util/json.ts'
import { asBuffer, type Codec, Content, type Value } from './values.ts'

const ENCLOSERS = new Set(['""', '{}', '[]'])
const BARE_VALUE = /^(true|false|\d+(\.\d+)?)$/

export const jsonCodec: Codec = {
  encode: (message) => Buffer.from(write(message)),
  decode(data) {
    const message = isUtf8(data) ? tryParseJson(data.toString(), STRUCTURE_BOUNDS) : null
    return isJsonObject(message) ? message : null
  },
  readSignature(value) {
    if (typeof value !== 'string') return null
    const bytes = Buffer.from(value, 'hex')
    return 2 * bytes.length === value.length ? bytes : null
  },
  readContent: (value) => (typeof value === 'string' ? Buffer.from(value) : null),
  readInteger: (value) => (typeof value === 'number' && Number.isInteger(value) ? value : null)
}

function write(value: Value): string {
  if (typeof value === 'bigint') return String(value)
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  if (value instanceof Uint8Array) return `"${asBuffer(value).toString('hex')}"`
  if (value instanceof Content) return embed(asBuffer(value.bytes).toString())
  if (Array.isArray(value)) return `[${value.map(write).join()}]`
  const fields = Object.entries(value).map(([name, field]) => `${JSON.stringify(name)}:${write(field)}`)
  return `{${fields.join()}}`
}

/** Clients expect a contract's JSON as a value. Text that only looks like JSON must not break the message around it. */
function embed(text: string): string {
  const looksLikeJson = ENCLOSERS.has(text.slice(0, 1) + text.slice(-1)) || BARE_VALUE.test(text)
  return looksLikeJson && isJson(text) ? text : JSON.stringify(text)
}
