/**
 * `ledger.party`, the "party line": a broadcast channel between the copies of a contract that execute the same ledger
 * on different validators. A contract uses it to agree on data that differs between nodes, such as a fetched price.
 *
 * Each message is `<topic> <JSON>`. The topic numbers the request and the call within it, so matching calls find each
 * other as long as all nodes make them in the same order. Messages from other nodes are untrusted.
 *
 * A call that has no time left sends nothing. Its value may be a signature, which a refusal cannot take back.
 *
 * `collect` and `median` end alike on all nodes, so they are recorded (party-record.ts). In a replay, a call that is in
 * the record sends nothing, and ignores this node's value.
 */
import type { Agreement, AgreementOptions } from './agreement.ts'
import { type CollectOptions, limits, type PartyLine, Refusal } from './api.ts'
import { Collect, checkRecordedSet } from './collect.ts'
import { parseExact, toJson } from './exact-json.ts'
import { parseJson } from './json.ts'
import { marks } from './marks.ts'
import { checkRecordedNumber, Median } from './median.ts'
import type { Outputs } from './outputs.ts'
import { bytesOfEntry, decodeRecord, type Entry, encodeRecord, roomOfRecord } from './party-record.ts'
import { runningNow, setRunningTimeout } from './running-clock.ts'

export type Listener = (node: string, message: Buffer) => void

/** Carries the party line's messages of one ledger. */
export interface Line {
  send(message: Buffer): void
  /** Hands over all messages, those that came earlier included. It is called at most once. */
  listen(listener: Listener): void
  /** Stands in for the machine's clock, so that a test's timeouts take no time. */
  readonly clock?: Clock
}

export interface Clock {
  now(): number
  /** Returns a function that cancels the call. */
  after(ms: number, then: () => void): () => void
}

const MACHINE_CLOCK: Clock = { now: runningNow, after: (ms, then) => setRunningTimeout(then, ms) }

/** An agreement's unit of time is its timeout divided by this number. */
const AGREEMENT_UNITS = 50
const NO_LINE = 'a read has no party line'
const NO_RESULT = { median: 'the validators agreed on no number', collect: 'the validators agreed on no set of values' }

/** The worst end of a request's calls, other than `send` and `receive`. */
export type CallOutcome = 'none' | (typeof FAILED_JOB_OUTCOMES)[number]
const FAILED_JOB_OUTCOMES = ['agreed', 'refused', 'timeout'] as const

/** A call that all nodes make together. */
interface Call {
  topic: string
  timeoutMs: number
  endMs: number
  hasTime: boolean
}

const nameAll = (nodes: string[]): string => nodes.map((node) => node.slice(0, 8)).join(', ') || 'none'

const NO_ROOM = "the ledger has no room left for the party line's record"
/** The room in the record that a call books before it sends anything: for any refusal, and for a job's outcome. */
const ENTRY_BYTES = { refusal: 200, outcome: 32 }

/** Runs the contract's `accept`, and says why it rejects a value. A faulty validator's value may well make it throw. */
function findObjection(accept: () => unknown): string | null {
  let verdict: unknown
  try {
    verdict = accept()
  } catch (error) {
    return `threw ${String(error)}`
  }
  if (!(verdict instanceof Promise)) return verdict ? null : `returned ${verdict}`
  // A promise would pass for consent, and its rejection would end the process.
  verdict.catch(() => {})
  throw new TypeError('`accept` must return true or false, so it cannot be async')
}

export class Party implements PartyLine {
  #outcome: CallOutcome = 'none'
  /** How this execution's calls have ended, and in a replay how they ended on the network, by topic. */
  readonly #record = new Map<string, Entry>()
  readonly #replayed: ReadonlyMap<string, unknown> | undefined
  readonly #outputs: Outputs | undefined
  #recordBytes = 0
  readonly #agreements: Promise<unknown>[] = []
  /** Unread messages by topic. A topic is the number of a request and of a round within it. */
  readonly #inbox = new Map<string, { node: string; json: string }[]>()
  readonly #wakers = new Set<() => void>()
  readonly #unl: readonly string[]
  readonly #self: string
  readonly #line: Line | null
  readonly #clock: Clock
  /** The validators that said nothing in the last call of each kind. A median gives up on them too soon for a set. */
  readonly #absent = { median: new Set<string>(), collect: new Set<string>() }
  /** What has become of each validator's values in the calls of `collect` that check them. */
  readonly #verdicts = new Map<string, 'accepted' | 'rejected' | 'silent'>()
  #hasTimedOut = false
  #hasLoggedNoTime = false
  #isListening = false
  #used = { messages: 0, bytes: 0, waitMs: 0 }
  #countedUntilMs = 0
  #request = 0
  #round = 0

