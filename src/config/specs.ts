/**
 * The types that a key of hp.cfg can have: integer, port, list of addresses and so on. Each function here builds a
 * `KeySpec`, which holds the key's parser together with its JSON schema, so that the two stay in step. keys.ts uses
 * them to define the keys.
 */

import { isIP } from 'node:net'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { checkKey } from '../base/crypto/index.ts'
import type { History } from '../base/model/history.ts'
import { DURATION, isBareM, isDuration, spellOutM } from '../base/util/duration.ts'
import { isJsonObject } from '../base/util/json.ts'
import { messageOf } from '../base/util/thrown.ts'

/** A JSON schema fragment. */
export type JsonFragment = { [name: string]: unknown }

/** Defines how a key of hp.cfg is parsed, and how the schema file and the documentation describe it. */
export interface KeySpec<T> {
  read: Read<T>
  json: JsonFragment
  /** The default value, or undefined for a required key. */
  fallback: T | undefined
  /** One sentence for the documentation and for editors. */
  doc: string
  /** Agreed keys are part of the network id and equal on every member. */
  scope: 'node' | 'network'
}

/** Parses a value. Throws WrongValue, whose message completes the sentence "<key> ...". */
type Read<T> = (value: unknown) => T

export class WrongValue extends Error {}

/** A short rendering of a bad value, so that a message stays one line. */
export function showValue(value: unknown): string {
  const text = JSON.stringify(value) ?? String(value)
  return text.length > 60 ? `${text.slice(0, 57)}...` : text
}

export function wrong(wanted: string, value: unknown): WrongValue {
  return new WrongValue(`must be ${wanted}; it is ${showValue(value)}`)
}

export { isJsonObject }

interface KeyOptions {
  doc: string
  scope?: 'node' | 'network'
}

function spec<T>(options: KeyOptions, json: JsonFragment, fallback: T | undefined, read: Read<T>): KeySpec<T> {
  return { read, json, fallback, doc: options.doc, scope: options.scope ?? 'node' }
}

function readInteger(value: unknown): number | null {
  if (typeof value === 'number') return Number.isSafeInteger(value) ? value : null
  if (typeof value !== 'string' || !/^\d{1,15}$/.test(value)) return null
  return Number(value)
}

function integerFragment(min: number, max: number): JsonFragment {
  return {
    anyOf: [
      { type: 'integer', minimum: min, maximum: max },
      { type: 'string', pattern: '^\\d{1,15}$' }
    ]
  }
}

export interface IntegerOptions extends KeyOptions {
  min: number
  max: number
  fallback: number
  unit: string
}

/** A whole number, as a JSON number or as the prototype's string of digits. */
export function integerKey(options: IntegerOptions): KeySpec<number> {
  const { min, max, unit, fallback } = options
  return spec(options, integerFragment(min, max), fallback, (value) => {
    const number = readInteger(value)
    if (number === null || number < min || number > max) throw wrong(`${unit} from ${min} to ${max}`, value)
    return number
  })
}

export const bytesKey = (options: Omit<IntegerOptions, 'unit'>) => integerKey({ ...options, unit: 'a number of bytes' })

/** A TCP port; null or 0 is off. */
export function portKey(options: KeyOptions & { fallback: number | null }): KeySpec<number | null> {
  const json = { anyOf: [...(integerFragment(0, 65535).anyOf as JsonFragment[]), { type: 'null' }] }
  return spec<number | null>(options, json, options.fallback, (value) => {
    if (value === null) return null
    const number = readInteger(value)
    if (number === null || number > 65535 || number < 0) throw wrong('a port from 1 to 65535, or 0 for off', value)
    return number === 0 ? null : number
  })
}

/** Lower-case hex digits of `bytes` bytes. The value of a secret is never shown. */
export function hexKey(options: KeyOptions & { bytes: number; secret?: boolean }): KeySpec<string> {
  const digits = options.bytes * 2
  const json = { type: 'string', pattern: `^[0-9a-fA-F]{${digits}}$` }
  return spec(options, json, undefined, (value) => readHex(value, digits, options.secret ?? false))
}

