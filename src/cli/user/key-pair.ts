/** The two ways to tell a command who the user is: a key file, or the recovery phrase that a browser has shown. */
import { readFile } from 'node:fs/promises'
import { Option } from 'commander'
import type { KeyPair } from '../../client/keys.js'
import { fromRecoveryPhrase } from '../../client/recovery-phrase.js'

export interface UserOptions {
  key?: string
  phrase?: string
}

export function phraseOption(): Option {
  return new Option('--phrase <file>', 'a file with the user\u2019s recovery phrase, in place of --key')
}

export async function readPhraseFile(path: string): Promise<KeyPair> {
  return fromRecoveryPhrase(await readFile(path, 'utf8'))
}
