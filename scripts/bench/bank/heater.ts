/** Warms the networks of a contest for its rows, and remembers which load has warmed which network. */
import type { Contest, Network, Seat } from './contest.js'
import { type Load, RIVALS, type Row } from './rows.js'
import type { Quotient } from './statistics.js'
import { type Warmth, warmUp } from './warm-up.js'

const isRival = ({ network }: Seat): boolean => RIVALS.some((name) => name === network.name)

export class Heater {
  readonly #warmths = new Map<Load, Map<string, Warmth>>()

  constructor(
    readonly contest: Contest,
    readonly users: number,
    readonly capSeconds: number
  ) {}

  /** @returns the row's seats, ready for the turns that count, and each contender's warm-up by its name */
  async seat(row: Row, networks: readonly Network[]): Promise<{ seats: Seat[]; warmths: Map<string, Warmth> }> {
    const seats = networks.map((network) => ({ network, player: row.playerOf(network, this.users) }))
    const load = row.warmUp
    if (load === undefined) return { seats, warmths: new Map() }
    const warmths = this.#warmths.get(load) ?? new Map<string, Warmth>()
    this.#warmths.set(load, warmths)
    const cold = seats.filter(({ network }) => !warmths.has(network.name))
    if (load === row.playerOf) await this.#warm(cold, warmths)
    else {
      const others = cold.map(({ network }) => ({ network, player: load(network, this.users) }))
      await this.#warm(others, warmths)
      await this.contest.leave(others)
    }
    // A network that was warm early has been frozen for long, and the row's users may be new to it.
    for (const seat of seats) await this.contest.takeTurn(seat, 0)
    return { seats, warmths: new Map([...warmths].filter(([name]) => networks.some((it) => it.name === name))) }
  }

  async #warm(seats: readonly Seat[], warmths: Map<string, Warmth>): Promise<void> {
    const groups = [seats.filter((seat) => !isRival(seat)), ...seats.filter(isRival).map((seat) => [seat])]
    const takeTurn = async (seat: Seat, round: number): Promise<Quotient> => {
      const [rate] = Object.values(await this.contest.takeTurn(seat, round))
      if (rate === undefined || !('per' in rate)) throw new Error('a warm-up must measure a rate')
      return rate
    }
    for (const [{ network }, warmth] of await warmUp(groups, takeTurn, this.capSeconds))
      warmths.set(network.name, warmth)
  }
}