/** Parses a public key, and refuses weak keys. */
function readPublicKey(value: unknown): string {
  const key = readHex(value, 64, false)
  const fault = checkKey(key)
  if (fault === null) return key
  throw new WrongValue(`is not a valid node public key (${key}): it ${fault}; take it out`)
}

function readHex(value: unknown, digits: number, secret: boolean): string {
  if (typeof value === 'string' && new RegExp(`^[0-9a-fA-F]{${digits}}$`).test(value)) return value.toLowerCase()
  if (!secret) throw wrong(`${digits} hex digits`, value)
  const found = typeof value === 'string' ? `${value.length} characters` : `a ${typeof value}`
  throw new WrongValue(`must be ${digits} hex digits; it has ${found}`)
}

/** One of a few words. */
export function wordKey<T extends string>(
  options: KeyOptions & { words: readonly T[]; fallback: T | undefined }
): KeySpec<T> {
  const { words, fallback } = options
  const wanted = words.length === 1 ? showValue(words[0]) : `one of ${words.join(', ')}`
  return spec(options, { enum: words }, fallback, (value) => {
    if (!words.includes(value as T)) throw wrong(wanted, value)
    return value as T
  })
}

/** A boolean, or the text "true" or "false". */
export function switchKey(options: KeyOptions & { fallback: boolean }): KeySpec<boolean> {
  return spec<boolean>(options, { enum: [true, false, 'true', 'false'] }, options.fallback, (value) => {
    if (value === true || value === 'true') return true
    if (value === false || value === 'false') return false
    throw wrong('true or false', value)
  })
}

/** A JSON object, whose fields the user of the key checks. */
export function objectKey(options: KeyOptions): KeySpec<object> {
  return spec<object>(options, { type: 'object' }, {}, (value) => {
    if (!isJsonObject(value)) throw wrong('a JSON object', value)
    return value
  })
}

type ListOptions = KeyOptions & { max: number }

/** A list that is empty by default. Repeated entries count once. */
function listKey(options: ListOptions, what: string, item: JsonFragment, readItem: Read<string>): KeySpec<string[]> {
  const json = { type: 'array', maxItems: options.max, items: { type: 'string', ...item } }
  return spec<string[]>(options, json, [], (value) => [...new Set(readList(value, options.max, what, readItem))])
}

/** Public keys of nodes; sorted and distinct in the result. */
export function publicKeysKey(options: ListOptions): KeySpec<string[]> {
  const list = listKey(options, 'public keys', { pattern: '^[0-9a-fA-F]{64}$' }, readPublicKey)
  return { ...list, read: (value) => list.read(value).sort() }
}

/** Hashes, in the order given. */
export function hashesKey(options: ListOptions): KeySpec<string[]> {
  return listKey(options, 'hashes', { pattern: '^[0-9a-fA-F]{64}$' }, (item) => readHex(item, 64, false))
}

/** STUN servers: `host:port`, with or without the `stun:` before it. */
export function stunKey(options: ListOptions): KeySpec<string[]> {
  return listKey(options, 'STUN servers', { minLength: 3, maxLength: 260 }, (item) => {
    const text = typeof item === 'string' ? item.replace(/^stun:/, '') : ''
    if (peerToMultiaddr(text) === null) throw wrong('a STUN server such as "stun.example.org:3478"', item)
    return text
  })
}

/** IP addresses, each with or without a prefix length. A network of all addresses is refused. */
export function networksKey(options: ListOptions): KeySpec<string[]> {
  return listKey(options, 'addresses', { minLength: 2, maxLength: 49 }, (item) => {
    const [, address = '', prefix] = (typeof item === 'string' && /^([\da-f.:]+)(?:\/(\d+))?$/i.exec(item)) || []
    const bits = isIP(address) === 6 ? 128 : 32
    if (isIP(address) === 0 || Number(prefix ?? bits) > bits) throw wrong('such as "10.0.0.5" or "10.0.0.0/24"', item)
    if (Number(prefix) === 0) throw new WrongValue('lets every user choose their own address: name only your proxies')
    return item as string
  })
}

