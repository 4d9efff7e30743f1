/**
 * Plays the inputs of `hp-p2p check` against a web server as a user's visit, in several ways, and compares the answers.
 *
 * The reference sends every request through a ledger to one server that never restarts, so it answers as the bare program
 * would. Other visits restart the server, or send reads to a read server as a node does. What they lack of the reference's
 * answers is what a user would miss on a network.
 *
 * Answers hold random ids and times, so they are compared as bags of words. A word counts only if it is stable: references
 * with other random bytes and times must have it equally often. These run only while some word is missing.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pino } from 'pino'
import { listEntries } from '../../adapters/files.js'
import { headerOf } from '../../adapters/http/headers.js'
import { encodeRequest, type HttpRequest, type HttpResponse, isSafe, STARTING } from '../../adapters/http/message.js'
import type { AdapterOptions } from '../../adapters/options.js'
import { answerOfRead, encodeFrame } from '../../codec/frames.js'
import { ITEMS } from '../../compare/result.js'
import { contractPaths } from '../../config/index.js'
import type { ContractRunner } from '../../contract/index.js'
import { createRunner } from '../../replication/runner.js'
import { Replica } from '../../state/index.js'
import { DEFAULT_READS } from '../../users/limits.js'
import { requestOf, responseOf, responsesOf } from './browser.js'
import { adaptedCommandOf, type Bench, type Lab } from './lab.js'
import { keysOf, numberLedger, type Step } from './scenario.js'
import { Visitor } from './visitor/visitor.js'
import { isRead } from './web-notes.js'
import { FIRST_WORLD, SEEDS } from './world.js'

const DAY_MS = 86_400_000
/** A day, an hour, five minutes and a second, so that most fields of a date differ in a varied reference. */
const LATER_MS = 90_301_001
/** The ledgers of a varied reference lie this far apart, so that a page's "just now" is not stable. */
const VARIED_GAP_MS = 61_000
const VARIANTS_MIN = 2
const SEPARATORS = /[^\w.+/=\x80-\xff-]+/
/** A reader's start is spread over several reads. This many of them outlast the slowest start that a ledger allows. */
const READS_FOR_A_START = 64
const START_PAUSE_MS = 100
const USER = keysOf('user 0').publicKey
const log = pino({ level: 'silent' })

/** One request of a visit. */
export interface Call {
  /** The index of its input. */
  input: number
  request: HttpRequest
  /** A node would answer it alone. */
  isRead: boolean
}

export interface Answer extends HttpResponse {
  /** True if its ledger has changed the state. */
  hasWritten: boolean
  /** For a read that has failed: what its server has printed, and the size of the state. */
  trouble?: { printed: string; stateBytes: number }
}

/** How a visit differs from the reference. */
export interface Way {
  /** Reads go to a read server that stays, or to a new one each time. */
  readers?: 'kept' | 'fresh'
  /** The server restarts before these calls. */
  restartsAt?: number[]
  /** What the requests for this target write is rolled back. */
  discards?: string
  /** From 1 on, the visit has other random bytes and times. */
  variant?: number
}

/** What an answer lacks of the reference's. */
export interface Gap {
  /** The index of the call. */
  at: number
  call: Call
  expected: Answer
  found: Answer
  missing: string[]
  /** Only numbers differ, as with a counter or a duration. */
  isNumeric: boolean
}

type Bag = Map<string, number>

/** Headers other than `Location` describe the server, as a rate limit's do, rather than its data. */
function bagOf({ status, headers, body }: HttpResponse): Bag {
  const words = `${headerOf(headers, 'location') ?? ''} ${body.toString('latin1')}`.split(SEPARATORS).filter(Boolean)
  const bag: Bag = new Map([[`status ${status}`, 1]])
  for (const word of words) bag.set(word, (bag.get(word) ?? 0) + 1)
  return bag
}

const isNumber = (word: string): boolean => /\d/.test(word) && !word.startsWith('status ')
const countNumbers = (bag: Bag): number =>
  [...bag].reduce((sum, [word, count]) => sum + (isNumber(word) ? count : 0), 0)
