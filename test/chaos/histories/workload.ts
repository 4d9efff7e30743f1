import { setTimeout as delay } from 'node:timers/promises'
import { Random } from '../../sim/random.ts'
import type { Caller, Reply } from './callers.ts'
import type { Call } from './history.ts'
import {
  CELLS,
  type Command,
  ENDINGS,
  type Ending,
  JOBS,
  type JobKind,
  type Look,
  messageOf,
  type Write
} from './register.ts'

/** Each user does several things at a time. One lane makes no requests, so it goes on while the others wait. */
const LANES = [{ requests: 1 }, { requests: 1 }, { requests: 0 }]
/** `pubmaxsize` where hp.cfg does not set it. */
const MESSAGE_BYTES = 1024 * 1024
const REPEATS = 3
/**
 * In a run with overload, users make many slow requests at once. The first volley meets a node that expects no cost, so
 * it goes into one batch, which takes longer than the limit of an execution.
 */
export const OVERLOAD = { execTimeoutMs: 6000, volley: { first: 30, most: 24 }, volleyWeight: 100 }
/** Every call has a timeout far below this, so only a client that hangs reaches it. */
const HUNG_MS = 600_000

/** Picks a value by its weight. */
function weighted<T>(random: Random, choices: [weight: number, value: T][]): T {
  let left = random.fraction() * choices.reduce((sum, [weight]) => sum + weight, 0)
  for (const [weight, value] of choices) {
    left -= weight
    if (left < 0) return value
  }
  throw new Error('nothing to choose from')
}

/** Most commands meet in the first few cells. A few span much of the register. */
function drawCells(random: Random): { first: number; count: number } {
  const most = weighted(random, [
    [80, 8],
    [12, 200],
    [8, CELLS]
  ])
  return { first: random.between(0, (random.chance(0.6) ? 32 : CELLS) - 1), count: random.between(1, most) }
}

const drawLook = (random: Random, id: string): Look => ({ verb: 'look', id, ...drawCells(random) })

function drawWrite(random: Random, id: string): Write {
  const cells = drawCells(random)
  const size = weighted(random, [
    [10, 0],
    [30, random.between(1, 100)],
    [55, random.between(100, 2500)],
    [cells.count <= 8 ? 5 : 0, random.between(2500, 100_000)]
  ])
  const endings = Object.keys(ENDINGS) as Ending[]
  const ending = weighted(
    random,
    endings.map((name) => [ENDINGS[name].weight, name])
  )
  const padding = weighted(random, [
    [95, 0],
    [3, random.between(0, 100_000)],
    [1, random.between(0, MESSAGE_BYTES)],
    [1, MESSAGE_BYTES + random.between(-400, 100)]
  ])
  const step = random.pick([1, 1, 7, 64, 1021])
  const kinds = (Object.keys(JOBS) as JobKind[]).map((kind): [number, JobKind | null] => [JOBS[kind].weight, kind])
  const kind = weighted(random, [[85, null], ...kinds])
  const job = kind === null ? {} : { job: { kind, delayS: random.between(1, 20) } }
  return { verb: 'write', id, ...cells, step, size, ending, ...job, padding }
}

/** Users who do random work, and note each call. The seed fixes what each of them tries, but not when. */
export class Workload {
  private readonly callers: Caller[]
  private readonly seed: number
  private readonly pauseMs: number
  private readonly now: () => number
  private readonly hasOverload: boolean
  /** A lone validator agrees with itself, so no write can make its ledger void. */
  private readonly isLone: boolean
  readonly calls: Call[] = []
  moves = 0
  /** Many cheap calls instead of a few costly ones, for a run whose subject is the client. */
  isLight = false
  #isOver = false

  /** @param pauseMs the mean pause between two steps of a lane */
  constructor(
    callers: Caller[],
    seed: number,
    pauseMs: number,
    now: () => number,
    hasOverload = false,
    isLone = false
  ) {
    this.callers = callers
    this.seed = seed
    this.pauseMs = pauseMs
    this.now = now
    this.hasOverload = hasOverload
    this.isLone = isLone
  }

  /** The users work while `work` runs. All their calls have ended afterwards. */
  async during(work: () => Promise<void>): Promise<void> {
    const seeds = new Random(this.seed)
    const end = (): void => {
      this.#isOver = true
    }
    const lanes = this.callers.flatMap((caller) =>
      (this.isLight ? [...LANES, ...LANES] : LANES).map(({ requests }, lane) =>
        this.#lane(caller, `${caller.name}.${lane}`, requests, new Random(seeds.between(0, 2 ** 31)))
      )
    )
    // A fault that is under way must end before the network is taken down.
    for (const result of await Promise.allSettled([work().finally(end), ...lanes])) {
      if (result.status === 'rejected') throw result.reason
    }
  }

