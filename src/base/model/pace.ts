/** How often an idle network closes a ledger. */

import type { ConsensusConfig } from './index.ts'

/**
 * The `roundtime` of a new project's network. Its idle ledgers take under 3 MB a day, and a contract that gets no
 * ticks for its jobs still runs once a minute.
 */
export const QUIET_ROUNDTIME_MS = 45_000

/** The time between the ledgers of a quiet network while something waits for them. */
export const BRISK_ROUNDTIME_MS = 1000

/** True if idle ledgers are too far apart to wait for, so that validators close further ones on demand. */
export function isQuiet({ roundtimeMs }: Pick<ConsensusConfig, 'roundtimeMs'>): boolean {
  return roundtimeMs > 10_000
}
