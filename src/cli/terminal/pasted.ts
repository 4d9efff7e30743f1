/**
 * Cleans up keys, ids, addresses and invitations that were pasted from chats, mails and documents, which add quotes,
 * line breaks and punctuation. It also hides pasted secrets in error messages. Browsers load this file too.
 */
import { parseNetworkId } from '../../base/model/network-id.js'

export const INVITATION_PREFIX = 'hpinvite1_'

/** A line break with its indentation and a mail's quote marks, soft hyphens, and characters without width. */
const BREAKS = /(^|[\r\n])[\s>]*|\p{Cf}/gu
/** Languages differ in which typographic quote opens and which closes. U+201A and U+201E are the low ones. */
const OPENING = /^["'`\p{Pi}\p{Pf}\u201a\u201e<({*]+/u
const CLOSING = /["'`\p{Pi}\p{Pf}>)}*.,;]+$/u

/** Removes line breaks, quotes, brackets and a sentence's punctuation from a word that can have none of them. */
export function unwrap(text: string): string {
  const word = text
    .replace(/[ \t]+(?=[\r\n])/g, '')
    .replace(BREAKS, '')
    .trim()
    .replace(OPENING, '')
    .replace(CLOSING, '')
    .trim()
  // Square brackets also begin an IPv6 address with a port.
  const inner = /^\[(.*)\]$/.exec(word)?.[1]
  return inner === undefined ? word : inner.replace(OPENING, '').replace(CLOSING, '')
}

/** Reads a pasted public key or hash as 64 lower-case hex digits, or returns null. HotPocket puts `ed` before a key. */
export function readHex32(text: string): string | null {
  return /^(?:0x|ed)?([0-9a-f]{64})$/.exec(unwrap(text).replace(/\s/g, '').toLowerCase())?.[1] ?? null
}

/** Reads a pasted id, full or bare, or returns null. A word processor may have changed its dashes. */
export function readPastedId(text: string): string | null {
  const word = unwrap(text)
    .replace(/\s/g, '')
    .replace(/\p{Pd}/gu, '-')
    .toLowerCase()
  const id = readHex32(word) ?? word
  return parseNetworkId(id) === null ? null : id
}

/** Reads a peer's key, the first digits of it, or its peer id. */
export function readPeer(text: string): string {
  return readHex32(text) ?? unwrap(text).replace(/\u2026$/, '')
}

/** A URL may end in punctuation, so one that is valid as it stands is left alone. */
export function readUrl(text: string): string {
  return URL.canParse(text) ? text : unwrap(text)
}

/** No key, hash or peer id is this long. An invitation without its beginning and a secret key are. */
const SECRET_CHARS_MIN = 80
const SHOWN_CHARS_MAX = 16

/** Removes what may be secret in `argv` from an error message, because those end up in logs and bug reports. */
export function hideSecrets(message: string, argv: readonly string[]): string {
  // The shell may have split an invitation into several arguments.
  const first = argv.findIndex((word) => unwrap(word).toLowerCase().includes(INVITATION_PREFIX))
  const suspects = argv.filter((word, index) => (first >= 0 && index >= first) || looksRandom(unwrap(word)))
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
