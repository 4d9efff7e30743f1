/** Reads the value of `check --user`. A check signs nothing, so it needs only the user's public key. */

import type { PublicKey } from '../../base/model/index.js'
import { statOrNull } from '../../base/util/files.js'
import { readKeyFile } from '../../client/key-file.js'
import { keyPairOf } from '../../sdk/testing/keys.js'
import { usageError } from '../errors.js'
import { printable, printNote } from '../terminal/output.js'
import { readHex32 } from '../terminal/pasted.js'

/** A name has the key that the test harness gives it. */
export async function resolveUser(text: string): Promise<PublicKey> {
  const key = readHex32(text)
  if (key !== null) return key
  if (/[./]/.test(text) && (await statOrNull(text))?.isFile()) {
    const keyPair = await readKeyFile(text)
    if (keyPair !== null) return keyPair.publicKey
  }
  // A mistyped path or a part of a key must not pass for a name.
  if (/\/|\.key$|^$|^[0-9a-f]{8,}$/i.test(text))
    throw usageError(`--user ${text}: give a full public key, a key file that exists, or a name such as alice`)
  const { publicKey } = keyPairOf(text)
  printNote(printable(`the user ${text} has the key ${publicKey}`))
  return publicKey
}
