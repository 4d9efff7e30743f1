/** Reads the value of `--user`, for `check` and `dev`. A name has the key that the test harness gives it. */

import type { PublicKey } from '../../base/model/index.ts'
import { statOrNull } from '../../base/util/files.ts'
import { readKeyFile } from '../../client/key-file.ts'
import type { KeyPair } from '../../client/keys.ts'
import { keyPairOf } from '../../sdk/testing/keys.ts'
import { usageError } from '../errors.ts'
import { printable, printNote } from '../terminal/output.ts'
import { readHex32 } from '../terminal/pasted.ts'

/** A check signs nothing, so a public key is enough for it. */
export async function resolveUser(text: string): Promise<PublicKey> {
  return readHex32(text) ?? (await resolveKeyPair(text, 'a full public key, a key file that exists')).publicKey
}

export async function resolveKeyPair(text: string, otherForms = 'a key file that exists'): Promise<KeyPair> {
  if (/[./]/.test(text) && (await statOrNull(text))?.isFile()) {
    const keyPair = await readKeyFile(text)
    if (keyPair !== null) return keyPair
  }
  // A mistyped path or a part of a key must not pass for a name.
  if (/\/|\.key$|^$|^[0-9a-f]{8,}$/i.test(text))
    throw usageError(`--user ${text}: give ${otherForms}, or a name such as alice`)
  const keyPair = keyPairOf(text)
  printNote(printable(`the user ${text} has the key ${keyPair.publicKey}`))
  return keyPair
}
