/**
 * All nodes restart a resident program when the ledger time passes a multiple of its lifetime. Nodes whose programs have
 * diverged in memory thus converge again, without a message and without anything that a Byzantine node could trigger.
 */

import type { ConsensusConfig } from '../../base/model/index.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'

const LIFETIME_MS = 5 * 60_000
/**
 * A web server takes seconds to start, and loses the sessions in its memory. It needs the clock less, because a node
 * whose result has differed asks for a coordinated restart.
 */
const SERVER_LIFETIME_MS = 24 * 60 * 60_000

export function lifetimeOf(config: ConsensusConfig | undefined, adapter: string | null): number {
  const isDaily = adapter === 'http' && config !== undefined && wireOf(config) >= WIRE.dailyRestarts
  return isDaily ? SERVER_LIFETIME_MS : LIFETIME_MS
}

/** The program restarts whenever this number changes, and so also when its lifetime does. */
export const periodOf = (timeMs: number, lifetimeMs: number): number => Math.floor(timeMs / lifetimeMs)
