import { compareWishes, isFulfilled } from '../../../src/consensus/wishes.js'
import { numberOf } from '../../../src/model/config-numbers.js'
import type { ConfigWish, ConsensusConfig } from '../../../src/model/index.js'
import { targetOfWish } from '../../../src/model/wish-target.js'
import { Changes } from '../changes.js'
import { isLeftToContract, Patches } from '../patches.js'
import type { Stage } from './stage.js'
import type { WholeNode } from './whole-node.js'

/** The operators of the nodes: each tells its own node what shall be changed. */
export class Operators {
  /** The changes that the operators leave to a HotPocket contract. */
  readonly patches: Patches
  readonly #stage: Stage
  readonly #honest: readonly WholeNode[]
  readonly #changes: Changes
  /** What the operator of a node wishes for now. */
  readonly #wanted = new Map<WholeNode, ConfigWish | null>()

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
      // Who is down has no part in it, and must not come back with a wish of long ago.
      if (this.#stage.healed !== null || !this.#honest.every(({ isUp }) => isUp)) return
      const wish = this.#changes.draw(checks.config, checks.newest)
      if (wish === null || isLeftToContract(wish, checks.config)) return
      this.#stage.note(`operators wish for ${JSON.stringify(wish)}`)
      for (const node of this.#honest) {
        const wanted = random.chance(0.9) ? wish : null
        clock.schedule(random.fraction() * profile.changeEveryMs, () => {
          this.#wanted.set(node, wanted)
          node.run(() => this.tell(node))
        })
      }
    })
  }

  /** The node is up: it hears what its operator wishes for, and what no longer. */
  tell(of: WholeNode): void {
    const { node } = of
    const wanted = this.#wanted.get(of)
    if (wanted === undefined || node === null || !of.isUp) return
    const { wishes } = node
    const { agreed } = node.chain
    const keeps = (wish: ConfigWish): boolean => wanted !== null && compareWishes(wish, wanted) === 0
    const told: ConfigWish[] = wishes.own
      // Programs are approved in deploys.ts, and the node itself wishes for a wire version.
      .filter((wish) => wish.kind !== 'program' && wish.kind !== 'wire' && !keeps(wish))
      .map((wish) => inForce(wish, agreed))
      .filter((wish) => wanted === null || targetOfWish(wish) !== targetOfWish(wanted))
    for (const wish of wanted === null ? told : [...told, wanted]) {
      // These operators force every change. A full disk ends the node by other ways.
      wishes.add(wish, agreed, true).catch(() => {})
    }
  }
}

/** What takes a wish back: to wish for what is in force. */
function inForce(wish: ConfigWish, config: ConsensusConfig): ConfigWish {
  if (isFulfilled(wish, config)) return wish
  if (wish.kind === 'set') return { ...wish, value: numberOf(config, wish.name) }
  if (!('key' in wish)) return wish
  return { kind: wish.kind === 'add-validator' ? 'remove-validator' : 'add-validator', key: wish.key }
}
