import { setTimeout as delay } from 'node:timers/promises'
import { type Latency, latencyOf } from '../measures.ts'
import { measureLoad, startCpuClock, usageOf } from '../processes.ts'
import type { Cluster, User } from './cluster.ts'

export const CROWD = 50
export const PAUSE_MS = 250
const POLL_MS = 25
/** A node that has started is at rest once it takes less than this share of a core for so long. */
const REST = { share: 0.25, ms: 400 }
/** The interval at which a steady load sends the inputs that are due. */
const TICK_MS = 2

function ask(user: User): Promise<unknown> {
  return new Promise((resolve) => {
    user.onAnswers = resolve
    user.send()
  })
}

/** The loads that both systems are put under. Their waits reject once `signal` aborts. */
export class Loads {
  readonly #cluster: Cluster
  readonly #signal: AbortSignal

  constructor(cluster: Cluster, signal: AbortSignal) {
    this.#cluster = cluster
    this.#signal = signal
  }

  async #wait(ms: number): Promise<void> {
    await delay(ms)
    this.#signal.throwIfAborted()
  }

  /** Starts all nodes. @returns the seconds until each has answered a user of its own */
  async start(): Promise<number> {
    const startMs = performance.now()
    await Promise.all(Array.from({ length: this.#cluster.size }, (_, node) => this.#startNode(node)))
    return (performance.now() - startMs) / 1000
  }

  async #startNode(node: number): Promise<void> {
    this.#cluster.start(node)
    let user: User | null = null
    while (user === null) {
      await this.#wait(POLL_MS)
      user = await this.#cluster.connect(node).catch(() => null)
    }
    await ask(user)
    user.close()
  }

  /** Kills the last node and starts it again. Its CPU time counts until it has answered a user, and has come to rest. */
  async startAfterKill(): Promise<{ cpuS: number; readyS: number }> {
    const victim = this.#cluster.size - 1
    await this.#cluster.kill(victim)
    const startMs = performance.now()
    await this.#startNode(victim)
    const readyS = (performance.now() - startMs) / 1000
    const pid = this.#cluster.pids()[victim] as number
    for (;;) {
      const { load } = await measureLoad([pid], () => this.#wait(REST.ms))
      if (load.cpuPercent < 100 * REST.share) return { cpuS: usageOf(pid).cpuS, readyS }
    }
  }

  /** @returns the means over the nodes */
  async idle(settleMs: number, ms: number): Promise<{ idlePercent: number; idleMib: number }> {
    await this.#wait(settleMs)
    const pids = this.#cluster.pids()
    const { load } = await measureLoad(pids, () => this.#wait(ms))
    const rssBytes = pids.reduce((sum, pid) => sum + usageOf(pid).rssBytes, 0)
    return { idlePercent: load.cpuPercent, idleMib: rssBytes / pids.length / 2 ** 20 }
  }

  /** Sends one input after another. `cpuMs` is the processor time of all nodes for one input. */
  async oneByOne(
    user: User,
    ms: number,
    pauseMs = 0
  ): Promise<Latency & { count: number; meanMs: number; cpuMs: number }> {
    const times: number[] = []
    const readCpuMs = startCpuClock(this.#cluster.pids())
    const endMs = performance.now() + ms
    do {
      if (pauseMs > 0) await this.#wait(pauseMs)
      const sentMs = performance.now()
      await ask(user)
      times.push(performance.now() - sentMs)
    } while (performance.now() < endMs)
    const meanMs = times.reduce((sum, time) => sum + time) / times.length
    return { ...latencyOf(times), count: times.length, meanMs, cpuMs: readCpuMs() / times.length }
  }

  /**
   * Keeps each user's window full. Answers come a ledger at a time, so the count runs from one answer to another.
   * Between two fixed times, a short row would catch a ledger more or less by chance.
   *
   * @returns answers a second
   */
  async saturate(users: User[], warmUpMs: number, ms: number): Promise<number> {
    let sent = 0
    let answered = 0
    let first: { atMs: number; answered: number } | undefined
    let rate: number | undefined
    const warmMs = performance.now() + warmUpMs
    const send = (user: User, count: number): void => {
      sent += count
      for (let left = count; left > 0; left--) user.send()
    }
    for (const user of users) {
      user.onAnswers = (count) => {
        const nowMs = performance.now()
        if (nowMs >= warmMs) first ??= { atMs: nowMs, answered }
        if (first !== undefined && nowMs >= first.atMs + ms)
          rate ??= (1000 * (answered - first.answered)) / (nowMs - first.atMs)
        answered += count
        if (rate === undefined) send(user, count)
      }
      send(user, this.#cluster.window)
    }
    while (rate === undefined || answered < sent) await this.#wait(POLL_MS)
    return rate
  }

  /** Keeps each user's window full for `ms`, and waits for the last answer. `cpuMs` is that of all nodes for all inputs. */
  async burst(
    users: User[],
    ms: number,
    window = this.#cluster.window
  ): Promise<{ count: number; seconds: number; cpuMs: number }> {
    const startMs = performance.now()
    const readCpuMs = startCpuClock(this.#cluster.pids())
    let count = 0
    const keepBusy = (user: User): Promise<void> =>
      new Promise((resolve) => {
        let open = 0
        const send = (inputs: number): void => {
          open += inputs
          for (let left = inputs; left > 0; left--) user.send()
        }
        user.onAnswers = (answers) => {
          count += answers
          open -= answers
          if (performance.now() < startMs + ms) send(answers)
          if (open === 0) resolve()
        }
        send(window)
      })
    await Promise.all(users.map(keepBusy))
    return { count, seconds: (performance.now() - startMs) / 1000, cpuMs: readCpuMs() }
  }

  /** Sends at a fixed rate. A latency counts from when its input was due, so that a late sender hides no stall. */
  async steady(users: User[], perSecond: number, ms: number): Promise<Latency> {
    const total = Math.ceil((perSecond * ms) / 1000)
    const startMs = performance.now()
    const dueMs = (input: number): number => startMs + (1000 * input) / perSecond
    const times: number[] = []
    for (const [index, user] of users.entries()) {
      let oldest = index
      user.onAnswers = (count) => {
        const nowMs = performance.now()
        for (let left = count; left > 0; left--, oldest += users.length) times.push(nowMs - dueMs(oldest))
      }
    }
    for (let sent = 0; times.length < total; await this.#wait(TICK_MS)) {
      const nowMs = performance.now()
      while (sent < total && dueMs(sent) <= nowMs) users[sent++ % users.length]?.send()
    }
    return latencyOf(times)
  }

  /** Kills the last node while two users keep asking. @returns the seconds from its new start until it has signed */
  async restart(awayMs: number): Promise<number> {
    const cluster = this.#cluster
    const victim = cluster.size - 1
    const users = await Promise.all([cluster.connect(0), cluster.connect(1)])
    for (const user of users) {
      user.onAnswers = user.send
      user.send()
    }
    await this.#untilSigned(victim, 0)
    await cluster.kill(victim)
    await this.#wait(awayMs)
    // A vote that the node sent before its death must not count.
    let last = await cluster.certificate()
    for (; last.signers.includes(victim); last = await cluster.certificate()) await this.#wait(POLL_MS)
    this.#signal.throwIfAborted()
    const startMs = performance.now()
    cluster.start(victim)
    await this.#untilSigned(victim, last.height)
    for (const user of users) user.close()
    return (performance.now() - startMs) / 1000
  }

  async #untilSigned(node: number, afterHeight: number): Promise<void> {
    for (;;) {
      await this.#wait(POLL_MS)
      const { height, signers } = await this.#cluster.certificate()
      if (height > afterHeight && signers.includes(node)) return
    }
  }
}
