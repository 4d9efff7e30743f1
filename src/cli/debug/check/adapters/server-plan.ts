/**
 * The ledgers on which `hp-p2p check` compares a web server between two machines. They begin with the reference visit
 * (visits.ts), which saves that visit its own start. The further rounds follow on the running servers: with a simulated
 * clock and random bytes, only timing can make a server differ, and a request can lose a race on an old server as well
 * as on a new one.
 */
import type { CheckedLedger } from '../report.ts'
import { CROWD_INPUTS_MAX, LEDGER_MS, numberLedger, planCrowd, type Step, senderOf, toRequest } from '../scenario.ts'
import { varyRequest } from './vary-request.ts'
import type { Call, Visits } from './visits.ts'

type Content = Omit<Step, 'seq' | 'lcl' | 'secret' | 'timeMs'>

/** A store may differ only once its data fills several pages. A slow server gets fewer of these ledgers. */
const GROWTH = { ledgersInRound: 2, ms: 20_000 }

export class ServerPlan {
  private readonly visits: Visits
  private readonly agreed: readonly number[]
  private readonly rounds: number
  /** Reads that differ between the machines. They are left out, and their ledgers stay, so the others keep their numbers. */
  readonly dropped = new Set<number>()

  /** @param agreed the inputs that a node sends through a ledger */
  constructor(visits: Visits, agreed: readonly number[], rounds: number) {
    this.visits = visits
    this.agreed = agreed
    this.rounds = rounds
  }

  /** The number of ledgers, if each round takes one. */
  get length(): number {
    const { inputs, firstLookAt } = this.visits
    const inRound = Number(this.agreed.length > 0) + (this.#adding.length > 0 ? GROWTH.ledgersInRound : 0)
    return inputs.length + this.#visitEndsAt - firstLookAt + 2 + inRound * (this.rounds - 1)
  }

  /** A server that stops after each ledger is no reference, so the rest of the visit would only cost starts. */
  get #visitEndsAt(): number {
    const { options, calls, firstLookAt } = this.visits
    return options.shutdown ? firstLookAt : calls.length
  }

  /** The inputs that may add a record. */
  get #adding(): Call[] {
    const { calls, firstLookAt } = this.visits
    return calls.slice(0, firstLookAt).filter(({ request, isRead }) => !isRead && /^(POST|PUT)$/.test(request.method))
  }

  /** Each input alone, on a new server. */
  firstPass(): Step[] {
    const { inputs, calls } = this.visits
    return inputs.map((_, input) => {
      const at = calls.slice(0, this.visits.firstLookAt).findLastIndex((call) => call.input <= input)
      return { ...this.#alone(input), ...numberLedger(input + 1), timeMs: this.visits.timeOf(Math.max(0, at)) }
    })
  }

  *all(checked: readonly CheckedLedger[]): Generator<Step> {
    const { visits } = this
    const { inputs, calls, lab } = visits
    const steps = this.firstPass()
    yield* steps
    if (checked.some(({ failure }) => failure !== null)) return
    for (let at = visits.firstLookAt; at < this.#visitEndsAt; at++) {
      const isSecondUser = at >= visits.secondUserAt
      const content = this.#again(calls[at]?.input as number, isSecondUser ? 'from a second user' : 'again')
      steps.push({ ...content, isSecondUser, ...numberLedger(visits.seqOf(at)), timeMs: visits.timeOf(at) })
      yield steps.at(-1) as Step
    }
    // A second for each input has passed by now, so that the server's short timers come due.
    let timeMs = Math.max((steps[0] as Step).timeMs + (inputs.length - 1) * LEDGER_MS, (steps.at(-1) as Step).timeMs)
    const next = (content: Content): Step => {
      timeMs += LEDGER_MS
      return { ...content, ...numberLedger(checked.length + 1), timeMs }
    }
    const crowdOf = (isSent: (input: number) => boolean) =>
      planCrowd(
        inputs.map((bytes, input) => (isSent(input) && !this.dropped.has(input) ? toRequest(bytes, input) : null)),
        lab.subject.senders
      )
    const countRefused = (ledgers: readonly CheckedLedger[]) =>
      ledgers.reduce((sum, { answers }) => sum + (answers?.refused ?? 0), 0)
    const crowd = next(crowdOf(() => true))
    yield crowd
    // A form's token may serve only once. A crowd then repeats a refusal, and each input must come after its own page.
    const refusedAlone = countRefused(checked.slice(0, Math.min(inputs.length, CROWD_INPUTS_MAX)))
    const isCrowdRefused = countRefused(checked.slice(-1)) > refusedAlone * crowd.users.length
    const agreed = this.agreed.filter((input) => !this.dropped.has(input))
    const needsAlone = agreed.some((input) => isCrowdRefused || input >= CROWD_INPUTS_MAX)
    for (let round = 2; round <= this.rounds && agreed.length > 0; round++) {
      const repeated = crowdOf((input) => agreed.includes(input))
      yield next({ ...repeated, about: `${repeated.about}, in round ${round}`, isRepeat: true })
      // The visit has sent each of them twice.
      if (round === 2 || !needsAlone) continue
      for (const input of inputs.keys()) yield next(this.#again(input, `in round ${round}`))
    }
    yield next({ about: 'no input', users: [{ key: senderOf(lab.subject.senders, 0), inputs: [] }] })
    // These come last, because the comparison ends at one that reaches a limit.
    const adding = this.#adding
    const endMs = performance.now() + GROWTH.ms
    const ledgers = adding.length === 0 ? 0 : GROWTH.ledgersInRound * (this.rounds - 1)
    for (let count = 0; count < ledgers && performance.now() < endMs; count++) {
      const groups = Math.ceil(adding.length / CROWD_INPUTS_MAX)
      const sent = adding.slice((count % groups) * CROWD_INPUTS_MAX).slice(0, CROWD_INPUTS_MAX)
      const users = crowd.users.map(({ key }, user, { length }) => ({
        key,
        inputs: sent.map(({ request, input }) => toRequest(varyRequest(request, count * length + user), input))
      }))
      yield next({ about: 'varied inputs, so that the data grows', users, isRepeat: true, isMadeUp: true })
    }
  }

  #alone(input: number): Content {
    const { inputs, lab } = this.visits
    const sent = this.dropped.has(input) ? [] : [toRequest(inputs[input] as Uint8Array, input)]
    return { about: `input ${input + 1}`, input, users: [{ key: senderOf(lab.subject.senders, input), inputs: sent }] }
  }

  #again(input: number, how: string): Content {
    return { ...this.#alone(input), about: `input ${input + 1} ${how}`, isRepeat: true }
  }
}