  /** @param outputs where the record needs room, if the node takes one */
  constructor(unl: readonly string[], self: string, line: Line | null, replayed?: string, outputs?: Outputs) {
    this.#outputs = outputs
    this.#replayed = replayed === undefined ? undefined : decodeRecord(replayed)
    this.#unl = [...unl].sort()
    this.#self = self
    this.#line = line
    this.#clock = line?.clock ?? MACHINE_CLOCK
  }

  nextRequest(): void {
    this.#request++
    this.#round = 0
    this.#outcome = 'none'
  }

  /** A job's next try depends on how its calls have failed. Nothing else does, so only a failed job records that. */
  outcomeOfJob(hasFailed: boolean): CallOutcome {
    if (!hasFailed || this.#outcome === 'none') return this.#outcome
    const topic = `${this.#request}.0`
    const outcome = FAILED_JOB_OUTCOMES.find((each) => each === this.#replayed?.get(topic)) ?? this.#outcome
    this.#record.set(topic, outcome)
    return outcome
  }

  /** Ends an execution: tells the node what its status should show, and returns the lines of the record. */
  async finish(): Promise<string[]> {
    // `Promise.all` leaves calls behind when one fails. Each node would record those that happen to have ended.
    await Promise.allSettled(this.#agreements)
    for (const [node, verdict] of this.#verdicts) marks.party(verdict, this.#unl.indexOf(node))
    if (this.#hasTimedOut) marks.party('timeout')
    return encodeRecord(this.#record)
  }

  send(value: unknown): void {
    this.#say(`${this.#request}.0`, value)
  }

  async receive<Value>(timeoutMs = 5000): Promise<{ node: string; value: Value } | null> {
    const message = await this.#next(`${this.#request}.0`, this.#clock.now() + timeoutMs)
    return message === undefined ? null : { node: message.node, value: parseExact(message.json) as Value }
  }

  async everybody<Value>(value: Value, timeoutMs = 5000): Promise<Record<string, Value>> {
    const said = await this.#exchange('everybody', value, timeoutMs, ({ length }) => length === this.#unl.length)
    if (said.size < this.#unl.length) throw new Refusal('not every validator answered in time')
    return Object.fromEntries(
      [...said.keys()].sort().map((node) => [node, parseExact(said.get(node) as string) as Value])
    )
  }

  async quorum<Value>(value: Value, timeoutMs = 5000): Promise<Value> {
    const winnerOf = (said: string[]) =>
      said.find((json) => 3 * said.filter((other) => other === json).length > 2 * this.#unl.length)
    const said = await this.#exchange('quorum', value, timeoutMs, (values) => winnerOf(values) !== undefined)
    const winner = winnerOf([...said.values()])
    if (winner === undefined) throw new Refusal('no quorum of validators said the same')
    return parseExact(winner) as Value
  }

  async median(value: number | null, timeoutMs = 5000): Promise<number> {
    if (typeof (value ?? 0) !== 'number') throw new TypeError(`a median needs a number or null, not a ${typeof value}`)
    const own = Number.isFinite(value) ? value : null
    return await this.#recorded(timeoutMs, checkRecordedNumber, (call) =>
      this.#agree('median', call, (options) => new Median(own, options))
    )
  }

  async collect<Value>(value: Value, options: CollectOptions<Value> = {}): Promise<Record<string, Value>> {
    if (typeof options !== 'object') throw new TypeError('collect takes its options as { accept, timeoutMs }')
    const { accept = () => true, timeoutMs = 10_000 } = options
    const objectTo = (json: string, node: string) => findObjection(() => accept(parseExact(json) as Value, node))
    const isAccepted = (json: string, node: string): boolean => {
      const objection = objectTo(json, node)
      if (objection !== null && node === this.#self)
        console.error(`party.collect leaves out this node's own value: accept ${objection}`)
      return objection === null
    }
    const start = (setup: AgreementOptions) => new Collect(toJson(value), setup, isAccepted)
    const agree = async (call: Call) => {
      const texts = await this.#agree('collect', call, start, options.accept !== undefined)
      return this.#unl.map((node) => texts[node] ?? null)
    }
    const set = await this.#recorded(timeoutMs, (entry) => checkRecordedSet(entry, this.#unl, objectTo), agree)
    return Object.fromEntries(set.flatMap((json, at) => (json === null ? [] : [[this.#unl[at], parseExact(json)]])))
  }

  /** Makes a call under the next topic, or takes it from the replayed record, and records its result or its refusal. */
  #recorded<Result extends Entry>(
    timeoutMs: number,
    check: (entry: unknown) => Result,
    agree: (call: Call) => Promise<Result>
  ): Promise<Result> {
    const call = this.#begin(timeoutMs, ENTRY_BYTES.refusal)
    const entry = this.#replayed?.get(call.topic)
    const earlier = this.#agreements.slice(-1)
    const record = (ending: Entry): boolean => {
      const fits = this.#book(bytesOfEntry(call.topic, ending) - ENTRY_BYTES.refusal)
      if (fits) this.#record.set(call.topic, ending)
      return fits
    }
    const obtain = async (): Promise<Result> => {
      if (typeof entry === 'string') throw new Refusal(entry)
      // As on a network, `accept` runs only once the caller waits.
      return entry === undefined ? await agree(call) : check(await entry)
    }
    const run = async (): Promise<Result> => {
      try {
        // Calls that overlap end in any order, but all nodes must run out of room at the same one.
        const result = await obtain().finally(() => Promise.allSettled(earlier))
        if (record(result)) return result
        throw new Refusal(NO_ROOM)
      } catch (error) {
        if (error instanceof Refusal && !record(error.message)) record(NO_ROOM)
        throw error
      }
    }
    const ending = run()
    this.#agreements.push(ending)
    return ending
  }

  /**
   * Runs an agreement. Throws a refusal if it has no result, whose text is the same for every cause.
   *
   * @param isChecked the contract checks the values, so the verdicts say something about their senders
   */
  async #agree<Choice extends number | string, Result>(
    kind: 'median' | 'collect',
    { topic, timeoutMs, endMs, hasTime }: Call,
    start: (options: AgreementOptions) => Agreement<Choice, Result>,
    isChecked = false
  ): Promise<Result> {
    // Even a call without time checks its value, so that all nodes refuse a bad one in the same words.
    const agreement = start({
      unl: this.#unl,
      self: this.#self,
      absent: this.#absent[kind],
      unitMs: timeoutMs / AGREEMENT_UNITS,
      say: (vote) => (hasTime ? this.#say(topic, vote) : undefined)
    })
    if (!hasTime) {
      this.#refuseUnsent(kind)
      throw new Refusal(NO_RESULT[kind])
    }
    for (let wakeMs = endMs; agreement.result === undefined; wakeMs = agreement.step(this.#clock.now())) {
      if (!(this.#clock.now() < endMs) || this.#used.waitMs >= limits.partyWaitMs) break
      const first = await this.#next(topic, Math.min(wakeMs, endMs))
      if (first === undefined) continue
      for (const { node, json } of [first, ...(this.#inbox.get(topic)?.splice(0) ?? [])])
        agreement.take(node, JSON.parse(json))
    }
    // A refused `collect` may not have waited for anybody, and the next one would then lack a healthy validator.
    if (kind === 'median' || agreement.result) this.#absent[kind] = new Set(agreement.silent)
    const { result, rejected, silent } = agreement
    // After a timeout, this node's state and topics may differ from the others', whose sound values it then rejects.
    if (isChecked && !this.#hasTimedOut) this.#judge(rejected, silent, Boolean(result))
    if (result !== undefined && result !== null) return result
    const unusable = `${kind === 'median' ? 'without a number' : 'rejected'}: ${nameAll(rejected)}`
    this.#refuse(kind, result === null ? 'refused' : 'timeout', `${unusable}; silent: ${nameAll(silent)}`)
    throw new Refusal(NO_RESULT[kind])
  }

  /** Adds this much JSON to the room of the record, or frees it. */
  #book(bytes: number): boolean {
    const fits = this.#outputs?.bookRecord(roomOfRecord(this.#recordBytes + bytes)) ?? true
    if (fits) this.#recordBytes += bytes
    return fits
  }

  #begin(timeoutMs: number, entryBytes = 0): Call {
    if (this.#line === null) throw new Refusal(NO_LINE)
    if (!this.#book(entryBytes + (this.#round === 0 ? ENTRY_BYTES.outcome : 0))) throw new Refusal(NO_ROOM)
    if (this.#outcome === 'none') this.#outcome = 'agreed'
    const hasTime = timeoutMs > 0 && this.#used.waitMs < limits.partyWaitMs
    return { topic: `${this.#request}.${++this.#round}`, timeoutMs, endMs: this.#clock.now() + timeoutMs, hasTime }
  }

  #judge(rejected: string[], silent: string[], hasResult: boolean): void {
    // If no value passes, the request or the program is at fault, and no validator.
    if (rejected.length + silent.length === this.#unl.length) return
    for (const node of this.#unl) {
      const known = this.#verdicts.get(node)
      if (rejected.includes(node)) this.#verdicts.set(node, 'rejected')
      else if (!silent.includes(node) && known !== 'rejected') this.#verdicts.set(node, 'accepted')
      // Without a result, this node may itself have been late.
      else if (known === undefined && hasResult) this.#verdicts.set(node, 'silent')
    }
  }

  /** The names go only to the log, because they may differ between nodes. */
  #refuse(call: string, outcome: 'refused' | 'timeout', detail: string | null): void {
    if (this.#outcome !== 'timeout') this.#outcome = outcome
    this.#hasTimedOut ||= outcome === 'timeout'
    if (detail !== null) console.error(`party.${call} ${outcome === 'timeout' ? 'timed out' : 'failed'}; ${detail}`)
  }

  #refuseUnsent(call: string): void {
    this.#refuse(call, 'timeout', this.#hasLoggedNoTime ? null : 'it had no time left, and has sent nothing')
    this.#hasLoggedNoTime = true
  }

  async #exchange(call: string, value: unknown, timeoutMs: number, isEnough: (said: string[]) => boolean) {
    const { topic, endMs, hasTime } = this.#begin(timeoutMs)
    const said = new Map<string, string>()
    if (!hasTime) {
      this.#refuseUnsent(call)
      return said
    }
    this.#say(topic, value)
    while (said.size < this.#unl.length && !isEnough([...said.values()])) {
      const message = await this.#next(topic, endMs)
      if (message === undefined) break
      if (!said.has(message.node)) said.set(message.node, message.json)
    }
    const silent = this.#unl.filter((node) => !said.has(node))
    if (!isEnough([...said.values()]))
      this.#refuse(call, silent.length > 0 ? 'timeout' : 'refused', `silent: ${nameAll(silent)}`)
    return said
  }

  get #openLine(): Line {
    if (this.#line === null) throw new Refusal(NO_LINE)
    return this.#line
  }

  #say(topic: string, value: unknown): void {
    const message = Buffer.from(`${topic} ${toJson(value)}`)
    const room = Math.min(limits.partyMessageBytes, limits.partyBytes - this.#used.bytes)
    if (message.length > room || this.#used.messages >= limits.partyMessages) {
      this.#refuse('send', 'refused', null)
      throw new Refusal('too much for the party line')
    }
    this.#openLine.send(message)
    this.#used.messages++
    this.#used.bytes += message.length
  }

  async #next(topic: string, endMs: number) {
    if (!this.#isListening) this.#openLine.listen((node, message) => this.#take(node, message))
    this.#isListening = true
    for (;;) {
      const message = this.#inbox.get(topic)?.shift()
      const startMs = this.#clock.now()
      const leftMs = Math.min(endMs - startMs, limits.partyWaitMs - this.#used.waitMs)
      if (message !== undefined || !(leftMs > 0)) return message
      const { promise: woken, resolve: wake } = Promise.withResolvers<void>()
      const cancel = this.#clock.after(leftMs, wake)
      this.#wakers.add(wake)
      // A request must not be blamed for a validator that is slow or silent.
      await marks.uncounted(woken)
      cancel()
      // Waits that overlap count once.
      const nowMs = this.#clock.now()
      this.#used.waitMs += nowMs - Math.max(startMs, this.#countedUntilMs)
      this.#countedUntilMs = nowMs
    }
  }

  #take(node: string, message: Buffer): void {
    const [, topic = '', json = ''] = /^(\S+) (.*)$/s.exec(message.toString()) ?? []
    // An observer hears itself too, and a faulty validator may send anything.
    if (!this.#unl.includes(node) || parseJson(json) === undefined) return
    if (!this.#inbox.has(topic)) this.#inbox.set(topic, [])
    this.#inbox.get(topic)?.push({ node, json })
    for (const wake of this.#wakers) wake()
    this.#wakers.clear()
  }
}
