/** The two ways to tell a command who the user is: a key file, or the recovery phrase that a browser has shown. */

import { Option } from 'commander'
import { parseKeyFile } from '../../client/key-file.ts'
import type { KeyPair } from '../../client/keys.ts'
import { fromRecoveryPhrase } from '../../client/recovery-phrase.ts'
import { readNamedText, STDIO } from '../named-file.ts'

export interface UserOptions {
  key?: string
  phrase?: string
}

export function phraseOption(): Option {
  return new Option('--phrase <file>', 'a file with the user\u2019s recovery phrase, in place of --key')
}

export async function readPhraseFile(path: string): Promise<KeyPair> {
  return fromRecoveryPhrase(await readNamedText(path))
}

/** Reads a key file from standard input, as a password manager prints it. */
export async function readPipedKey(): Promise<KeyPair> {
  return parseKeyFile('on the standard input', await readNamedText(STDIO))
}
