/** A mistake of a program that does not fail its execution. It is this node's observation, and no part of any result. */
export interface ProgramFault {
  /** `error` and `refusal` are the two ways in which `onLedger` can throw. A refusal may be deliberate. A failed job is an `error`. */
  kind: 'error' | 'refusal' | 'migration'
  /** It may hold the program's own text. */
  found: string
  remedy: string
  /** Set if the program has skipped a migration, so that its deploy must not count as a success. */
  skipsStep?: true
}

export const describeProgramFault = ({ found, remedy }: ProgramFault): string => `${found}: ${remedy}`
