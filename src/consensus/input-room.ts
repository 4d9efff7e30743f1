/**
 * Computes how many new inputs fit into a ledger that also carries inputs of earlier ledgers for a retry. The carried
 * inputs count against the ledger's limits, but a reserve stays free, so that retries cannot keep new inputs out.
 * protocols/retries.md, "Room for new inputs", has the argument.
 */

import { LIMITS } from '../base/codec/limits.ts'
import type { ConsensusConfig, LedgerInput } from '../base/model/index.ts'
import { requestsIn } from '../base/model/inputs/index.ts'
import { WIRE, wireOf } from '../base/model/wire.ts'
import { CROWDED_FAMILIES } from './retries.ts'

export interface InputRoom {
  bytes: number
  /** Each request of a batch counts as an input. */
  inputs: number
  users: number
}

/** The room that is reserved for new inputs, whatever waits for a retry. It suffices for the largest batch. */
const RESERVE = { inputs: 1024, users: 64, shareOfBytes: 1 / 8 }

export function roomBeside(carried: LedgerInput[], config: ConsensusConfig): InputRoom {
  const { ledgerInputBytes } = config
  const reserves = mayCarry(config) ? CROWDED_FAMILIES - 1 : 0
  const reservedBytes = Math.ceil(ledgerInputBytes * RESERVE.shareOfBytes)
  const leftOf = (used: number, usual: number, reserve: number, limit: number): number =>
    Math.min(limit - used, Math.max(reserve, usual - used))
  const leftBelow = (used: number, reserve: number, limit: number): number =>
    leftOf(used, limit - reserves * reserve, reserve, limit)
  const bytes = carried.reduce((sum, { content }) => sum + content.length, 0)
  const inputs = carried.reduce((sum, input) => sum + requestsIn(input), 0)
  const users = new Set(carried.map(({ user }) => user)).size
  return {
    // One input may be as large as the config's limit, so the reserves for bytes lie above that limit.
    bytes: leftOf(bytes, ledgerInputBytes, reservedBytes, LIMITS.inputBytesPerLedger),
    inputs: leftBelow(inputs, RESERVE.inputs, LIMITS.inputsPerLedger),
    users: leftBelow(users, RESERVE.users, LIMITS.usersPerLedger)
  }
}

function mayCarry(config: ConsensusConfig): boolean {
  return wireOf(config) >= WIRE.retries && config.interface !== 'hotpocket'
}
