/** Stores a user's key pair in a file, for clients in Node.js. Browsers use stored-key.ts instead. */
import { randomBytes } from 'node:crypto'
import { link, open, readFile, unlink } from 'node:fs/promises'
import { dirname } from 'node:path'
import { createKeyPair, isKeyPair } from '../base/crypto/keys.ts'
import { syncUpwards } from '../base/util/durable-file.ts'
import { withOpen } from '../base/util/files.ts'
import { decodeSavedText, NOT_UTF8 } from '../base/util/saved-text.ts'
import { errorCodeOf } from '../base/util/thrown.ts'
import { HotPocketClientError } from './errors.ts'
import type { KeyPair } from './keys.ts'

/** A key file is far smaller. */
const KEY_FILE_BYTES_MAX = 4_096
const HEX_SECRET = /^[0-9a-f]{128}$/i

/**
 * Loads a key pair, and creates the file with mode 0600 if it is missing. The file is JSON with the keys `keytype`,
 * `pubkey` and `seckey`, as in hp.cfg. Rejects with `bad_key` if the file is readable by other users, is malformed, or
 * holds keys that do not match.
 */
export async function loadOrCreateKeyFile(path: string): Promise<KeyPair> {
  const found = await readKeyFile(path)
  if (found !== null) return found
  const keyPair = createKeyPair()
  if (await writeKeyFile(path, keyPair)) return keyPair
  // Another process has just created the file.
  const made = await readKeyFile(path)
  if (made === null) throw new HotPocketClientError('bad_key', `key file ${path} vanished`)
  return made
}

/** Returns null if there is no such file. */
export async function readKeyFile(path: string): Promise<KeyPair | null> {
  let file: Awaited<ReturnType<typeof open>>
  try {
    file = await open(path, 'r')
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return null
    throw badKey(path, `cannot be read (${errorCodeOf(error) ?? 'unknown error'})`, error)
  }
  try {
    const stat = await file.stat()
    if (!stat.isFile() || stat.size > KEY_FILE_BYTES_MAX) throw badKey(path, 'is not a key file')
    if ((stat.mode & 0o077) !== 0) throw badKey(path, `can be used by others: run chmod 600 ${path}`)
    const text = decodeSavedText(await readFile(file))
    if (text === null) throw badKey(path, NOT_UTF8)
    return parseKeyFile(path, text)
  } finally {
    await file.close()
  }
}

export function parseKeyFile(path: string, text: string): KeyPair {
  let content: unknown
  try {
    content = JSON.parse(text)
  } catch (error) {
    throw badKey(path, 'is not JSON', error)
  }
  const { keytype, pubkey, seckey } = (content ?? {}) as Record<string, unknown>
  if (keytype !== 'ed25519') throw badKey(path, 'must have "keytype": "ed25519"')
  if (typeof pubkey !== 'string' || typeof seckey !== 'string' || !HEX_SECRET.test(seckey)) {
    throw badKey(path, 'must have "pubkey" (64 hex digits) and "seckey" (128 hex digits)')
  }
  const keyPair = { publicKey: pubkey.toLowerCase(), secretKey: new Uint8Array(Buffer.from(seckey, 'hex')) }
  if (!isKeyPair(keyPair.publicKey, keyPair.secretKey)) throw badKey(path, 'has keys that do not belong together')
  return keyPair
}

/** Links a complete temporary file into place, so that readers never see a partial file. Returns false if `path` exists. */
async function writeKeyFile(path: string, keyPair: KeyPair): Promise<boolean> {
  const content = {
    keytype: 'ed25519',
    pubkey: keyPair.publicKey,
    seckey: Buffer.from(keyPair.secretKey).toString('hex')
  }
  const temporary = `${path}.${randomBytes(6).toString('hex')}.tmp`
  try {
    await withOpen(open(temporary, 'wx', 0o600), async (file) => {
      await file.writeFile(`${JSON.stringify(content, null, 2)}\n`)
      await file.sync()
    })
    await link(temporary, path)
    await syncUpwards(dirname(path))
    return true
  } catch (error) {
    if (errorCodeOf(error) === 'EEXIST') return false
    throw badKey(path, `cannot be written (${errorCodeOf(error) ?? 'unknown error'})`, error)
  } finally {
    await unlink(temporary).catch(() => {})
  }
}

function badKey(path: string, what: string, cause?: unknown): HotPocketClientError {
  return new HotPocketClientError('bad_key', `key file ${path} ${what}`, { cause })
}
