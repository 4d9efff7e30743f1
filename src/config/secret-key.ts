/** Reads a node's secret key from outside hp.cfg. No message here quotes what it has read. */

import { createPrivateKey } from 'node:crypto'
import { constants, open, realpath } from 'node:fs/promises'
import { createKeyPair, isKeyPair, type KeyPair } from '../base/crypto/index.ts'
import { withOpen } from '../base/util/files.ts'
import { isWithin } from '../base/util/is-within.ts'
import { decodeSavedText, NOT_UTF8 } from '../base/util/saved-text.ts'
import { errorCodeOf } from '../base/util/thrown.ts'
import { contractPaths } from './paths.ts'
import { WrongValue } from './specs.ts'

/** A whole hp.cfg may serve as the file. */
const FILE_BYTES_MAX = 1024 * 1024
const FORMS = 'the 128 hex digits of a `seckey`, or what `openssl genpkey -algorithm ed25519` writes'

function parsePem(text: string): KeyPair {
  if (/\bENCRYPTED\b/.test(text)) throw new WrongValue('has a passphrase: `openssl pkey` removes it')
  try {
    const { crv, d = '' } = createPrivateKey(text).export({ format: 'jwk' })
    if (crv === 'Ed25519') return createKeyPair(Buffer.from(d, 'base64url'))
  } catch {
    // The message below covers a damaged key, a public one, and one of OpenSSH.
  }
  throw new WrongValue(`holds no private Ed25519 key in PKCS #8: it must be ${FORMS}`)
}

/**
 * Takes PEM, the hex digits of `seckey`, or JSON with that key. A bare seed is refused, because it looks like a public
 * key, and a public key that was taken for a seed would let anybody vote as the node.
 *
 * @throws WrongValue
 */
export function parseSecretKey(text: string): KeyPair {
  if (text.includes('-----BEGIN ')) return parsePem(text)
  const hex = /"seckey"\s*:\s*"([^"]*)"/.exec(text)?.[1] ?? text.replace(/\s/g, '')
  if (!/^[0-9a-f]{128}$/i.test(hex)) throw new WrongValue(`must hold ${FORMS}; it has ${hex.length} other characters`)
  const keys = { publicKey: hex.slice(64).toLowerCase(), secretKey: Buffer.from(hex, 'hex') }
  if (isKeyPair(keys.publicKey, keys.secretKey)) return keys
  throw new WrongValue(
    `is not a valid key, because its second half is not the matching public key: it must be ${FORMS}`
  )
}

/** Follows links and takes any owner and mode, because that is how secrets are mounted. @throws WrongValue */
export async function readSecretKeyFile(path: string, dir: string): Promise<KeyPair> {
  try {
    const { bin, state, cfg } = contractPaths(dir)
    const real = await realpath(path)
    const liesIn = async (folder: string) => isWithin(real, await realpath(folder).catch(() => folder))
    for (const folder of [bin, state]) {
      if (await liesIn(folder))
        throw new WrongValue(`lies in ${folder}, which every peer can fetch: keep the key elsewhere`)
    }
    // The sandbox hides this one path. A dry run or a restore would copy the file to where a program can read it.
    if ((await liesIn(dir)) && !(await liesIn(cfg)))
      throw new WrongValue("is among the contract's private files: keep the key in cfg/, or outside the node directory")
    // Opening a named pipe would otherwise wait for a writer.
    return await withOpen(open(path, constants.O_RDONLY | constants.O_NONBLOCK), async (file) => {
      const found = await file.stat()
      if (found.isDirectory()) throw new WrongValue('is a folder: name the file in it')
      if (!found.isFile() || found.size > FILE_BYTES_MAX) throw new WrongValue('is not a key file')
      const text = decodeSavedText(await file.readFile())
      if (text === null) throw new WrongValue(NOT_UTF8)
      return parseSecretKey(text)
    })
  } catch (error) {
    if (error instanceof WrongValue) throw new WrongValue(`${path} ${error.message}`)
    const code = errorCodeOf(error)
    const remedy = code === 'EACCES' ? `let user ${process.getuid?.()} read it` : 'mount it, or correct the path'
    throw new WrongValue(`${path} cannot be read (${code}): ${remedy}`)
  }
}
