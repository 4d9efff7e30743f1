import { onCleanup } from '../../unit/contract/helpers.ts'

export const OTHER_USER = process.getuid?.() || 65534

/** Drops root until the test ends, because root ignores file modes. */
export function becomeOtherUser(): void {
  if (process.getuid?.() !== 0) return
  process.seteuid?.(OTHER_USER)
  onCleanup(() => void process.seteuid?.(0))
}
