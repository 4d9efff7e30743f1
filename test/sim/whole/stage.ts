import type { Clock } from '../clock.ts'
import type { Random } from '../random.ts'
import type { BadRequests } from './bad-requests.ts'
import type { WholeChecks } from './checks.ts'
import type { Hub } from './hub.ts'
import type { WholeMark } from './marks.ts'
import type { WholeProfile } from './profile.ts'
import type { WholeNode } from './whole-node.ts'

/** What the parts of a simulated world share. */
export interface Stage {
  readonly clock: Clock
  readonly random: Random
  readonly profile: WholeProfile
  readonly checks: WholeChecks
  readonly marks: Set<WholeMark>
  readonly hub: Hub
  readonly badRequests: BadRequests
  readonly nodes: readonly WholeNode[]
  /** Nodes that take part after the faults; null while there are faults. */
  readonly healed: readonly WholeNode[] | null
  /** What is left of the updates, deploys and batches that must end after the faults, or null. */
  readonly openRollout: string | null
  /** It is Byzantine. */
  isLiar(node: WholeNode): boolean
  /** Adds a line to the trace. */
  note(line: string): void
  /** Calls `run` about every `ms`; never for 0. */
  every(ms: number, run: () => void): void
}
