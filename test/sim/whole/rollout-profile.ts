import { WIRE } from '../../../src/base/model/wire.ts'
import { Random } from '../random.ts'

/** How new releases and new programs come to the network of one seed. */
export interface RolloutProfile {
  /** The wire version of the genesis. Below the newest, the nodes begin with older releases. */
  firstWire: number
  /** A node gets a newer release about this often. */
  updateEveryMs: number
  /** The operators deploy a program about this often; 0 for never. */
  deployEveryMs: number
}

/** The wire version of the simulated older release. Rolling upgrades stay tested even while all real peers speak the newest. */
export const OLDER_WIRE = Math.min(WIRE.oldestPeer, WIRE.newest - 1)

export const NO_ROLLOUT: RolloutProfile = { firstWire: WIRE.newest, updateEveryMs: 1000, deployEveryMs: 0 }

const STREAMS = [
  'profile',
  'updates',
  'deploys',
  'batch profile',
  'batches',
  'bad profile',
  'bad requests',
  'load profile',
  'load network',
  'load'
] as const

/** Each stream has a generator of its own, so that it changes nothing else that a seed draws. */
export function rolloutRandom(seed: number, stream: (typeof STREAMS)[number]): Random {
  return new Random(seed + (STREAMS.indexOf(stream) + 1) * 2 ** 48)
}

export function drawRollout(seed: number): RolloutProfile {
  const random = rolloutRandom(seed, 'profile')
  const older = random.chance(0.5) ? WIRE.newest - 1 : random.between(WIRE.oldest, WIRE.newest - 2)
  return {
    firstWire: random.chance(0.25) ? older : WIRE.newest,
    updateEveryMs: random.pick([100, 300, 1000]),
    deployEveryMs: random.chance(0.25) ? random.pick([200, 600, 2000]) : 0
  }
}
