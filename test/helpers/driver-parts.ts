import type { DriverPartners } from '../../src/engine/replication/driver/driver-options.ts'

/** Partners of a consensus driver that bring nothing and ignore everything. */
export const IDLE_PARTNERS: DriverPartners = {
  source: { compose: () => ({ users: [], inputs: [] }) },
  executor: { resultCertain: () => {} },
  catchUp: { hear: () => {}, claimsMore: () => false }
}
