/** Reads the value of `check --user`. A check signs nothing, so it needs only the user's public key. */

import type { PublicKey } from '../../base/model/index.ts'
import { statOrNull } from '../../base/util/files.ts'
import { readKeyFile } from '../../client/key-file.ts'
import { keyPairOf } from '../../sdk/testing/keys.ts'
import { usageError } from '../errors.ts'
import { printable, printNote } from '../terminal/output.ts'
import { readHex32 } from '../terminal/pasted.ts'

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
