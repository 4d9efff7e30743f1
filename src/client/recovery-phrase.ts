/**
 * Converts a user's key to and from a recovery phrase: its 32-byte seed and a checksum, as 24 English words of BIP-39.
 */
import { getPublicKey, hashes } from '@noble/ed25519'
import { sha512 } from '@noble/hashes/sha2.js'
import { bytesToHex, concatBytes } from '@noble/hashes/utils.js'
import { entropyToMnemonic, mnemonicToEntropy, validateMnemonic } from '@scure/bip39'
import { wordlist } from '@scure/bip39/wordlists/english.js'
import { HotPocketClientError } from './errors.ts'
import type { KeyPair } from './keys.ts'
import { checkKeyPair } from './options.ts'

const WORDS = 24
/** No two words of the list begin with the same four letters, so people also write down only those. */
const TELLING_LETTERS = 4

const badPhrase = (message: string) => new HotPocketClientError('bad_key', message)

/** Returns the 24 words that restore this key, separated by spaces. Whoever knows them can act as the user. */
export function toRecoveryPhrase(keyPair: KeyPair): string {
  checkKeyPair(keyPair)
  return entropyToMnemonic(Uint8Array.from(keyPair.secretKey.subarray(0, 32)), wordlist)
}

/**
 * Returns the key of a recovery phrase. Case, punctuation, line breaks and the numbers of a list do not matter. Throws
 * `bad_key` with a message for the user, which names a word that is misspelt.
 */
export function fromRecoveryPhrase(phrase: string): KeyPair {
  if (typeof phrase !== 'string') throw badPhrase('A recovery phrase must be a string.')
  const typed = splitWords(phrase)
  const isShortened = typed.every((word) => word.length <= TELLING_LETTERS)
  const words = typed.map((word, index) => {
    const alike = wordlist.find((known) => known.slice(0, TELLING_LETTERS) === word.slice(0, TELLING_LETTERS))
    if (alike !== undefined && (alike === word || isShortened)) return alike
    const advice = alike === undefined ? 'Check its spelling.' : `Did you mean "${alike}"?`
    throw badPhrase(`Word ${index + 1}, "${word.slice(0, 20)}", is not a word of recovery phrases. ${advice}`)
  })
  if (words.length !== WORDS) throw badPhrase(`A recovery phrase has ${WORDS} words, but this has ${words.length}.`)
  if (!validateMnemonic(words.join(' '), wordlist)) {
    throw badPhrase('These words do not belong together. One is wrong or out of order: compare each with your copy.')
  }
  const seed = mnemonicToEntropy(words.join(' '), wordlist)
  hashes.sha512 = sha512
  const publicKey = getPublicKey(seed)
  return { publicKey: bytesToHex(publicKey), secretKey: concatBytes(seed, publicKey) }
}

function splitWords(phrase: string): string[] {
  const plain = phrase
    .normalize('NFKD')
    .toLowerCase()
    // Keyboards add accents, and editors add invisible characters.
    .replace(/[\p{M}\p{Cf}]/gu, '')
    // A note may begin with a label, such as "Recovery phrase:".
    .replace(/^[^\d:]{0,60}:/, '')
  const found = [...plain.matchAll(/(\d+)|\p{L}[\p{L}\d]*/gu)]
  const words = found.flatMap(([word, digits], index) =>
    digits === undefined ? [{ word, place: Number(found[index - 1]?.[1]) }] : []
  )
  // A numbered list with several columns is pasted row by row.
  if (words.every(({ place }) => place >= 0)) words.sort((a, b) => a.place - b.place)
  return words.map(({ word }) => word)
}