/** The origins of web pages, as browsers spell them. */
export function originsKey(options: ListOptions): KeySpec<string[]> {
  return listKey(options, 'origins', { minLength: 1, maxLength: 300 }, (item) => {
    const isUrl = typeof item === 'string' && item.length <= 300 && URL.canParse(item)
    if (item === '*' || (isUrl && new URL(item).origin === item)) return item
    throw wrong('"*", or an origin such as "https://app.example.org", in lower case and without a path', item)
  })
}

/** The version of the file format: "0.1", or the number 0.1. */
export function versionKey(options: KeyOptions): KeySpec<'0.1'> {
  return spec<'0.1'>(options, { enum: ['0.1', 0.1] }, '0.1', (value) => {
    if (value !== '0.1' && value !== 0.1) throw wrong('"0.1", the version that this node reads', value)
    return '0.1'
  })
}

export interface TextOptions extends KeyOptions {
  /** What the text is, for the message. */
  what: string
  max: number
  fallback: string | null | undefined
}

/** A text without control characters. An absent key stays null if its fallback is null. */
export function textKey(options: TextOptions): KeySpec<string | null> {
  const { what, max, fallback } = options
  const text = { type: 'string', minLength: 1, maxLength: max }
  const json = fallback === null ? { anyOf: [text, { type: 'null' }] } : text
  return spec<string | null>(options, json, fallback, (value) => {
    if (value === null && fallback === null) return null
    const sound =
      typeof value === 'string' &&
      value.length > 0 &&
      Buffer.byteLength(value) <= max &&
      isUnicode(value) &&
      !hasControl(value)
    if (!sound) throw wrong(`${what} of 1 to ${max} bytes`, value)
    return value
  })
}

/** False for a text with half a surrogate pair, which has no UTF-8 form. */
function isUnicode(text: string): boolean {
  return Buffer.from(text).toString() === text
}

function hasControl(text: string): boolean {
  return [...text].some((character) => character < ' ')
}

export function addressKey(options: KeyOptions & { fallback: string }): KeySpec<string> {
  return spec(options, { type: 'string', minLength: 2, maxLength: 45 }, options.fallback, (value) => {
    if (typeof value !== 'string' || isIP(value) === 0)
      throw wrong('an IP address of this machine, 0.0.0.0 for all', value)
    return value
  })
}

/** The contract's arguments: an array, or the prototype's string that is split on spaces. */
export function argumentsKey(options: KeyOptions): KeySpec<string[]> {
  const json = { anyOf: [{ type: 'string' }, { type: 'array', maxItems: 256, items: { type: 'string' } }] }
  return spec<string[]>(options, json, [], (value) => {
    const list = typeof value === 'string' ? value.split(/\s+/).filter((part) => part !== '') : value
    const sound =
      Array.isArray(list) &&
      list.length <= 256 &&
      list.every((part) => typeof part === 'string' && part.length <= 65536 && !part.includes('\0'))
    if (!sound) throw wrong('a string or an array of at most 256 strings', value)
    return list
  })
}

export const HISTORY_MIN = 16

export function historyKey(options: KeyOptions): KeySpec<History> {
  const duration = { type: 'string', pattern: DURATION.source }
  const json = { anyOf: [{ const: 'full' }, duration, ...(integerFragment(HISTORY_MIN, 1e9).anyOf as JsonFragment[])] }
  return spec<History>(options, json, 'full', (value) => {
    if (value === 'full') return 'full'
    if (isDuration(value)) return value
    if (isBareM(value) && isDuration(value.toLowerCase()))
      throw new WrongValue(`is ${showValue(value)}: ${spellOutM(value)}`)
    const number = readInteger(value)
    if (number === null || number < HISTORY_MIN || number > 1e9) {
      throw wrong(`"full", a time such as "30d" or "6 months", or a number of ledgers, ${HISTORY_MIN} or more`, value)
    }
    return number
  })
}

function readList<T>(value: unknown, max: number, what: string, readItem: Read<T>): T[] {
  if (!Array.isArray(value)) throw wrong(`an array of ${what}`, value)
  if (value.length > max) throw new WrongValue(`must have at most ${max} entries; it has ${value.length}`)
  return value.map((item, index) => {
    try {
      return readItem(item)
    } catch (error) {
      if (error instanceof WrongValue) throw new WrongValue(`entry ${index + 1} ${error.message}`)
      throw error
    }
  })
}

