import type { Attack } from './attack.ts'
import { peerAttacks } from './peer-attacks.ts'
import { crowd, userAttacks } from './user-attacks.ts'

/**
 * Every attack by name.
 *
 * @param crowdUsers 0: without the crowd
 */
export function listAttacks(connections: number, crowdUsers: number): Attack[] {
  return [...userAttacks(connections), ...(crowdUsers > 0 ? [crowd(crowdUsers)] : []), ...peerAttacks(connections)]
}
