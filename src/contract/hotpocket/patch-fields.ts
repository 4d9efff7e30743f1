/**
 * Typed, validating readers for the fields of patch.cfg, the file through which a `hotpocket` contract changes the
 * network's configuration. The contract writes the file, so every value is untrusted. patch.ts says which fields exist.
 */

import { LIMITS } from '../../base/codec/limits.ts'
import { checkKey } from '../../base/crypto/index.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { isJsonObject } from '../../base/util/json.ts'

export type Mode = 'public' | 'private'

/** The message names the field and the remedy. It never quotes the contract's text. */
export class PatchError extends Error {}

/** These bounds equal those of `binary` and `binargs`, so that hp.cfg can state every patch. */
const PATH_BYTES_MAX = 4096
const ARGUMENTS_MAX = 256
/** Matches control characters, and halves of surrogate pairs. */
const UNPRINTABLE = /[\p{Cc}\p{Cs}]/u

interface Range {
  min: number
  max: number
  /** The value for 0, where 0 stands for no limit. */
  zero?: number
}

/**
 * Reads one JSON object of patch.cfg. Each method returns `before` for a missing field, and throws PatchError for an
 * invalid value.
 */
export class PatchFields {
  readonly notes: string[]
  readonly #values: Record<string, unknown>
  readonly #prefix: string

  constructor(value: unknown, name = '', notes: string[] = []) {
    if (!isJsonObject(value)) throw new PatchError(`${name || 'the content'} must be a JSON object`)
    this.#values = value
    this.#prefix = name === '' ? '' : `${name}.`
    this.notes = notes
  }

  section(name: string): PatchFields {
    return new PatchFields(this.#values[name] ?? {}, name, this.notes)
  }

  /** A whole number outside the range becomes the nearest one inside. */
  number(name: string, before: number, { min, max, zero = min }: Range): number {
    const value = this.#values[name]
    if (value === undefined || value === before) return before
    if (typeof value !== 'number' || !Number.isInteger(value) || value < 0)
      throw this.#wrong(name, 'a whole number, 0 or more')
    const safe = value === 0 ? zero : Math.min(max, Math.max(min, value))
    if (safe !== value) this.notes.push(`${this.#prefix}${name} is ${safe} instead of ${value}, the nearest safe value`)
    return safe
  }

  /** Reads a limit that cannot be turned off. */
  limit(name: string, before: number, max: number): number {
    return this.number(name, before, { min: 1, max, zero: max })
  }

  mode(before: Mode): Mode {
    const value = this.#values.mode ?? before
    if (value !== 'public' && value !== 'private') throw this.#wrong('mode', '"public" or "private"')
    return value
  }

  text(name: string, before: string, maxBytes: number): string {
    const value = this.#values[name] ?? before
    if (!isLine(value) || value === '' || Buffer.byteLength(value) > maxBytes)
      throw this.#wrong(name, `one line of text, of 1 to ${maxBytes} bytes`)
    return value
  }

  /** Some machines start the program through env(1), which would take a word with "=" for a variable. */
  program(name: string, before: string): string {
    const path = this.text(name, before, PATH_BYTES_MAX)
    if (path.includes('=')) throw this.#wrong(name, 'a path without "="')
    return path
  }

  words(name: string, before: string): string {
    const value = this.#values[name] ?? before
    const words = isLine(value) ? value.split(' ').filter(Boolean) : null
    if (words === null || words.length > ARGUMENTS_MAX)
      throw this.#wrong(name, `one line of text, of at most ${ARGUMENTS_MAX} words`)
    return words.join(' ')
  }

  /** The result is sorted by name. Contracts for older releases of HotPocket write an empty text for no variables. */
  variables(name: string, before: Record<string, string>): Record<string, string> {
    if (this.#values[name] === undefined) return before
    if (this.#values[name] === '') return {}
    const entries = Object.entries(this.section(name).#values).map(([key, value]) => {
      if (isLine(key) && /^[^=]+$/.test(key) && typeof value === 'string' && !value.includes('\0'))
        return [key, value] as const
      throw this.#wrong(name, 'an object of texts, with no "=" in a name and no zero byte')
    })
    return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)))
  }

  /** The result is sorted and distinct, and has no prefixes. */
  validators(name: string, before: PublicKey[]): PublicKey[] {
    const value = this.#values[name]
    if (value === undefined) return before
    if (!Array.isArray(value) || !value.every((key) => typeof key === 'string' && /^ed[0-9a-f]{64}$/i.test(key)))
      throw this.#wrong(name, 'an array of keys, each "ed" and 64 hex digits')
    const keys = [...new Set(value.map((key: string) => key.slice(2).toLowerCase()))].sort()
    if (keys.length === 0 || keys.length > LIMITS.validators) throw this.#wrong(name, `1 to ${LIMITS.validators} keys`)
    for (const key of keys) {
      const fault = before.includes(key) ? null : checkKey(key)
      if (fault !== null) throw new PatchError(`ed${key} in ${name} is no node's public key: it ${fault}`)
    }
    return keys
  }

  #wrong(name: string, wanted: string): PatchError {
    return new PatchError(`${this.#prefix}${name} must be ${wanted}`)
  }
}

const isLine = (value: unknown): value is string => typeof value === 'string' && !UNPRINTABLE.test(value)
