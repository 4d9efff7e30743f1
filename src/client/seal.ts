/**
 * `hp-p2p/seal` encrypts a value or a file on a user's device, so that only the named users can read it. Nodes store
 * and replicate the result like any other data.
 *
 * The format is age (https://age-encryption.org/v1) with X25519 recipients, and the package age-encryption does all the
 * encryption. A user needs no second key: the X25519 key is the user's ed25519 key in its Montgomery form, converted as
 * libsodium and ssh-to-age convert it. See protocols/sealing.md.
 *
 * age encrypts data with a random file key, and its header holds that key for each reader. A share holds it for further
 * readers, so only a reader can make one, and the data stays as it is.
 *
 * This is a separate entry point with a bundle of its own, so that a page that never seals does not load it. It must
 * share no class with the client's bundle, because `instanceof` would fail between the two copies.
 */
import { ed25519 } from '@noble/curves/ed25519.js'
import { sha256 } from '@noble/hashes/sha2.js'
import { base64, bech32 } from '@scure/base'
import { armor, Decrypter, Encrypter, Stanza } from 'age-encryption'
import { fitsJsonBounds, tryParseJson } from '../base/util/json.ts'
import { decodeSavedText, NOT_UTF8 } from '../base/util/saved-text.ts'
import { parseExact, toJson } from '../sdk/node/exact-json.ts'
import type { KeyPair } from './keys.ts'

/** Why `seal`, `share` or `unseal` has failed. */
export type SealErrorCode =
  /** A user's public key or a key pair is not usable, or the list of them is empty or too long. */
  | 'bad_key'
  /** The data is sealed for other keys. */
  | 'not_for_you'
  /** The data is not sealed data, was altered or cut short, or has another subject. */
  | 'bad_data'

/** The error with which `seal`, `share` and `unseal` fail. */
export class SealError extends Error {
  override readonly name = 'SealError'
  /** Why the call has failed. */
  readonly code: SealErrorCode

