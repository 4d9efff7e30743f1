/** What a seed decides for a run of the checker: the network, and what its operators do beside the faults. */
import { QUIET_ROUNDTIME_MS } from '../../../src/base/model/pace.ts'
import { Random } from '../../sim/random.ts'
import { drawManifest, FAULT_KINDS, type Manifest } from '../manifest.ts'

/** The small disks have no room for large requests, and a node of another version serves no users of this network. */
export const HISTORY_FAULTS = FAULT_KINDS.filter((kind) => kind !== 'disk-full' && kind !== 'version')

/** A program gets the agreed clock and bytes only in a sandbox. */
export const FOR_SERVERS: Partial<Manifest> = { sandbox: 'on' }

export const OPERATIONS = ['backup', 'deploy', 'absence', 'restore', 'webhooks'] as const
export type Operation = (typeof OPERATIONS)[number]

/** Saving these bytes takes long enough for ledgers to close meanwhile. */
const BALLAST_BYTES = 8_000_000

/**
 * A third of the networks have one validator and an observer, and the others four validators. Most have a new project's
 * round. One node keeps the full history, and the others only that of some seconds.
 */
export function drawNetwork(seed: number, override: Partial<Manifest>): Manifest {
  const random = new Random(seed * 4096 - 4095)
  const validators = override.validators ?? random.pick([1, 4, 4])
  const manifest = drawManifest(seed, {
    ...{ validators, threshold: 67, hasWildClocks: false, smallDisks: [], kinds: HISTORY_FAULTS },
    ...{ freezeMaxMs: 15_000, ballastBytes: [BALLAST_BYTES] },
    ...(validators < 4 && { observers: 1 }),
    ...(random.chance(0.8) && { roundtimeMs: QUIET_ROUNDTIME_MS }),
    ...override
  })
  const count = validators + manifest.observers
  const history = random.pick(['20s', '45s'])
  return {
    histories: Array.from({ length: count }, (_, index) => (index === count - 1 ? 'full' : history)),
    ...manifest
  }
}

export interface RoundOperations {
  /** The node that stays away before the round's faults, until the others have pruned what it needs. */
  absent: number | null
  /** These run at the same time as the faults. */
  backups: number[]
  deploys: boolean
}

/** The first round has everything, so that a short run has it too. */
export function drawOperations({ seed, validators, observers }: Manifest, round: number): RoundOperations {
  const random = new Random(seed * 4096 - 2048 + round)
  const count = validators + observers
  const isArchiveAway = validators < 4 || random.chance(0.6)
  const away = isArchiveAway ? count - 1 : random.between(0, count - 2)
  return {
    absent: round === 0 || random.chance(0.05) ? away : null,
    backups: round === 0 || random.chance(0.5) ? [random.between(0, count - 1)] : [],
    deploys: round === 0 || random.chance(0.25)
  }
}
