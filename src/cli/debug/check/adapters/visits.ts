/**
 * Plays the inputs of `hp-p2p check` against a web server as a user's visit, in several ways, and compares the answers.
 *
 * The reference sends every request through a ledger to one server that never restarts, so it answers as the bare program
 * would. Other visits restart the server, or send reads to a read server as a node does. What they lack of the reference's
 * answers is what a user would miss on a network.
 *
 * Answers hold random ids and times, so they are compared as bags of words. A word counts only if it is stable: references
 * with other random bytes and times must have it equally often. Each of those costs a start, so they run only while some
 * word is missing that matters. For the same reason, visits give their ledgers the same times where they can.
 */

import { headerOf } from '../../../../adapters/http/headers.ts'
import { encodeRequest, type HttpRequest, type HttpResponse, MAY_DEFER } from '../../../../adapters/http/message.ts'
import { type ReadMarks, readMarks } from '../../../../adapters/http/read-verdict.ts'
import { isMeantToRead } from '../../../../adapters/http/writing-paths.ts'
import type { AdapterOptions } from '../../../../adapters/options.ts'
import { isAdapterRecord } from '../../../../base/model/times-file.ts'
import { DAY_MS } from '../../../../base/util/duration.ts'
import { ITEMS } from '../../../../storage/compare/index.ts'
import type { ScratchRun } from '../../scratch-node.ts'
import { adaptedCommandOf, type Lab, withOptions } from '../lab.ts'
import { numberLedger, type Step, senderOf, toRequest } from '../scenario.ts'
import { FIRST_WORLD, SEEDS } from '../world.ts'
import { failureOf, requestOf, responsesOf } from './browser.ts'
import { type ReadAnswer, VisitReader } from './visit-reader.ts'
import { Visitor } from './visitor/visitor.ts'
import { isRead } from './web-notes.ts'

/** A day, an hour, five minutes and a second, so that most fields of a date differ in a varied reference. */
const LATER_MS = 90_301_001
/** The ledgers of a varied reference lie this far apart, so that a page's "just now" is not stable. */
const VARIED_GAP_MS = 61_000
/** Leaves room for the calls of a visit, each a millisecond after the last. */
const BEFORE_MIDNIGHT_MS = 1000
const NEWLINE = Buffer.from('\n')
const VARIANTS_MIN = 2
const SEPARATORS = /[^\w.+/=\x80-\xff-]+/

/** One request of a visit. */
export interface Call {
  /** The index of its input. */
  input: number
  request: HttpRequest
  /** A node would ask its server for reads first. */
  isRead: boolean
}

export interface Answer extends ReadAnswer {
  /** The paths of the state that its ledger has changed. Null if a server for reads has answered. */
  written: string[] | null
  /** Present if its read has asked for a ledger. */
  marks?: ReadMarks
  /** What a ledger has answered to the same request. See `Way.isCombined`. */
  probe?: Answer
}

