/**
 * A token is its prefix, 56 random hex digits, and a checksum of 8. By that checksum, every node can tell a token from
 * the values that an adapted server has issued, even if they have the same prefix and length.
 */
import { hash, randomBytes } from 'node:crypto'

export const TOKEN_PREFIX = 'hpt_'
const TOKEN_START = new RegExp(`${TOKEN_PREFIX}[0-9a-f]{56}`, 'i')
const TOKEN_FORM = new RegExp(`(${TOKEN_START.source})([0-9a-f]{8})`, 'gi')

const checksumOf = (start: string): string => hash('sha256', start).slice(0, 8)

/** In hex, so that a double click selects all of it. */
export function createToken(): string {
  const start = TOKEN_PREFIX + randomBytes(28).toString('hex')
  return start + checksumOf(start)
}

/** True even if the checksum is wrong, or a few digits are lost. */
export const holdsTokenForm = (text: string): boolean => TOKEN_START.test(text)

/** True if the text holds a whole token of any node. */
export function holdsWholeToken(text: string): boolean {
  for (const [, start = '', sum = ''] of text.matchAll(TOKEN_FORM))
    if (checksumOf(start.toLowerCase()) === sum.toLowerCase()) return true
  return false
}