const failure = (text: string): HttpResponse => ({ status: 502, headers: [], body: Buffer.from(text) })

/** True if two visits lack some of the same at one call. */
export const isSameGap = (one: Gap, other: Gap): boolean =>
  one.at === other.at && one.missing.some((word) => other.missing.includes(word))

export class Visits {
  /**
   * A first user sends all inputs, and then the safe ones again, which shows what the later inputs have changed. A second
   * user, without the first one's cookies, looks at the same pages and then sends all inputs too.
   */
  readonly calls: Call[]
  /** The index of the second user's first call. */
  readonly secondUserAt: number
  readonly options: Partial<AdapterOptions>
  #reference: Answer[] | undefined
  #variants = 0
  /** For each input, the words of its answers that depend on chance or the time. */
  readonly #unstable = new Map<number, Set<string>>()

  constructor(
    readonly lab: Lab,
    inputs: readonly Uint8Array[]
  ) {
    this.options = adaptedCommandOf(lab.subject)?.options ?? {}
    const all = inputs.flatMap((bytes, input) => {
      const request = requestOf(bytes)
      return request === null ? [] : { input, request, isRead: isRead(bytes, this.options.writes) }
    })
    const safe = all.filter(({ request }) => isSafe(request.method))
    this.calls = [...all, ...safe, ...safe, ...all]
    this.secondUserAt = all.length + safe.length
  }

  async reference(): Promise<Answer[]> {
    this.#reference ??= await this.play({})
    return this.#reference
  }

