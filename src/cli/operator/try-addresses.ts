/** Tries the addresses of an invitation in turn, and chooses the error with which `join` ends if none works. */

import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { printable } from '../terminal/output.ts'

/** A failed dial has the transport's error as its cause. A relay's answer has none. */
const isAnswer = (error: unknown): boolean => error instanceof Error && error.cause === undefined

/**
 * Shows each failure by `note`. A relay's answer is thrown in preference to the last failure, which is usually that of
 * a private address and says nothing about the invitation.
 */
export async function tryAddresses<T>(
  addresses: readonly string[],
  attempt: (address: string) => Promise<T>,
  note: (text: string) => void
): Promise<T> {
  let telling: unknown
  for (const [index, address] of addresses.entries()) {
    try {
      return await attempt(address)
    } catch (error) {
      if (errorCodeOf(error) !== 'unreachable') throw error
      if (!isAnswer(telling)) telling = error
      const words = printable(messageOf(error))
      if (index < addresses.length - 1) note(`${words}\nThat address does not work: trying the next one`)
      else if (error !== telling) note(words)
    }
  }
  throw telling ?? new Error('the invitation names no address')
}
