/**
 * The protocol behind `ledger.party.median`: Byzantine agreement on a number that lies between the honest validators'
 * numbers. A plain median would not do, because a faulty validator can tell each node something else.
 *
 * Each validator first broadcasts its `value`. In round 0, each node echoes the median of what it has heard. Later
 * rounds have a rotating leader, whose proposal must lie within enough validators' ranges (`low`, `high`). `echo` and
 * `ready` are Bracha's reliable broadcast, `commit` takes a lock as in Tendermint, `leave` changes the round, and a
 * quorum of `done` decides.
 *
 * The class is a pure state machine: party.ts gives it the messages and the time. protocols/messages.md has the rules
 * and the proof, and the libraries for Python and Go follow this file.
 */

export type Vote = [kind: string, round: number, value: number | null]

export interface MedianOptions {
  /** The validators' keys, sorted. */
  unl: readonly string[]
  self: string
  /** Validators that are probably down. Round 0 does not wait for their values. */
  absent: ReadonlySet<string>
  /** The pause of round 0. All other waits are multiples of it. */
  unitMs: number
  /** Sends a vote to all nodes. This node's own votes come back through `take`. */
  say: (vote: Vote) => void
}

const KINDS = ['value', 'low', 'high', 'propose', 'echo', 'ready', 'commit', 'leave', 'done']
/** A round lasts this many of its pauses. */
const PAUSES = 4

const middleOf = (sorted: number[]): number | undefined => sorted[(sorted.length - 1) >> 1]

export class Median {
  /** The agreed number, or null if the validators have none. It is undefined until then. */
  result: number | null | undefined
  readonly #options: MedianOptions
  /** How many validators may be faulty. */
  readonly #faulty: number
  readonly #quorum: number
  /** Each validator's value, by kind and round. */
  readonly #votes = new Map<string, Map<string, number | null>>()
  readonly #said = new Map<string, number | null>()
  #round = 0
  /** When this round began. Round 0 begins with a quorum of numbers. */
  #startMs = Number.POSITIVE_INFINITY
  /** The value that each round has accepted, if any. */
  readonly #accepted: (number | undefined)[] = []
  /** The last round in which this node has committed. */
  #lock = -1

  constructor(value: number | null, options: MedianOptions) {
    this.#options = options
    this.#faulty = Math.floor((options.unl.length - 1) / 3)
    this.#quorum = options.unl.length - this.#faulty
    this.#say('value', 0, value)
  }

  /** The validators whose value has not come. */
  get silent(): string[] {
    return this.#options.unl.filter((node) => !this.#votesOf('value', 0).has(node))
  }

  /** Records a validator's vote. The message is untrusted, and is ignored if it is malformed. */
  take(node: string, message: unknown): void {
    if (!Array.isArray(message) || message.length !== 3) return
    const [kind, round, value] = message
    if (!KINDS.includes(kind) || !Number.isInteger(round)) return
    if (!Number.isFinite(value) && (value !== null || kind !== 'value')) return
    const votes = this.#votesOf(kind, round)
    // Adding 0 turns -0 into 0.
    if (!votes.has(node) || kind === 'low' || kind === 'high') votes.set(node, value === null ? null : value + 0)
  }

  /** Applies all rules. Returns the time of the next call, unless a vote comes before. */
  step(nowMs: number): number {
    const few = this.#faulty + 1
    const quorum = this.#quorum
    const given = [...this.#votesOf('value', 0).values()]
    const values = given.filter((value) => value !== null).sort((a, b) => a - b)
    if (values.length >= quorum) this.#startMs = Math.min(this.#startMs, nowMs)
    for (; ; this.#round++, this.#startMs = nowMs) {
      this.#pass('leave', few, 'leave', this.#round)
      if (this.#find('leave', this.#round, quorum) === undefined) break
    }
    const round = this.#round
    for (let each = 0; each <= round; each++) {
      this.#pass('echo', quorum, 'ready', each)
      this.#pass('ready', few, 'ready', each)
      this.#accepted[each] = this.#find('ready', each, quorum)
      this.#offer('done', 0, this.#find('commit', each, quorum))
    }
    if (this.#offer('commit', round, this.#accepted[round])) this.#lock = round
    this.#pass('done', few, 'done', 0)
    this.result = given.length - values.length >= quorum ? null : this.#find('done', 0, quorum)

    const pauseMs = (round + 1) * this.#options.unitMs
    const pausedMs = this.#startMs + pauseMs
    const endMs = this.#startMs + PAUSES * pauseMs
    if (round > 0) this.#followLeader(values, nowMs >= pausedMs)
    else if (
      values.length >= quorum &&
      (nowMs >= pausedMs || this.silent.every((key) => this.#options.absent.has(key)))
    )
      this.#offer('echo', 0, middleOf(values))
    if (nowMs >= endMs) this.#offer('leave', round, 0)
    return [pausedMs, endMs].find((ms) => ms > nowMs) ?? Number.POSITIVE_INFINITY
  }

  #followLeader(values: number[], isPauseOver: boolean): void {
    const { unl, self } = this.#options
    const round = this.#round
    if (values.length >= this.#quorum) {
      this.#say('low', 0, values[this.#faulty] as number)
      this.#say('high', 0, values[values.length - 1 - this.#faulty] as number)
    }
    const leader = unl[(round - 1) % unl.length] as string
    if (leader === self && isPauseOver) {
      const covered = values.filter((value) => this.#countCovering(value) >= this.#quorum)
      this.#offer('propose', round, this.#accepted.findLast((value) => value !== undefined) ?? middleOf(covered))
    }
    const proposal = this.#votesOf('propose', round).get(leader)
    if (typeof proposal !== 'number') return
    const isAccepted = this.#accepted.includes(proposal, Math.max(this.#lock, 0))
    const isFair = this.#lock < 0 && this.#countCovering(proposal) > this.#faulty
    if (isAccepted || isFair) this.#offer('echo', round, proposal)
  }

  /** How many validators' ranges hold the value. */
  #countCovering(value: number): number {
    const lows = this.#votesOf('low', 0)
    const highs = this.#votesOf('high', 0)
    const covers = (node: string) => (lows.get(node) ?? Number.NaN) <= value && value <= (highs.get(node) ?? Number.NaN)
    return this.#options.unl.filter(covers).length
  }

  #votesOf(kind: string, round: number): Map<string, number | null> {
    const votes = this.#votes.get(`${kind} ${round}`) ?? new Map()
    this.#votes.set(`${kind} ${round}`, votes)
    return votes
  }

  /** The number that at least `least` validators have said. */
  #find(kind: string, round: number, least: number): number | undefined {
    const counts = new Map<number | null, number>()
    for (const value of this.#votesOf(kind, round).values()) {
      counts.set(value, (counts.get(value) ?? 0) + 1)
      if (counts.get(value) === least) return value ?? undefined
    }
    return undefined
  }

  /** Votes `next` for the number that at least `least` validators have voted for as `kind`. */
  #pass(kind: string, least: number, next: string, round: number): void {
    this.#offer(next, round, this.#find(kind, round, least))
  }

  /** Sends a vote, unless there is no value or this node has already voted in this kind and round. */
  #offer(kind: string, round: number, value: number | undefined): boolean {
    if (value === undefined || this.#said.has(`${kind} ${round}`)) return false
    this.#say(kind, round, value)
    return true
  }

  #say(kind: string, round: number, value: number | null): void {
    if (this.#said.get(`${kind} ${round}`) === value) return
    this.#said.set(`${kind} ${round}`, value)
    this.#options.say([kind, round, value])
  }
}
