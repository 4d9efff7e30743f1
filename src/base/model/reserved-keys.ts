import type { UserOutput } from './execution.ts'
import type { PublicKey } from './ids.ts'

// An execution's outputs may hold entries that belong to no user. Their keys have small order, so no user can have them.

/** The record that pairs signed requests with their answers. */
export const ANSWERS_KEY: PublicKey = '00'.repeat(32)
/** The events that the contract emitted. */
export const EVENTS_KEY: PublicKey = `01${'00'.repeat(31)}`

export const RESERVED_KEYS: readonly PublicKey[] = [ANSWERS_KEY, EVENTS_KEY]

export function isReservedKey(key: PublicKey): boolean {
  return key === ANSWERS_KEY || key === EVENTS_KEY
}

/** The outputs that belong to users. */
export function usersOutputsOf(outputs: readonly UserOutput[]): UserOutput[] {
  return outputs.filter(({ user }) => !isReservedKey(user))
}