  /** Lists the stable words that these answers lack. */
  async findGaps(answers: Answer[]): Promise<Gap[]> {
    const reference = await this.reference()
    for (;;) {
      const gaps = answers.flatMap((found, at) => this.#compare(at, reference[at] as Answer, found) ?? [])
      // A choice among few values may come out the same by chance, above all in an answer that is known to vary.
      const mayVary = gaps.some(({ call }) => this.#unstable.get(call.input)?.size)
      if (gaps.length === 0 || this.#variants >= (mayVary ? SEEDS : VARIANTS_MIN)) return gaps
      const varied = await this.play({ variant: ++this.#variants })
      for (const [at, { input }] of this.calls.entries()) {
        const other = bagOf(varied[at] as Answer)
        const unstable = this.#unstable.get(input) ?? new Set()
        for (const [word, count] of bagOf(reference[at] as Answer))
          if ((other.get(word) ?? 0) < count) unstable.add(word)
        this.#unstable.set(input, unstable)
      }
    }
  }

  #compare(at: number, expected: Answer, found: Answer): Gap | null {
    const call = this.calls[at] as Call
    // A limit on requests is meant to be forgotten.
    if (expected.status === 429) return null
    const wanted = bagOf(expected)
    const given = bagOf(found)
    const unstable = this.#unstable.get(call.input)
    const missing = [...wanted].flatMap(([word, count]) =>
      (given.get(word) ?? 0) < count && !unstable?.has(word) ? word : []
    )
    if (missing.length === 0) return null
    const isNumeric = missing.every(isNumber) && countNumbers(given) >= countNumbers(wanted)
    return { at, call, expected, found, missing, isNumeric }
  }

  /** Makes one visit to a new node, and returns the answer to each call. */
  play({ readers, restartsAt = [], discards, variant = 0 }: Way): Promise<Answer[]> {
    return this.lab.withNode(FIRST_WORLD, async (bench) => {
      const reader = readers && new Reader(bench, this.lab.signal, readers === 'kept')
      const clock = clockOf(variant)
      const answers: Answer[] = []
      let visitor = new Visitor()
      try {
        for (const [at, call] of this.calls.entries()) {
          if (at === this.secondUserAt) visitor = new Visitor()
          const { target } = call.request
          const message = encodeRequest(visitor.addTo(call.request))
          const ledger = { about: '', ...numberLedger(at + 1, ` visit ${variant}`), timeMs: clock(at) }
          const key = this.lab.subject.senders?.[call.input] ?? USER
          const stepOf = (input: Uint8Array): Step => ({ ...ledger, users: [{ key, inputs: [input] }] })
          const how = { restarts: restartsAt.includes(at), isKept: !call.isRead || target !== discards }
          const answer =
            reader && call.isRead
              ? await reader.read(stepOf(Buffer.concat([message, Buffer.from('\n')])))
              : await send(bench, stepOf(encodeFrame({ id: `${at}`, kind: 'request', payload: message })), how)
          visitor.take(target, answer)
          answers.push(answer)
        }
        return answers
      } finally {
        await reader?.stop()
      }
    })
  }
}

/** Ledgers have the real time, which reads see too. No visit crosses midnight, when servers restart. */
function clockOf(variant: number): (at: number) => number {
  const today = Math.floor(Date.now() / DAY_MS) * DAY_MS
  if (variant > 0) return (at) => today + variant * LATER_MS + at * VARIED_GAP_MS
  return () => Math.min(Date.now(), today + DAY_MS - 1)
}

async function send(bench: Bench, step: Step, how: Parameters<Bench['execute']>[1]): Promise<Answer> {
  const { outcome, result } = await bench.execute(step, how)
  const hasWritten = [...(await result.summary()).changes.keys()].some((name) => name.startsWith(ITEMS.state))
  return { ...(responsesOf(outcome.outputs)[0] ?? failure(result.parts.failure ?? 'no response')), hasWritten }
}

/** A node's runner for reads, on a replica of its state. */
class Reader {
  readonly #replica: Replica
  readonly #runner: ContractRunner
  readonly #logDir: string

  constructor(
    private readonly bench: Bench,
    private readonly signal: AbortSignal,
    private readonly isKept: boolean
  ) {
    const { state, runner, config, dir } = bench.node
    this.#replica = new Replica(state, { name: '1', isWritable: !runner.sandbox.active, log })
    this.#logDir = join(contractPaths(dir).readLogs, '1')
    this.#runner = createRunner(config, log, { logDir: this.#logDir, readOnly: { stateDir: this.#replica.stateDir } })
  }

  async read(step: Step): Promise<Answer> {
    const { node } = this.bench
    await this.#replica.update(node.state.committedTree, this.signal)
    const response = await this.#ask(step)
    if (response.status < 500) return { ...response, hasWritten: false }
    const stateBytes = [...listEntries(node.state.stateDir).values()].reduce((sum, { size }) => sum + Number(size), 0)
    return { ...response, hasWritten: false, trouble: { printed: await node.takePrinted(this.#logDir), stateBytes } }
  }

  stop(): Promise<void> {
    return this.#runner.stop()
  }

  async #ask(step: Step): Promise<HttpResponse> {
    const { secret: _, ...ledger } = this.bench.executionOf(step)
    const execution = { ...ledger, isUntimed: true, stateRoot: this.bench.node.state.committedRoot }
    const kill = () => this.#runner.kill('stopped')
    let wasSlow = false
    for (let count = 0; count < READS_FOR_A_START; count++) {
      this.signal.throwIfAborted()
      this.signal.addEventListener('abort', kill)
      const { outputs, reason, durationMs } = await this.#runner
        .execute({ ...execution, continues: this.isKept || count > 0 })
        .finally(() => this.signal.removeEventListener('abort', kill))
      this.signal.throwIfAborted()
      const { payload } = answerOfRead(Buffer.concat(outputs.map(({ content }) => content)))
      const response = responseOf(payload) ?? failure(reason ?? 'no response')
      if (headerOf(response.headers, STARTING[0]) === STARTING[1]) await delay(START_PAUSE_MS)
      else if (durationMs < DEFAULT_READS.timeoutMs) return response
      // The first slow read may have included the end of a start.
      else if (wasSlow) return failure(`it takes more than the ${DEFAULT_READS.timeoutMs} ms of readtimeout in hp.cfg`)
      else wasSlow = true
    }
    return failure('the server for reads does not start')
  }
}
