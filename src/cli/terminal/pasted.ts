/** Reads keys and ids that people paste, and hides pasted secrets in error messages. Browsers load this file too. */
import { parseNetworkId } from '../../base/model/network-id.ts'

export const INVITATION_PREFIX = 'hpinvite1_'

/** Reads a pasted public key or hash as 64 lower-case hex digits, or returns null. HotPocket puts `ed` before a key. */
export function readHex32(text: string): string | null {
  return /^(?:0x|ed)?([0-9a-f]{64})$/.exec(text.trim().toLowerCase())?.[1] ?? null
}

/** Reads a pasted id, full or bare, or returns null. */
export function readPastedId(text: string): string | null {
  const word = text.trim().toLowerCase()
  const id = readHex32(word) ?? word
  return parseNetworkId(id) === null ? null : id
}

/** Reads a peer's key, the first digits of it, or its peer id. */
export function readPeer(text: string): string {
  return readHex32(text) ?? text.trim().replace(/\u2026$/, '')
}

/** No key, hash or peer id is this long. An invitation without its beginning and a secret key are. */
const SECRET_CHARS_MIN = 80
const SHOWN_CHARS_MAX = 16

/** Removes what may be secret in `argv` from an error message, because those end up in logs and bug reports. */
export function hideSecrets(message: string, argv: readonly string[]): string {
  // The shell may have split an invitation into several arguments.
  const first = argv.findIndex((word) => word.toLowerCase().includes(INVITATION_PREFIX))
  const suspects = argv.filter(
    (word, index) => (first >= 0 && index >= first) || looksRandom(word.replace(/^\W+|\W+$/g, ''))
  )
  const pieces = suspects.flatMap((word) => word.match(/[\w-]+/g) ?? [])
  const secrets = pieces.filter((piece) => piece.length > SHOWN_CHARS_MAX)
  // A message may quote only the beginning of a word, or quote it in lower case.
  return message.replace(/[\w-]+/g, (word) => {
    const core = word.slice(1, SHOWN_CHARS_MAX + 1).toLowerCase()
    const isSecret = word.length > SHOWN_CHARS_MAX && secrets.some((secret) => secret.toLowerCase().includes(core))
    if (!isSecret) return word
    return word.toLowerCase().includes(INVITATION_PREFIX) ? '(an invitation)' : '(hidden)'
  })
}

function looksRandom(word: string): boolean {
  // A full network id is long and public, also when it is mistyped.
  if (/^[0-9a-f]{64}-\d+-/i.test(word)) return false
  return word.length >= SECRET_CHARS_MIN && /^[\w-]+$/.test(word) && /\d/.test(word) && /[a-z]/i.test(word)
}