/** How a visit differs from the reference. */
export interface Way {
  /** What the user of `check` is told. */
  about: string
  /** Reads go to a server of their own, and on to a ledger if they ask for one. */
  hasReader?: boolean
  /** These replace the project's options. */
  options?: Partial<AdapterOptions>
  /** The server for ledgers restarts before these calls. */
  restartsAt?: number[]
  /** What the requests for this target write is rolled back. */
  discards?: string
  /** From 1 on, the visit has other random bytes and times. */
  variant?: number
  /** The visit ends with this call. */
  lastAt?: number
  /**
   * It stands for two visits, one with a restart between the users and one with a server for reads. So the second user's
   * look goes to both servers.
   */
  isCombined?: boolean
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

const BARE = { shutdown: false }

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

/** True if two visits lack some of the same at one call. */
export const isSameGap = (one: Gap, other: Gap): boolean =>
  one.at === other.at && one.missing.some((word) => other.missing.includes(word))

export class Visits {
  readonly lab: Lab
  readonly inputs: readonly Uint8Array[]
  /**
   * A first user sends all inputs, and then the safe ones again, which shows what the later inputs have changed. A second
   * user, without the first one's cookies, looks at the same pages and then sends all inputs too.
   */
  readonly calls: Call[]
  /** The indexes of the first user's look, and of the second user's look and inputs. */
  readonly firstLookAt: number
  readonly secondUserAt: number
  readonly secondPassAt: number
  readonly options: Partial<AdapterOptions>
  /** The inputs that only set a cookie, and whose ledgers would be void. A node then sends the read's answer. */
  readonly voided = new Set<number>()
  /** The first ledgers of the first visit, by number, as long as its server has got all that the reference's gets. */
  readonly firstRuns = new Map<number, ScratchRun>()
  #reference: Answer[] | undefined
  #variants = 0
  /** The time of each call in the first visit. */
  readonly #timesMs: number[] = []
  readonly #clock = realClock()
  /** For each input, the words of its answers that depend on chance or the time. */
  readonly #unstable = new Map<number, Set<string>>()

  constructor(lab: Lab, inputs: readonly Uint8Array[]) {
    this.lab = lab
    this.inputs = inputs
    this.options = adaptedCommandOf(lab.subject)?.options ?? {}
    const all = inputs.flatMap((bytes, input) => {
      const request = requestOf(bytes)
      return request === null ? [] : { input, request, isRead: isRead(bytes, this.options) }
    })
    const safe = all.filter(({ request }) => isMeantToRead(this.options.reads, request))
    this.calls = [...all, ...safe, ...safe, ...all]
    this.firstLookAt = all.length
    this.secondUserAt = all.length + safe.length
    this.secondPassAt = this.secondUserAt + safe.length
  }

  /** The ledger of a call. Each input first has the ledger of its own number, also if others are no HTTP requests. */
  seqOf(at: number): number {
    return 1 + (at < this.firstLookAt ? (this.calls[at] as Call).input : this.inputs.length + at - this.firstLookAt)
  }

  /** The time that the call had in the first visit that made it. */
  timeOf(at: number): number {
    this.#timesMs[at] ??= Math.max(this.#clock(), (this.#timesMs[at - 1] ?? 0) + 1)
    return this.#timesMs[at]
  }

  /** Saves the reference's own start, if another experiment has executed its ledgers. */
  async adoptReference(runs: ReadonlyMap<number, ScratchRun>): Promise<void> {
    this.#reference = await Promise.all(this.calls.map((_, at) => answerOf(runs.get(this.seqOf(at)) as ScratchRun)))
  }

  async reference(): Promise<Answer[]> {
    this.#reference ??= await this.play({ about: 'visiting one server that never restarts', options: BARE })
    return this.#reference
  }

