/**
 * Finds the options that make an adapted web server quicker. Each keeps a server running where the defaults start a new
 * one, so it is right only for some servers, and the inputs of `hp-p2p check` are the only evidence.
 *
 * One user visits the server with the project's options, and then with each quicker one. Before each write, that user looks
 * at all pages, so that a cache has something to keep.
 *
 * Invariant: an option is proposed only if its visit has given the same answers, has saved as much in each ledger, has left
 * nothing to save at a stop, and was quicker. A doubt refutes it, because the defaults are right in any case.
 */
import { type AdapterOptions, checkOption } from '../../../../adapters/options.ts'
import type { Profile } from '../../../../adapters/profile.ts'
import { adaptedCommandOf, type Lab } from '../lab.ts'
import { senderOf } from '../scenario.ts'
import { judgeLateWrites } from './late-writes.ts'
import { type Answer, bagOf, type Call, type Gap, Visits } from './visits.ts'
import { isRead } from './web-notes.ts'

type Options = Partial<AdapterOptions>

export interface SpeedUp {
  /** For "adapteroptions". */
  options: Options
  /** The median times of the requests that it spares a start. */
  gain: { of: string; beforeMs: number; afterMs: number }
  /** What must also hold for the requests that the inputs lack. */
  reliesOn: string
}

/** Keeps the visit of a long list of inputs from growing with its square. */
const LOOKS_MAX = 8
/** The least assumption comes first. */
const READERS = [
  ['sqlite', "the server keeps none of its database's rows in memory"],
  [true, 'the server keeps none of its files or rows in memory']
] as const

/** @param named the options that the project has chosen, which stay as they are */
export async function findSpeedUps(
  lab: Lab,
  inputs: readonly Uint8Array[],
  survey: Profile,
  named: object
): Promise<{ speedUps: SpeedUp[]; notes: string[] }> {
  const options = adaptedCommandOf(lab.subject)?.options ?? {}
  const reads = [...inputs.keys()].filter((at) => isRead(inputs[at] as Uint8Array, options))
  const [triesServer, triesReader] = [!('shutdown' in named), !('keepreader' in named) && reads.length > 0]
  if (!triesServer && !triesReader) return { speedUps: [], notes: [] }
  // A form's page stays just before its POST.
  const looksAt = [...inputs.keys()].filter((at) => !reads.includes(at - 1)).slice(0, LOOKS_MAX)
  const pass = [...inputs.keys()].flatMap((at) => (looksAt.includes(at) ? [...reads, at] : at))
  // The first write starts the server in any case, so only a second can show a gain.
  const order = inputs.length - reads.length === 1 ? [...pass, ...pass] : pass
  const senders = order.map((at) => senderOf(lab.subject.senders, at))
  const visits = new Visits(
    lab.for({ ...lab.subject, senders }),
    order.map((at) => inputs[at] as Uint8Array)
  )
  const trials = new Trials(visits, await visit(visits, {}))
  const found = [
    ['shutdown', triesServer && (await trials.keepServer(survey))],
    ['keepreader', triesReader && (await trials.keepReader())]
  ] as const
  return {
    speedUps: found.flatMap(([, each]) => (typeof each === 'object' ? each : [])),
    notes: found.flatMap(([key, each]) =>
      typeof each === 'string' ? `"${key}" keeps its default, because ${each}` : []
    )
  }
}

function visit(visits: Visits, options: Options): Promise<Answer[]> {
  const about = `timing a visit with ${Object.keys(options).length > 0 ? JSON.stringify(options) : 'safe options'}`
  return visits.play({ about, options, hasReader: true, lastAt: visits.secondUserAt - 1, endsWithStop: true })
}

const medianOf = (times: number[]): number => Math.round(times.toSorted((a, b) => a - b)[times.length >> 1] ?? 0)
const hasStarted = (answer: Answer | undefined): boolean => Boolean(answer?.cost?.starts)

/** Each method returns a speed-up, or the reason against it. */
class Trials {
  private readonly visits: Visits
  private readonly safe: Answer[]
  /** The options that have passed, and their visit. */
  #options: Options = {}
  #last: Answer[]

  constructor(visits: Visits, safe: Answer[]) {
    this.visits = visits
    this.safe = safe
    this.#last = safe
  }

