import { WIRE, wireOf } from '../../../src/base/model/wire.ts'
import type { Random } from '../random.ts'
import { OLDER_WIRE } from './rollout-profile.ts'
import type { SimNetwork } from './sim-network.ts'
import type { Stage } from './stage.ts'
import type { WholeNode } from './whole-node.ts'
import { type MessageKind, wireNeededFor } from './wire-needs.ts'

/** After the faults, so many ledgers must close with each mix of releases before the next update. */
const LEDGERS_BETWEEN = 2
const DOWN_MAX_MS = 300

/** The nodes begin with older releases, and their operators update them one by one. */
export class Updates {
  readonly #stage: Stage
  readonly #random: Random
  /** The newest ledger at the last update. */
  #updatedAt = 0

  constructor(stage: Stage, random: Random) {
    this.#stage = stage
    this.#random = random
    if (!this.isMixed) return
    // The version in force may be older than any release that takes part.
    const first = Math.max(OLDER_WIRE, stage.profile.firstWire, wireOf(stage.checks.config))
    for (const node of stage.nodes) node.wire = random.chance(0.8) ? first : random.between(first, WIRE.newest)
  }

  get isMixed(): boolean {
    return this.#stage.profile.firstWire < WIRE.newest
  }

  begin(): void {
    if (this.isMixed) this.#stage.every(this.#stage.profile.updateEveryMs, () => this.#goOn())
  }

  /** Says what is left to do, or returns null once the newest version is in force and every node speaks it. */
  get open(): string | null {
    if (!this.isMixed) return null
    const { nodes, checks } = this.#stage
    const old = nodes.find((node) => (node.network?.wire ?? node.wire) < WIRE.newest)
    if (old !== undefined) return `${old.name} runs an old release`
    const wire = wireOf(checks.config)
    return wire < WIRE.newest ? `the network stays at wire version ${wire}` : null
  }

  /** No honest node sends a peer what that peer's release cannot read, or broadcasts what is not in force. */
  checkSent(sender: SimNetwork, receiver: SimNetwork, kind: MessageKind, name: string, bytes: Uint8Array): void {
    const [from, to, reads] = [sender.process.host, receiver.process.host, receiver.wire]
    if (reads === WIRE.newest || this.#stage.isLiar(from)) return
    if (sender.wire > reads) this.#stage.marks.add('message for an older release')
    const needed = wireNeededFor(kind, name, bytes)
    const inForce = wireOf(this.#stage.checks.config)
    // The approval of a wire version comes before that version.
    if (kind === 'gossip' && needed > inForce && needed !== WIRE.upgrades)
      this.#stage.checks.fail('wire', `${from.name} broadcasts a message of version ${needed} at version ${inForce}`)
    if (needed <= reads) return
    const words = `${from.name} sends ${to.name}, which speaks wire version ${reads}, a message of version ${needed}`
    this.#stage.checks.fail('wire', `${words}: ${kind} of ${name}`)
  }

  /** A ledger raises the version only to one that every validator speaks. */
  checkRise(wire: number, unl: readonly string[]): void {
    this.#stage.marks.add(wire === WIRE.newest ? 'wire version risen' : 'wire version risen in steps')
    const old = this.#stage.nodes.find((node) => node.wire < wire && unl.includes(node.publicKey))
    if (old === undefined) return
    this.#stage.checks.fail(
      'wire',
      `wire version ${wire} shuts out the validator ${old.name}, which speaks ${old.wire}`
    )
  }

  #goOn(): void {
    const { nodes, checks, healed } = this.#stage
    const waiting = nodes.filter((node) => node.network !== null && node.network.wire < node.wire)
    for (const node of waiting) this.#restart(node)
    if (waiting.length > 0) return
    const old = nodes.filter((node) => node.wire < WIRE.newest)
    // A node that the network refuses tells its operator, who need not wait for anything.
    const shutOut = old.find((node) => node.wire < wireOf(checks.config))
    const mustWait = healed !== null && checks.newest < this.#updatedAt + LEDGERS_BETWEEN
    if (old.length === 0 || (mustWait && shutOut === undefined)) return
    const node = shutOut ?? this.#random.pick(old)
    const isLast = healed !== null || shutOut !== undefined || this.#random.chance(0.7)
    node.wire = isLast ? WIRE.newest : node.wire + 1
    this.#updatedAt = checks.newest
    this.#stage.note(`${node.name} gets a release of wire version ${node.wire}`)
    this.#restart(node)
  }

  #restart(node: WholeNode): void {
    if (!node.isUp || node.isStopping) return
    node.stop(() => {
      this.#stage.marks.add('node updated')
      this.#stage.clock.schedule(this.#random.between(1, DOWN_MAX_MS), () => node.start())
    })
  }
}
