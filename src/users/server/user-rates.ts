import { PeerRates } from '../../base/util/rates/peer-rates.ts'

/** A rate refills within a minute, and a node serves fewer users than this in that time. */
const USERS_MAX = 65_536

/** Limits each user's inputs over all their connections. A minute's allowance may be used in one burst. */
export function createUserRates(perMinute: number, now: () => number): PeerRates {
  return new PeerRates({ perSecond: perMinute / 60, burst: perMinute }, USERS_MAX, now)
}