/** The validators; sorted and distinct in the result. */
export function unlKey(options: ListOptions): KeySpec<string[]> {
  const items = { type: 'string', pattern: '^[0-9a-fA-F]{64}$' }
  const json = { type: 'array', minItems: 1, maxItems: options.max, uniqueItems: true, items }
  return spec<string[]>(options, json, undefined, (value) => {
    const keys = readList(value, options.max, 'public keys', (item) => {
      if (typeof item === 'string' && /^ed[0-9a-fA-F]{64}$/i.test(item)) {
        throw new WrongValue(`has the prefix "ed": leave it out (${showValue(item.slice(2))})`)
      }
      return readPublicKey(item)
    })
    if (keys.length === 0) throw new WrongValue('is empty: put in the public key of every validator, at least your own')
    for (const [index, key] of keys.entries()) {
      const first = keys.indexOf(key)
      if (first !== index)
        throw new WrongValue(`has entry ${first + 1} again as entry ${index + 1}: remove one (${key})`)
    }
    return keys.sort()
  })
}

/** `host:port` of the prototype as a multiaddr, or null when the text has another form. */
export function peerToMultiaddr(text: string): string | null {
  const parts = /^(?:\[([0-9a-fA-F:.]+)\]|([^\s:/[\]]+)):(\d{1,5})$/.exec(text)
  if (parts === null) return null
  const host = (parts[1] ?? parts[2]) as string
  const port = Number(parts[3])
  if (port < 1 || port > 65535) return null
  const version = isIP(host)
  if (parts[1] !== undefined && version !== 6) return null
  if (version === 0 && !/^(?=.{1,253}$)[a-zA-Z0-9_]([a-zA-Z0-9._-]*[a-zA-Z0-9_])?$/.test(host)) return null
  return `/${version === 0 ? 'dns4' : `ip${version}`}/${host}/tcp/${port}/ws`
}

/** The protocols of an address that a node can dial (protocols/network.md). */
const DIALLED = /^((ip4|ip6|dns|dns4|dns6)\/tcp(\/(ws|wss|tls\/ws))?|dnsaddr)(\/p2p|\/p2p\/p2p-circuit(\/p2p)?)?$/

const ADDRESS_EXAMPLE = '"/ip4/10.0.0.2/tcp/22860/ws" or "10.0.0.2:22860"'

function readPeerAddress(value: unknown): string {
  if (typeof value !== 'string' || value.length > 1024) throw wrong(`an address such as ${ADDRESS_EXAMPLE}`, value)
  const text = value.startsWith('/') ? value : peerToMultiaddr(value)
  if (text === null) throw wrong(`an address such as ${ADDRESS_EXAMPLE}`, value)
  let address: Multiaddr
  try {
    address = multiaddr(text)
  } catch (error) {
    throw new WrongValue(`is not a multiaddr: ${showValue(value)} (${messageOf(error).split('\n')[0]})`)
  }
  const names = address.getComponents().map((part) => part.name)
  if (!DIALLED.test(names.join('/'))) {
    throw new WrongValue(
      `must be /ip4, /ip6 or /dns with a host, /tcp with a port, then /ws, /wss or nothing, or /dnsaddr with a name; it is ${showValue(value)}`
    )
  }
  return address.toString()
}

function readAbsolutePath(value: unknown): string {
  const sound = typeof value === 'string' && value.startsWith('/') && value.length <= 4096 && !hasControl(value)
  if (!sound) throw wrong('an absolute path', value)
  return value
}

export function pathsKey(options: ListOptions): KeySpec<string[]> {
  return listKey(options, 'absolute paths', { pattern: '^/', minLength: 1, maxLength: 4096 }, readAbsolutePath)
}

/** Multiaddrs, or the prototype's `host:port`; distinct in the result. */
export function peersKey(options: ListOptions): KeySpec<string[]> {
  return listKey(options, 'addresses', { minLength: 3, maxLength: 1024 }, readPeerAddress)
}
