/** One start: fresh networks of all contenders, which take turns through several rows. */
import type { System } from '../rival/cluster.ts'
import { Contest, type Network, type Turn } from './contest.ts'
import type { Start } from './results.ts'
import { type Load, type RowName, rowOf, type Scene } from './rows.ts'
import { figureOf } from './statistics.ts'

/** A network with delay answers users for so long before its pings are checked, so that all its nodes have met. */
const MEETING_MS = 4000
/** No start has so many rounds, so each has seeds of its own. The number is odd, to vary the first round's order and node. */
const ROUNDS_APART = 10_001

export interface Plan {
  scene: Scene
  /** The contenders of each row, by their names. */
  rows: ReadonlyMap<RowName, ReadonlyMap<string, System>>
  size: number
  delayMs: number
  /** The size of a crowd. */
  users: number
  /** See `Load`. */
  rate: number
  /** Multiplies the time of the turns that count, and that of the warm-up. */
  scale: number
  warmUpScale: number
  interrupted: AbortSignal
  tell(step: string): void
}

async function prepare({ cluster, loads }: Network, { isDelayed, hasOneDown }: Scene): Promise<void> {
  if (isDelayed) {
    for (let node = 0; node < cluster.size; node++) {
      const user = await cluster.connect(node)
      await loads.oneByOne(user, MEETING_MS / cluster.size)
      user.close()
    }
    await cluster.checkDelay?.()
  }
  if (hasOneDown) await cluster.kill(cluster.size - 1)
}

function figuresOf(turns: readonly Turn[]): Record<string, number> {
  const labels = Object.keys(turns[0] ?? {})
  return Object.fromEntries(labels.map((label) => [label, figureOf(turns.flatMap((turn) => turn[label] ?? []))]))
}

async function playRow(contest: Contest, networks: readonly Network[], name: RowName, plan: Plan) {
  const { playerOf, seconds, warmUp } = rowOf(name)
  const seatsFor = (load: Load) =>
    networks.map((network) => ({ network, player: load(network, plan.users, plan.rate) }))
  const seats = seatsFor(playerOf)
  if (warmUp !== undefined) {
    const warming = warmUp.load === undefined ? seats : seatsFor(warmUp.load)
    await contest.play(warming, 1000 * warmUp.seconds * plan.warmUpScale * networks.length)
    if (warming !== seats) await contest.leave(warming)
  }
  // For networks that stay awake, the others' turns are part of their own time.
  const shares = contest.layout.isFrozen === false ? 1 : networks.length
  const turns = await contest.play(seats, 1000 * seconds * plan.scale * shares)
  await contest.leave(seats)
  return turns
}

/**
 * Returns figures only after the books of all networks have been checked.
 *
 * @param number counts the starts. Each lets another contender begin.
 */
export async function measureStart(plan: Plan, number: number): Promise<Start['rows']> {
  const { scene, tell } = plan
  const delayMs = scene.isDelayed ? plan.delayMs : undefined
  const contest = new Contest({ size: plan.size, delayMs, ...scene.layout }, plan.interrupted, number * ROUNDS_APART)
  const entered = new Map<string, Network>()
  const rows: Start['rows'] = {}
  try {
    for (const [name, systems] of plan.rows) {
      const order = [...systems]
      order.push(...order.splice(0, number % order.length))
      const networks: Network[] = []
      for (const [contender, system] of order) {
        if (!entered.has(contender)) tell(`starting ${contender}`)
        const network = entered.get(contender) ?? (await contest.enter(contender, system, (it) => prepare(it, scene)))
        entered.set(contender, network)
        networks.push(network)
      }
      tell(name)
      const turns = await playRow(contest, networks, name, plan)
      rows[name] = Object.fromEntries([...systems.keys()].map((it) => [it, figuresOf(turns.get(it) ?? [])]))
    }
    for (const network of entered.values()) await contest.run(network, async () => network.cluster.audit?.())
    return rows
  } finally {
    await contest.close()
  }
}
