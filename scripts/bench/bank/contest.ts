/**
 * Runs several networks side by side, and lets them take short turns.
 *
 * Starting a network takes longer than the machine keeps its speed, so all stay alive. An idle network would still take
 * a tenth of the cores, so at most one runs at a time, and the others are frozen with SIGSTOP. Only nodes and
 * CometBFT's applications get signals: a node stops and wakes its contracts itself, and they rest while it does.
 *
 * The first failure of any network ends the whole contest. A figure thus never rests on the turns that went well.
 */
import { execFileSync } from 'node:child_process'
import { once, setMaxListeners } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Cluster, Site, System } from '../rival/cluster.ts'
import { Loads } from '../rival/loads.ts'
import { orderOf, type Reading } from './statistics.ts'

/** A network that needs longer to start, or for a turn, is stuck. */
const STEP_MAX_MS = 300_000

export interface Network {
  name: string
  cluster: Cluster
  loads: Loads
}

/** What a turn has measured, by the figures' labels. */
export type Turn = Record<string, Reading>

export interface Player {
  /** Takes one turn of a network. The round's number picks its node or its seed. */
  (round: number): Promise<Turn>
  /** Called after the last round, so that the player's users do not weigh on the next row. */
  leave?(): Promise<void>
}

/** What all networks of a contest have in common. With `isFrozen: false`, they stay awake between their turns. */
export type Layout = Omit<Site, 'dir' | 'ended' | 'fail'>

export interface Seat {
  network: Network
  player: Player
}

function signalAll({ cluster }: Network, signal: 'SIGSTOP' | 'SIGCONT'): void {
  for (const pid of cluster.pids()) process.kill(pid, signal)
}

export class Contest {
  readonly layout: Layout
  readonly #networks: Network[] = []
  readonly #failure = new AbortController()
  readonly #signal: AbortSignal
  /** The nodes' helpers must outlive the nodes, which would otherwise report their loss. */
  readonly #over = new AbortController()
  readonly #dirs: string[] = []
  #rounds: number

  /** @param firstRound lets each start have other seeds */
  constructor(layout: Layout, interrupted: AbortSignal, firstRound = 0) {
    this.layout = layout
    this.#rounds = firstRound
    this.#signal = AbortSignal.any([this.#failure.signal, interrupted])
    // Each proxy and application of each network listens to it.
    setMaxListeners(0, this.#over.signal)
    process.on('exit', this.#wakeAll)
  }

  /** A frozen node would not notice that this process has ended. */
  readonly #wakeAll = (): void => {
    for (const network of this.#networks) signalAll(network, 'SIGCONT')
  }

  #fail(name: string, error: Error): void {
    this.#failure.abort(new Error(`${name}: ${error.message}`))
  }

  /** Starts a network, lets `prepare` use it, and freezes it. */
  async enter(name: string, system: System, prepare: (network: Network) => Promise<void>): Promise<Network> {
    const dir = await mkdtemp(join(tmpdir(), 'hp-p2p-bank-'))
    this.#dirs.push(dir)
    const fail = (error: Error): void => this.#fail(name, error)
    const cluster = await system({ dir, isFrozen: true, ...this.layout, ended: this.#over.signal, fail })
    const network = { name, cluster, loads: new Loads(cluster, this.#signal) }
    this.#networks.push(network)
    await this.run(network, async () => {
      await network.loads.start()
      await prepare(network)
    })
    return network
  }

  /** Wakes a network for `work`, and freezes it again. */
  async run<T>(network: Network, work: () => Promise<T>): Promise<T> {
    this.#signal.throwIfAborted()
    const done = new AbortController()
    const timer = setTimeout(() => this.#fail(network.name, new Error('the network is stuck')), STEP_MAX_MS)
    try {
      signalAll(network, 'SIGCONT')
      const failed = once(this.#signal, 'abort', { signal: done.signal }).then(() =>
        Promise.reject(this.#signal.reason)
      )
      const result = await Promise.race([work(), failed])
      if (this.layout.isFrozen === false) return result
      signalAll(network, 'SIGSTOP')
      // The kernel would otherwise write this network's pages during another's turn.
      execFileSync('sync', ['--file-system', tmpdir()])
      return result
    } catch (error) {
      this.#fail(network.name, error as Error)
      throw this.#signal.reason
    } finally {
      clearTimeout(timer)
      done.abort()
    }
  }

  /** Plays the number of whole rounds that comes closest to `ms`, and at least `roundsMin`. @returns each network's turns, by its name */
  async play(seats: readonly Seat[], ms: number, roundsMin = 1): Promise<Map<string, Turn[]>> {
    const turns = new Map(seats.map(({ network }) => [network.name, [] as Turn[]]))
    const startMs = performance.now()
    for (let rounds = 1; ; rounds++) {
      const round = this.#rounds++
      for (const seat of orderOf(seats, round)) turns.get(seat.network.name)?.push(await this.takeTurn(seat, round))
      if (rounds >= roundsMin && (performance.now() - startMs) * (1 + 0.5 / rounds) >= ms) return turns
    }
  }

  takeTurn({ network, player }: Seat, round: number): Promise<Turn> {
    return this.run(network, () => player(round))
  }

  async leave(seats: readonly Seat[]): Promise<void> {
    for (const { network, player } of seats) if (player.leave) await this.run(network, player.leave)
  }

  async close(): Promise<void> {
    this.#failure.abort()
    this.#wakeAll()
    process.off('exit', this.#wakeAll)
    await Promise.all(this.#networks.map(({ cluster }) => cluster.stop()))
    this.#over.abort()
    for (const dir of this.#dirs) await rm(dir, { recursive: true, force: true, maxRetries: 3 })
  }
}