  async keepServer(survey: Profile): Promise<SpeedUp | string> {
    if (!this.safe.some(({ written }) => written?.length)) return 'no input has saved anything'
    // The visit itself shows what a stop saves.
    const { needs, notes } = judgeLateWrites({ ...survey, atShutdown: [] }, { ...this.visits.options, shutdown: false })
    const other = needs.find(({ key, value }) => key !== 'linger' || checkOption(key, value) !== null)
    if (other !== undefined || notes.length > 0) return other?.problem ?? 'the server writes long after its responses'
    const linger = needs[0]?.value as number | undefined
    const options = { shutdown: false, ...(linger !== undefined && { linger }) }
    const answers = await visit(this.visits, options)
    const [unsaved] = answers.at(-1)?.savedAtStop ?? []
    if (unsaved !== undefined)
      return `the server writes ${unsaved} when it is stopped: if that is no data, list it in "local"`
    const waitMs = linger ?? this.visits.options.linger
    const when = waitMs ? `within ${waitMs} ms of its response` : 'before it responds'
    const gain =
      (await this.#findDifference(answers)) ?? this.#measure('a write', answers, ({ written }) => written !== null)
    if (typeof gain === 'string') return gain
    this.#options = options
    this.#last = answers
    return { options, gain, reliesOn: `the server saves each change ${when}, and none only when it is stopped` }
  }

  async keepReader(): Promise<SpeedUp | string> {
    let best: SpeedUp | string = 'no page among the inputs shows what a later one writes'
    let fewest = this.#last.filter(hasStarted).length
    for (const [keepreader, reliesOn] of READERS) {
      const answers = await visit(this.visits, { ...this.#options, keepreader })
      const difference = await this.#findDifference(answers)
      if (difference !== null) return typeof best === 'string' ? difference : best
      const starts = answers.filter(hasStarted).length
      if (starts >= fewest || !this.#followsChange(answers)) continue
      fewest = starts
      const gain = this.#measure('the first page after a write', answers, ({ written }) => written === null)
      best = typeof gain === 'string' ? gain : { options: { keepreader }, gain, reliesOn }
      // One more start early on, as for a new file, is not worth a further assumption.
      if (!hasStarted(answers[this.#last.findLastIndex((each) => each.written === null && hasStarted(each))])) break
    }
    return best
  }

  #measure(of: string, answers: Answer[], counts: (answer: Answer) => boolean): SpeedUp['gain'] | string {
    const spared = [...answers.keys()].filter((at) => {
      const [before, after] = [this.#last[at], answers[at]] as [Answer, Answer]
      return counts(before) && counts(after) && hasStarted(before) && !hasStarted(after)
    })
    if (spared.length === 0) return 'it has spared no start'
    const timeOf = (all: Answer[]) => medianOf(spared.map((at) => all[at]?.cost?.ms ?? 0))
    const gain = { of, beforeMs: timeOf(this.#last), afterMs: timeOf(answers) }
    return gain.afterMs < gain.beforeMs
      ? gain
      : `${of} took ${gain.afterMs} ms with it, and ${gain.beforeMs} ms without`
  }

  /** The answers to the same request before this call. */
  #earlier(answers: Answer[], at: number): Answer[] {
    return answers.slice(0, at).filter((_, earlier) => this.#nameOf(earlier) === this.#nameOf(at))
  }

  #nameOf(at: number): string {
    const { method, target } = (this.visits.calls[at] as Call).request
    return `${method} ${target}`
  }

  /** True if a server for reads has shown a change without a start. Words with digits may be random. */
  #followsChange(answers: Answer[]): boolean {
    const wordsOf = (answer: Answer) => String([...bagOf(answer)].filter(([word]) => !/\d/.test(word)).sort())
    return answers.some((answer, at) => {
      const last = this.#earlier(answers, at).at(-1)
      return answer.written === null && !hasStarted(answer) && last !== undefined && wordsOf(last) !== wordsOf(answer)
    })
  }

  async #findDifference(answers: Answer[]): Promise<string | null> {
    const { visits, safe } = this
    const reference = await visits.reference()
    const countIn = (answer: Answer | undefined, word: string) => bagOf(answer as Answer).get(word) ?? 0
    const isLacking = ({ at, found, missing }: Gap) =>
      missing.some((word) => countIn(found, word) < countIn(safe[at], word))
    const [gap] = await visits.findGaps(answers, (gaps) => gaps.filter(isLacking))
    if (gap !== undefined) return `${this.#nameOf(gap.at)} then gets another answer`
    // A start may write a log, in every ledger alike.
    const ledgers = safe.flatMap(({ written }) => (written === null ? [] : [written]))
    const countSaved = ({ written }: Answer) =>
      written?.filter((path) => !ledgers.every((all) => all.includes(path))).length ?? 0
    for (const [at, answer] of answers.entries()) {
      if (countSaved(answer) < countSaved(safe[at] as Answer)) return `${this.#nameOf(at)} then saves less`
      const isOutdated = ([word, count]: [string, number]) =>
        count > Math.max(countIn(reference[at], word), countIn(safe[at], word)) &&
        this.#earlier(reference, at).some((old) => countIn(old, word) >= count)
      if ([...bagOf(answer)].some(isOutdated)) return `${this.#nameOf(at)} then shows old data`
    }
    return null
  }
}
