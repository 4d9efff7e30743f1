/**
 * Byzantine agreement on the party line. Each validator broadcasts a value, and all nodes must make the same *choice*
 * from those values: a number in median.ts, and a set in collect.ts. No node can just choose from what it has heard,
 * because messages may be late, and a faulty validator can tell each node something else.
 *
 * In round 0, each node echoes its own choice, which decides if a quorum has heard the same. Later rounds have a
 * rotating leader, whose proposal must be backed by the validators' *reports* of what they have heard. `echo` and
 * `ready` are Bracha's reliable broadcast, `commit` takes a lock as in Tendermint, `leave` changes the round, and a
 * quorum of `done` decides.
 *
 * A node with too many unusable values can have no choice of its own, and echoes `NONE`. It must not just give up: a
 * faulty validator may have told the others a usable value, and they need this node's votes.
 *
 * Whatever a subclass does, all honest nodes that decide make the same choice. It is `NONE`, or one that an honest
 * validator got from `ownChoice` or passed with `isBacked`.
 *
 * The class is a pure state machine: party.ts gives it the messages and the time. protocols/messages.md has the rules
 * and the proof, and the libraries for Python and Go follow this file.
 */

export type Vote = [kind: string, round: number, content: unknown]

export interface AgreementOptions {
  /** The validators' keys, sorted. */
  unl: readonly string[]
  self: string
  /** Validators that are probably down. Round 0 does not wait for their values. */
  absent: ReadonlySet<string>
  /** All waits are multiples of this time. */
  unitMs: number
  /** Sends a vote to all nodes. This node's own votes come back through `take`. */
  say: (vote: Vote) => void
}

const KINDS_WITH_CHOICE = ['propose', 'echo', 'ready', 'commit', 'done']
/** The choice that the call has no result. */
const NONE = 'none'
type OrNone<Choice> = Choice | typeof NONE
/** A round lasts this many of its pauses. */
const PAUSES = 4

export abstract class Agreement<Choice extends number | string, Result> {
  /** Undefined until the agreement ends, and null if the validators agree that too few values are usable. */
  result: Result | null | undefined
  protected readonly options: AgreementOptions
  /** How many validators may be faulty. */
  protected readonly faulty: number
  protected readonly quorum: number
  /** The usable values that this node has heard, by validator, as `parseValue` gave them. An entry never changes. */
  protected readonly values = new Map<string, Choice>()
  /** The validators whose value has come, usable or not. */
  readonly #heard = new Set<string>()
  /** Each validator's choice, by kind and round. A `leave` has none. */
  readonly #votes = new Map<string, Map<string, OrNone<Choice> | undefined>>()
  readonly #said = new Map<string, unknown>()
  #round = 0
  /** When this round began. Round 0 begins with a quorum of values. */
  #startMs = Number.POSITIVE_INFINITY
  /** The choice that each round has accepted, if any. */
  readonly #accepted: (OrNone<Choice> | undefined)[] = []
  /** The last round in which this node has committed. */
  #lock = -1

  /** How many units round 0 waits for the remaining values, once it has a quorum. */
  protected abstract readonly firstPause: number
  /** Returns null for an unusable value, and undefined to ignore the vote. */
  protected abstract parseValue(content: unknown, node: string): Choice | null | undefined
  /** Returns undefined to ignore the vote. */
  protected abstract parseChoice(content: unknown): Choice | undefined
  /** Records a vote of a kind that only the subclass knows, such as a report. */
  protected abstract takeOther(node: string, kind: unknown, content: unknown): void
  /** The choice that follows from this node's values, of which it has a quorum. */
  protected abstract ownChoice(): Choice | undefined
  /** Tells the others about this node's values, of which it has a quorum. */
  protected abstract report(): void
  /** A choice that the reports of a quorum back, if there is one. */
  protected abstract commonChoice(): Choice | undefined
  /** Whether the reports of at least `least` validators back the choice. */
  protected abstract isBacked(choice: Choice, least: number): boolean
  /** Turns the decided choice into the result. It is called at each step until it returns one. */
  protected abstract conclude(choice: Choice): Result | undefined

  constructor(value: unknown, options: AgreementOptions) {
    this.options = options
    this.faulty = Math.floor((options.unl.length - 1) / 3)
    this.quorum = options.unl.length - this.faulty
    this.say('value', 0, value)
  }