  /** Lists the stable words that these answers lack. `select` keeps the gaps that matter. */
  async findGaps(answers: Answer[], select = (gaps: Gap[]) => gaps): Promise<Gap[]> {
    const reference = await this.reference()
    for (;;) {
      const gaps = select(answers.flatMap((found, at) => this.#compare(at, reference[at] as Answer, found) ?? []))
      // A choice among few values may come out the same by chance, above all in an answer that is known to vary.
      const mayVary = gaps.some(({ call }) => this.#unstable.get(call.input)?.size)
      if (gaps.length === 0 || this.#variants >= (mayVary ? SEEDS : VARIANTS_MIN)) return gaps
      const varied = await this.play({
        about: 'finding which parts of the answers are random',
        options: BARE,
        variant: ++this.#variants
      })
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

  /**
   * Makes the visit that comes before all other experiments. Reads see the real time, so their visit cannot take its times
   * from another. Returns null as soon as the server fails, which the comparison of two machines then reports.
   */
  async playFirst(way: Way): Promise<Answer[] | null> {
    const answers = await this.play(way, true)
    return answers.length === this.calls.length ? answers : null
  }

  /** Makes one visit to a new node, and returns the answer to each call. */
  async play(way: Way, isFirst = false): Promise<Answer[]> {
    const { restartsAt = [], options = {}, discards, variant = 0, lastAt = this.calls.length - 1 } = way
    const lab = this.lab.for(withOptions(this.lab.subject, options))
    lab.progress.begin(way.about, lastAt + 1)
    const clock = variant > 0 ? variedClock(variant) : way.hasReader && !isFirst ? realClock() : this.timeOf.bind(this)
    return await lab.withNode(FIRST_WORLD, async (bench) => {
      const reader = way.hasReader && this.calls.some(({ isRead }) => isRead) ? new VisitReader(bench, lab) : null
      const answers: Answer[] = []
      let visitor = new Visitor()
      let restarts = false
      let ledgers = 0
      try {
        for (const [at, call] of this.calls.slice(0, lastAt + 1).entries()) {
          if (at === this.secondUserAt) visitor = new Visitor()
          restarts ||= restartsAt.includes(at)
          const { target } = call.request
          const request = visitor.addTo(call.request)
          const message = encodeRequest(request)
          const key = senderOf(lab.subject.senders, call.input)
          const ledger = numberLedger(this.seqOf(at), variant > 0 ? ` visit ${variant}` : '')
          const timeMs = clock(at)
          const stepOf = (input: Uint8Array): Step => ({
            ...ledger,
            about: '',
            timeMs,
            users: [{ key, inputs: [input] }]
          })
          const send = async (isKept: boolean): Promise<Answer> => {
            const run = await bench.execute(stepOf(toRequest(message, call.input)), { restarts, isKept })
            if (isFirst && ++ledgers === ledger.seq && at < this.firstLookAt) this.firstRuns.set(ledger.seq, run)
            restarts = false
            return await answerOf(run)
          }
          const read = async (from: VisitReader): Promise<Answer> => {
            const offered = encodeRequest({ ...request, headers: [...request.headers, [MAY_DEFER, 'maybe']] })
            const response = await from.read(stepOf(Buffer.concat([offered, NEWLINE])))
            const answer = { ...response, written: null }
            const isProbed = way.isCombined && at >= this.secondUserAt && at < this.secondPassAt
            const marks = readMarks(response)
            if (marks.cause === null) return isProbed ? { ...answer, probe: await send(true) } : answer
            const isVoid = marks.cause === 'cookie' && this.voided.has(call.input)
            const sent = await send(!isVoid)
            return { ...(isVoid ? answer : sent), marks }
          }
          const answer = reader && call.isRead ? await read(reader) : await send(!call.isRead || target !== discards)
          if (isFirst && at < this.firstLookAt && answer.written !== null && answer.status >= 500) break
          visitor.take(target, answer)
          answers.push(answer)
          lab.progress.advance()
        }
        return answers
      } finally {
        await reader?.stop()
      }
    })
  }
}

const todayMs = (): number => Math.floor(Date.now() / DAY_MS) * DAY_MS

function variedClock(variant: number): (at: number) => number {
  const startMs = todayMs() + variant * LATER_MS
  return (at) => startMs + at * VARIED_GAP_MS
}

/** Returns the real time, which reads see too. It stops before midnight, when servers restart. */
function realClock(): () => number {
  const endMs = todayMs() + DAY_MS - BEFORE_MIDNIGHT_MS
  return () => Math.min(Date.now(), endMs)
}

async function answerOf({ outcome, result }: ScratchRun): Promise<Answer> {
  const changed = [...(await result.summary()).changes.keys()]
  const written = changed.flatMap((name) => (name.startsWith(ITEMS.state) ? name.slice(ITEMS.state.length) : []))
  return {
    ...(responsesOf(outcome.outputs)[0] ?? failureOf(result.parts.failure ?? 'no response')),
    written: written.filter((path) => !isAdapterRecord(path))
  }
}