  async #lane(caller: Caller, name: string, requests: number, seeds: Random): Promise<void> {
    if (this.hasOverload && name === `${this.callers[0]?.name}.0`)
      await this.#volley(caller, `${name}.first`, OVERLOAD.volley.first, new Random(seeds.between(0, 2 ** 31)))
    for (let step = 0; !this.#isOver; step++) {
      // Each step has its own generator, so that its outcome does not change the later steps.
      const random = new Random(seeds.between(0, 2 ** 31))
      const id = `${name}.${step}`
      const volleys = this.hasOverload ? OVERLOAD.volleyWeight * requests : 0
      // Volleys grow, so that the nodes have measured slow requests before they get too many.
      const most = Math.min(OVERLOAD.volley.most, 1 + 3 * step)
      await weighted(random, [
        [volleys, () => this.#volley(caller, id, random.between(Math.ceil(most / 2), most), random)],
        [55 * requests, () => this.#request(caller, this.#drawWrite(random, id), random)],
        [8 * requests, () => this.#request(caller, drawLook(random, id), random)],
        [25, () => this.#read(caller, drawLook(random, id))],
        [1, () => this.#read(caller, { ...drawWrite(random, id), ending: 'answer', padding: 0 })],
        // A volley takes seconds, and its order counts only if its connection lasts.
        [this.hasOverload || this.isLight ? 0.2 : 5, async () => this.#move(caller, random)]
      ])()
      // Half of the steps follow at once, as they do in a program.
      if (random.chance(0.5)) await delay(random.between(0, 4 * this.pauseMs))
    }
  }

  #drawWrite(random: Random, id: string): Write {
    const write = drawWrite(random, id)
    if (this.isLight) {
      const { job: _, ending, ...plain } = write
      return { ...plain, count: 1, size: 10, padding: 0, ending: ENDINGS[ending].reply === 'none' ? 'answer' : ending }
    }
    return this.isLone && write.ending === 'differ' ? { ...write, ending: 'exit' } : write
  }

  #move(caller: Caller, random: Random): void {
    this.moves++
    caller.move(random)
  }

  /** The requests get equal generators. They thus have one timeout and one life, without which they would share no batch. */
  async #volley(caller: Caller, id: string, count: number, random: Random): Promise<void> {
    const seed = random.between(0, 2 ** 31)
    const requests = Array.from({ length: count }, (_, index) => {
      const write: Write = { ...drawWrite(random, `${id}.${index}`), count: 1, ending: 'slow', padding: 0 }
      return this.#request(caller, write, new Random(seed), id)
    })
    await Promise.all(requests)
  }

  async #request(caller: Caller, command: Command, random: Random, volley?: string): Promise<void> {
    const prepared = caller.prepare(messageOf(command), random)
    const send = async (): Promise<Reply> => {
      const connection = caller.connection()
      const reply = await prepared()
      // A client that loses its connection may miss a refusal, so a later request may overtake (protocols/requests.md).
      return connection !== undefined && connection === caller.connection() ? { ...reply, volley } : reply
    }
    for (let sent = 1; ; sent++) {
      const { kind } = (await this.#note(caller, false, command, send)).outcome
      // Users repeat what is in doubt. Now and then they repeat what is certain, as after an answer that was lost.
      const chance = kind === 'unknown' || kind === 'not taken' ? 0.8 : 0.1
      if (!caller.mayRepeat || sent > REPEATS || this.#isOver || !random.chance(chance)) return
      this.#move(caller, random)
    }
  }

  async #read(caller: Caller, command: Command): Promise<void> {
    await this.#note(caller, true, command, () => caller.read(messageOf(command)))
  }

  async #note(caller: Caller, isRead: boolean, command: Command, call: () => Promise<Reply>): Promise<Reply> {
    const startMs = this.now()
    let timer: NodeJS.Timeout | undefined
    const hung = new Promise<never>((_, reject) => {
      timer = setTimeout(() => reject(new Error(`the call ${command.id} ignores its timeout`)), HUNG_MS)
    })
    const reply = await Promise.race([call(), hung]).finally(() => clearTimeout(timer))
    this.calls.push({ user: caller.name, isRead, command, startMs, endMs: this.now(), ...reply })
    return reply
  }
}