  /** The validators whose value has not come. */
  get silent(): string[] {
    return this.options.unl.filter((node) => !this.#heard.has(node))
  }

  /** The validators whose value has come, and is unusable. */
  get rejected(): string[] {
    return this.options.unl.filter((node) => this.#heard.has(node) && !this.values.has(node))
  }

  /** Records a validator's vote. The message is untrusted, and is ignored if it is malformed. */
  take(node: string, message: unknown): void {
    if (!Array.isArray(message) || message.length !== 3 || !Number.isInteger(message[1])) return
    const [kind, round, content] = message
    if (KINDS_WITH_CHOICE.includes(kind)) {
      const votes = this.#votesOf(kind, round)
      const choice = content === NONE ? NONE : this.parseChoice(content)
      if (choice !== undefined && !votes.has(node)) votes.set(node, choice)
    } else if (kind === 'leave' && content === 0) this.#votesOf(kind, round).set(node, undefined)
    else if (kind === 'value' && round === 0) this.#takeValue(node, content)
    else if (round === 0) this.takeOther(node, kind, content)
  }

  /** Applies all rules. Returns the time of the next call, unless a vote comes before. */
  step(nowMs: number): number {
    this.#advanceRound(nowMs)
    this.#countVotes()
    const round = this.#round
    const pauseMs = (round === 0 ? this.firstPause : round + 1) * this.options.unitMs
    const pausedMs = this.#startMs + pauseMs
    const endMs = this.#startMs + PAUSES * pauseMs
    if (this.#heard.size - this.values.size > this.faulty) this.#offer('echo', 0, NONE)
    if (round === 0) this.#echoOwnChoice(nowMs >= pausedMs)
    else this.#followLeader(nowMs >= pausedMs)
    if (nowMs >= endMs) this.#offer('leave', round, 0)
    return [pausedMs, endMs].find((ms) => ms > nowMs) ?? Number.POSITIVE_INFINITY
  }

  /** Sends a vote, unless it repeats this node's last one of that kind and round. */
  protected say(kind: string, round: number, content: unknown): void {
    if (this.#said.get(`${kind} ${round}`) === content) return
    this.#said.set(`${kind} ${round}`, content)
    this.options.say([kind, round, content])
  }

  #takeValue(node: string, content: unknown): void {
    if (this.#heard.has(node)) return
    const value = this.parseValue(content, node)
    if (value === undefined) return
    this.#heard.add(node)
    if (value !== null) this.values.set(node, value)
  }

  #advanceRound(nowMs: number): void {
    if (this.values.size >= this.quorum) this.#startMs = Math.min(this.#startMs, nowMs)
    for (; ; this.#round++, this.#startMs = nowMs) {
      const leaving = this.#votesOf('leave', this.#round).size
      if (leaving > this.faulty) this.#offer('leave', this.#round, 0)
      if (leaving < this.quorum) return
    }
  }

  /** Leads from the echoes to the result. */
  #countVotes(): void {
    const { faulty, quorum } = this
    for (let round = 0; round <= this.#round; round++) {
      this.#offer('ready', round, this.#find('echo', round, quorum) ?? this.#find('ready', round, faulty + 1))
      this.#accepted[round] = this.#find('ready', round, quorum)
      this.#offer('done', 0, this.#find('commit', round, quorum))
    }
    if (this.#offer('commit', this.#round, this.#accepted[this.#round])) this.#lock = this.#round
    this.#offer('done', 0, this.#find('done', 0, faulty + 1))
    const decided = this.#find('done', 0, quorum)
    if (decided !== undefined) this.result = decided === NONE ? null : this.conclude(decided)
  }

  #echoOwnChoice(isPauseOver: boolean): void {
    if (this.values.size < this.quorum) return
    if (isPauseOver || this.silent.every((node) => this.options.absent.has(node)))
      this.#offer('echo', 0, this.ownChoice())
  }

  #followLeader(isPauseOver: boolean): void {
    const { unl, self } = this.options
    const round = this.#round
    if (this.values.size >= this.quorum) this.report()
    const leader = unl[(round - 1) % unl.length] as string
    if (leader === self && isPauseOver)
      this.#offer('propose', round, this.#accepted.findLast((choice) => choice !== undefined) ?? this.commonChoice())
    const proposal = this.#votesOf('propose', round).get(leader)
    if (proposal === undefined) return
    const isAccepted = this.#accepted.includes(proposal, Math.max(this.#lock, 0))
    const isOpen = this.#lock < 0 && proposal !== NONE
    if (isAccepted || (isOpen && this.isBacked(proposal, this.faulty + 1))) this.#offer('echo', round, proposal)
  }

  #votesOf(kind: string, round: number): Map<string, OrNone<Choice> | undefined> {
    return this.#votes.getOrInsertComputed(`${kind} ${round}`, () => new Map())
  }

  /** The choice for which at least `least` validators have voted. */
  #find(kind: string, round: number, least: number): OrNone<Choice> | undefined {
    const counts = new Map<unknown, number>()
    for (const choice of this.#votesOf(kind, round).values()) {
      counts.set(choice, (counts.get(choice) ?? 0) + 1)
      if (counts.get(choice) === least) return choice
    }
    return undefined
  }

  /** Sends a vote, unless it has no content or this node has already voted in this kind and round. */
  #offer(kind: string, round: number, content: OrNone<Choice> | 0 | undefined): boolean {
    if (content === undefined || this.#said.has(`${kind} ${round}`)) return false
    this.say(kind, round, content)
    return true
  }
}
