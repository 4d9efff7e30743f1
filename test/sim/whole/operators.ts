import { targetOfApproval } from '../../../src/base/model/approval-target.ts'
import { numberOf } from '../../../src/base/model/config-numbers.ts'
import type { ConfigApproval, ConsensusConfig } from '../../../src/base/model/index.ts'
import { compareApprovals, isFulfilled } from '../../../src/consensus/approvals.ts'
import { Changes } from '../changes.ts'
import { isLeftToContract, Patches } from '../patches.ts'
import type { Stage } from './stage.ts'
import type { WholeNode } from './whole-node.ts'

/** The operators of the nodes: each tells its own node what shall be changed. */
export class Operators {
  /** The changes that the operators leave to a HotPocket contract. */
  readonly patches: Patches
  readonly #stage: Stage
  readonly #honest: readonly WholeNode[]
  readonly #changes: Changes
  /** What the operator of a node approves now. */
  readonly #wanted = new Map<WholeNode, ConfigApproval | null>()

  constructor(stage: Stage, honest: readonly WholeNode[]) {
    this.#stage = stage
    this.#honest = honest
    const { n, quorum, byzantine } = stage.profile
    const liars = stage.nodes.filter((node) => !honest.includes(node)).map(({ publicKey }) => publicKey)
    const spares = honest.filter(({ index }) => index >= n).map(({ publicKey }) => publicKey)
    const createChanges = () => new Changes(stage.random, new Set(liars), spares, byzantine <= n - quorum)
    this.#changes = createChanges()
    this.patches = new Patches(stage.random, stage.profile.changeEveryMs > 0 ? createChanges() : null)
  }

  begin(): void {
    const { profile, random, clock, checks } = this.#stage
    this.#stage.every(profile.changeEveryMs, () => {
      // Who is down has no part in it, and must not come back with an approval of long ago.
      if (this.#stage.healed !== null || !this.#honest.every(({ isUp }) => isUp)) return
      const approval = this.#changes.draw(checks.config, checks.newest)
      if (approval === null || isLeftToContract(approval, checks.config)) return
      this.#stage.note(`operators approve ${JSON.stringify(approval)}`)
      for (const node of this.#honest) {
        const wanted = random.chance(0.9) ? approval : null
        clock.schedule(random.fraction() * profile.changeEveryMs, () => {
          this.#wanted.set(node, wanted)
          node.run(() => this.tell(node))
        })
      }
    })
  }

  /** The node is up: it hears what its operator approves, and what no longer. */
  tell(of: WholeNode): void {
    const { node } = of
    const wanted = this.#wanted.get(of)
    if (wanted === undefined || node === null || !of.isUp) return
    const { approvals } = node
    const { agreed } = node.chain
    const keeps = (approval: ConfigApproval): boolean => wanted !== null && compareApprovals(approval, wanted) === 0
    const told: ConfigApproval[] = approvals.own
      // Programs are approved in deploys.ts, and the node itself approves a wire version.
      .filter((approval) => approval.kind !== 'program' && approval.kind !== 'wire' && !keeps(approval))
      .map((approval) => inForce(approval, agreed))
      .filter((approval) => wanted === null || targetOfApproval(approval) !== targetOfApproval(wanted))
    for (const approval of wanted === null ? told : [...told, wanted]) {
      // These operators force every change. A full disk ends the node by other ways.
      approvals.add(approval, agreed, true).catch(() => {})
    }
  }
}

/** What takes an approval back: to approve what is in force. */
function inForce(approval: ConfigApproval, config: ConsensusConfig): ConfigApproval {
  if (isFulfilled(approval, config)) return approval
  if (approval.kind === 'set') return { ...approval, value: numberOf(config, approval.name) }
  if (!('key' in approval)) return approval
  return { kind: approval.kind === 'add-validator' ? 'remove-validator' : 'add-validator', key: approval.key }
}