  constructor(code: SealErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** The options of `seal`. */
export interface SealOptions {
  /** What the data belongs to, such as `order/7`. Only data with a subject can be shared. It is not secret. */
  subject?: string
}

/** The options of `unseal`. */
export interface UnsealOptions {
  /** What `share` has returned for this data. Those for other keys or other data are ignored. */
  shares?: readonly string[]
}

type Users = string | readonly string[]
type KeyPairs = KeyPair | readonly KeyPair[]
type Sealed = Blob | Uint8Array | ArrayBuffer | string
type Opened = { plain: Uint8Array; fileKey: Uint8Array; stanzas: Stanza[] }

const SUBJECT = 'hp-p2p/subject'
const USERS_MAX = 256
/**
 * Opening costs one key exchange for each recipient in the header, and another user has written that header. This much
 * holds `USERS_MAX` recipients of 98 bytes each.
 */
const HEADER_BYTES_MAX = 32 * 1024
const HEADER_END = '\n--- '
const BINARY_BEGIN = 'age-encryption.org/'
/** The armor's first and last line, without their spaces. */
const ARMOR_BEGIN = '-----BEGINAGEENCRYPTEDFILE-----'
const ARMOR_END = '-----ENDAGEENCRYPTEDFILE-----'
const VALUE_BOUNDS = { structure: 16 * 1024 * 1024, depth: 1000 }

/** Seals a `File` or `Blob`. The result has no name and no type, and is ready for `upload`. */
export function seal(file: Blob, users: string | readonly string[], options?: SealOptions): Promise<Blob>
/** Seals bytes. */
export function seal(
  bytes: Uint8Array | ArrayBuffer,
  users: string | readonly string[],
  options?: SealOptions
): Promise<Uint8Array>
/**
 * Seals text or a JSON value, and returns text that fits into any message. `users` are the public keys of 1 to 256
 * users or devices. Include your own key if you want to open the data again.
 */
export function seal(value: unknown, users: string | readonly string[], options?: SealOptions): Promise<string>
export async function seal(data: unknown, users: Users, { subject }: SealOptions = {}): Promise<Sealed> {
  const encrypter = encrypterFor(users)
  if (subject !== undefined) encrypter.addRecipient({ wrapFileKey: () => [new Stanza([SUBJECT], hashOf(subject))] })
  if (data instanceof Blob) return blobOf(await encrypter.encrypt(new Uint8Array(await data.arrayBuffer())))
  // The library reads its input later, so it gets a copy that the caller cannot change meanwhile.
  if (data instanceof Uint8Array) return await encrypter.encrypt(new Uint8Array(data))
  if (data instanceof ArrayBuffer) return await encrypter.encrypt(new Uint8Array(data.slice(0)))
  if (data === undefined) throw new TypeError('only text, bytes, a file or a JSON value can be sealed')
  refuseOpaque(data)
  return armor.encode(await encrypter.encrypt(toJson(data)))
}

/** Opens a sealed file, such as the `blob()` of a download. */
export function unseal(file: Blob, keyPairs: KeyPair | readonly KeyPair[], options?: UnsealOptions): Promise<Blob>
/** Opens sealed bytes. */
export function unseal(
  bytes: Uint8Array | ArrayBuffer,
  keyPairs: KeyPair | readonly KeyPair[],
  options?: UnsealOptions
): Promise<Uint8Array>
/**
 * Opens a sealed value with a key pair, or with any of several. It returns nothing unless all the data is intact.
 * Anybody can seal for you, so check the value as you would any other user's input.
 */
export function unseal<Value = unknown>(
  text: string,
  keyPairs: KeyPair | readonly KeyPair[],
  options?: UnsealOptions
): Promise<Value>
export async function unseal(
  sealed: Sealed,
  keyPairs: KeyPairs,
  { shares = [] }: UnsealOptions = {}
): Promise<unknown> {
  const { plain } = await open(sealed, keyPairs, shares)
  if (typeof sealed === 'string') return parseValue(plain)
  return sealed instanceof Blob ? blobOf(plain) : plain
}

/**
 * Lets further users open sealed data that you can open. Returns a short text, which they give to `unseal` among its `shares`.
 * `subject` must be the one that `seal` got, so that nobody can make you share a copy of other data.
 */
export async function share(
  sealed: Blob | Uint8Array | ArrayBuffer | string,
  keyPairs: KeyPair | readonly KeyPair[],
  users: string | readonly string[],
  options: { subject: string } & UnsealOptions
): Promise<string> {
  if (typeof options?.subject !== 'string') throw new TypeError('`share` needs the `subject` that `seal` got')
  const encrypter = encrypterFor(users)
  const { fileKey, stanzas } = await open(sealed, keyPairs, options.shares ?? [])
  const subjects = stanzas.filter(({ args }) => args[0] === SUBJECT).map(({ body }) => body)
  if (String(subjects) !== String(hashOf(options.subject)))
    throw new SealError('bad_data', 'this was sealed for another subject or none, and may be a copy of other data')
  return armor.encode(await encrypter.encrypt(fileKey))
}

const hashOf = (subject: string): Uint8Array => sha256(new TextEncoder().encode(subject))

function encrypterFor(users: Users): Encrypter {
  const keys = new Set([users].flat())
  if (keys.size === 0 || keys.size > USERS_MAX) throw new SealError('bad_key', `name 1 to ${USERS_MAX} users`)
  const encrypter = new Encrypter()
  for (const key of keys) encrypter.addRecipient(recipientOf(key))
  return encrypter
}

/** The tags of the objects whose content JSON holds. */
const PLAIN_TAG = /^\[object (Object|Number|String|Boolean|BigInt|Arguments|Module|Array)\]$/

/** JSON would hold only the internals of a stream, a file handle or a `Map`, and the sender would not notice the loss. */
function refuseOpaque(data: unknown): void {
  // The loop also visits the values that it adds.
  const values = new Set([data])
  for (const value of values) {
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) continue
    const has = (method: string | symbol): boolean => typeof Reflect.get(value, method) === 'function'
    if (has('toJSON')) continue
    const isSource = [Symbol.asyncIterator, 'pipe', 'readFile'].some(has)
    if (isSource || !PLAIN_TAG.test(Object.prototype.toString.call(value))) {
      throw new TypeError(
        `a ${value.constructor?.name ?? 'value'} cannot be sealed ${value === data ? 'as it is' : 'inside a value'}: read it first, and seal its bytes, a Blob or a JSON value`
      )
    }
    for (const inner of Object.values(value)) values.add(inner)
  }
}

function blobOf(bytes: Uint8Array): Blob {
  return new Blob([bytes as Uint8Array<ArrayBuffer>])
}

function recipientOf(user: string): string {
  try {
    const point = ed25519.Point.fromHex(user)
    // Anybody could open what is sealed for a point of small order. No real key has a component of small order.
    if (!point.isSmallOrder() && point.isTorsionFree())
      return bech32.encodeFromBytes('age', ed25519.utils.toMontgomery(point.toBytes()))
  } catch {
    // The text is no point of the curve. It is not quoted below, because it may be a secret key given by mistake.
  }
  throw new SealError('bad_key', "one of the users is not a user's public key, which has 64 hex digits")
}

function identityOf(keyPair: KeyPair): string {
  const secretKey: unknown = keyPair?.secretKey
  if (!(secretKey instanceof Uint8Array) || secretKey.length !== 64)
    throw new SealError('bad_key', 'a key pair needs a `secretKey` of 64 bytes: give the one that you connect with')
  const scalar = ed25519.utils.toMontgomerySecret(secretKey.subarray(0, 32))
  return bech32.encodeFromBytes('age-secret-key-', scalar).toUpperCase()
}

/** Takes the armored form as people pass it on: quoted, indented, or with other line breaks. */
function removeArmor(saved: Uint8Array): Uint8Array {
  const text = decodeSavedText(saved)?.trim()
  if (text === undefined) throw new SealError('bad_data', `the data is not sealed, or its armor ${NOT_UTF8}`)
  const quoted = text.startsWith('"') ? tryParseJson(text) : undefined
  // None of these occurs in base64, and the cipher notices any real change.
  const bare = (typeof quoted === 'string' ? quoted : text).replace(/\\[nrt]|[\s>"'`\p{Cf}\p{Pi}\p{Pf}]/gu, '')
  const [begin, end] = [bare.indexOf(ARMOR_BEGIN), bare.indexOf(ARMOR_END)]
  if (begin < 0 || end < begin) throw new Error('the armor is missing or cut short')
  if (begin > 0 || !/^[.,;]?$/.test(bare.slice(end + ARMOR_END.length)))
    throw new SealError('bad_data', 'other text surrounds the sealed data: give only the part from BEGIN to END')
  return base64.decode(bare.slice(ARMOR_BEGIN.length, end))
}

async function bytesOf(sealed: Sealed): Promise<Uint8Array> {
  if (typeof sealed === 'string') return new TextEncoder().encode(sealed)
  if (sealed instanceof Blob) return new Uint8Array(await sealed.arrayBuffer())
  if (sealed instanceof Uint8Array || sealed instanceof ArrayBuffer) return new Uint8Array(sealed)
  throw new SealError('bad_data', 'sealed data is text, bytes or a Blob: give what `seal` has returned')
}

/** Takes the binary form of age, and the armored one. All that it returns is authenticated. */
async function open(sealed: Sealed, keyPairs: KeyPairs, shares: readonly string[]): Promise<Opened> {
  const identities = [keyPairs].flat().map(identityOf)
  if (identities.length === 0) throw new SealError('bad_key', 'give at least one key pair')
  const own = new Decrypter()
  for (const identity of identities) own.addIdentity(identity)
  const startOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes.subarray(0, HEADER_BYTES_MAX))
  try {
    const bytes = await bytesOf(sealed)
    const file = startOf(bytes).startsWith(BINARY_BEGIN) ? bytes : removeArmor(bytes)
    if (!startOf(file).includes(HEADER_END)) throw new Error('the header is missing or too long')
    const fileKey = await own.decryptHeader(file).catch(async (error: unknown) => {
      for (const text of shares) {
        // Another user has written each share, and a false one must not hide a true one. The header's MAC tells.
        const key = await open(text, keyPairs, [])
          .then(({ plain }) => withKey(plain).decryptHeader(file))
          .catch(() => null)
        if (key !== null) return key
      }
      throw error
    })
    const stanzas: Stanza[] = []
    return { plain: await withKey(fileKey, stanzas).decrypt(file), fileKey, stanzas }
  } catch (cause) {
    if (cause instanceof SealError) throw cause
    // The library's errors have no codes. A test notices if an update changes these words.
    if (cause instanceof Error && cause.message.startsWith('no identity matched'))
      throw new SealError('not_for_you', 'this is sealed for other keys: ask one of its readers to share it with you')
    throw new SealError('bad_data', 'this is not sealed data, or it was altered or cut short', { cause })
  }
}

/** Decrypts with a known file key, and adds the header's stanzas to `seen`. */
function withKey(fileKey: Uint8Array, seen: Stanza[] = []): Decrypter {
  const decrypter = new Decrypter()
  decrypter.addIdentity({
    unwrapFileKey(stanzas) {
      seen.push(...stanzas)
      return fileKey
    }
  })
  return decrypter
}

function parseValue(plain: Uint8Array): unknown {
  try {
    const json = new TextDecoder('utf-8', { fatal: true }).decode(plain)
    if (fitsJsonBounds(json, VALUE_BOUNDS)) return parseExact(json)
  } catch {
    // The parser's error would quote the plain text, and errors end up in logs.
  }
  throw new SealError('bad_data', 'the sealed content is no JSON value, or too complex a one: unseal it as bytes')
}
