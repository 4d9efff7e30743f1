/** Lets the first digits of a key or hash stand for it, wherever the node knows the candidates. */
import { APPROVAL_DIGITS_MIN } from '../../base/model/node-name.ts'
import { usageError } from '../errors.ts'

const DIGITS_MIN = 6

/** Returns the digits of a pasted beginning, also with the dots that tables print after it, or null. */
export function readPrefix(text: string): string | null {
  const digits = text
    .trim()
    .replace(/\u2026$/, '')
    .toLowerCase()
  return /^[0-9a-f]+$/.test(digits) && digits.length >= DIGITS_MIN && digits.length < 64 ? digits : null
}

/**
 * Returns the one candidate that begins with the prefix.
 *
 * @param kind names a candidate in messages, such as "validator"
 * @param shownBy the command that lists the candidates
 * @param isOffered whether others choose the candidates, and this command approves one
 */
export function completePrefix(
  prefix: string,
  candidates: Iterable<string>,
  { kind, shownBy, isOffered = false }: { kind: string; shownBy: string; isOffered?: boolean }
): string {
  const found = [...new Set(candidates)].filter((candidate) => candidate.startsWith(prefix))
  const [first] = found
  if (first === undefined) throw usageError(`no known ${kind} begins with ${prefix}: \`${shownBy}\` shows them`)
  if (found.length > 1) throw usageError(`more than one ${kind} begins with ${prefix}: ${found.slice(0, 4).join(', ')}`)
  if (isOffered && prefix.length < APPROVAL_DIGITS_MIN)
    throw usageError(
      `an approval needs at least ${APPROVAL_DIGITS_MIN} digits, because fewer can be forged: ask its owner whether ${first} is meant`
    )
  return first
}
