import type { Hash, Ledger, LedgerInput, PublicKey } from '../../../src/base/model/index.ts'
import { carriedIn, runningGroupOf, workOf } from '../../../src/base/model/retry.ts'
import { loggedIdOf } from '../../../src/consensus/dedup-log.ts'
import { usersOf } from '../../../src/engine/run/ledger-requests.ts'
import { messagesIn } from './marked-contract.ts'
import type { MarkedEnd } from './marked-run.ts'
import type { WholeMark } from './marks.ts'

/** What a user has heard: ledger `seq` ran this input last, with this status if one was named. */
interface Told {
  by: string
  id: Hash
  seq: number
  status: string | undefined
}

type Fail = (kind: 'retry' | 'false-notice', message: string) => void

const idsOf = (inputs: LedgerInput[]): string => inputs.map(({ id }) => id).join()

/** For the trace. It is empty for a ledger that carries nothing. */
export function describeGroups({ retry }: Ledger): string {
  const each = retry?.groups.map(({ count, inputs, stops }) => `${count}/${inputs.length} with ${stops.length} stops`)
  return each === undefined ? '' : `, groups of ${each.join(' and ')}`
}

/** Follows each input from the ledger that takes it to the one that settles it, without the rules that form the groups. */
export class RetryChecks {
  readonly #fail: Fail
  readonly #marks: Set<WholeMark>
  /** The inputs that are taken and not settled, in each user's order. */
  readonly #open = new Map<PublicKey, LedgerInput[]>()
  /** By the id that users know: the ledger that ran the input last, and what was agreed of it. */
  readonly #settled = new Map<Hash, { seq: number; status: string }>()
  /** An early answer comes before the ledger that it is checked against. */
  #unchecked: Told[] = []
  /** The messages and the users that honest nodes have suspected. */
  readonly #suspected = new Set<string>()
  /** The ledgers of which an honest node has a report. */
  readonly #reported = new Set<number>()
  /** The ledgers that an honest node has failed without one. */
  readonly #unreported = new Set<number>()
  readonly #sent = new Map<Hash, { queue: string; number: number }>()
  /** The number of each queue's last input that a ledger has taken. */
  readonly #taken = new Map<string, number>()
  #last: Ledger | null = null
  readonly #expectsRetries: boolean

  /** @param expectsRetries false if so many lie that their missing reports can keep a ledger from being repeated */
  constructor(fail: Fail, marks: Set<WholeMark>, expectsRetries: boolean) {
    this.#expectsRetries = expectsRetries
    this.#fail = fail
    this.#marks = marks
  }

  sent(id: Hash, queue: string): void {
    this.#sent.set(id, { queue, number: this.#sent.size })
  }

  /** An honest node has run ledger `seq`. */
  executed(seq: number, { report, suspected }: MarkedEnd): void {
    if (report === undefined) this.#unreported.add(seq)
    else this.#reported.add(seq)
    if (report?.suspect !== undefined) this.#suspected.add(report.suspect.user).add(suspected ?? '')
  }

  /** An honest node has a result of ledger `seq` without having run it. */
  failedUnrun(seq: number): void {
    this.#unreported.add(seq)
  }

  /** The ledger that has run this input last, once that is agreed. */
  settledIn(id: Hash): number | undefined {
    return this.#settled.get(id)?.seq
  }

  told(by: string, id: Hash, seq: number, status?: string): void {
    this.#unchecked.push({ by, id, seq, status })
    this.#checkTold()
  }

  /** Takes the ledgers in order. */
  add(ledger: Ledger): void {
    const problem = (this.#last && this.#settle(this.#last, ledger)) ?? this.#follow(ledger) ?? this.#judgeStops(ledger)
    if (problem !== null) this.#fail('retry', `ledger ${ledger.header.seq} ${problem}`)
    this.#last = ledger
    this.#checkTold()
  }

  #settle(ledger: Ledger, { header: { result, retry, timeMs } }: Ledger): string | null {
    const { seq } = ledger.header
    const hasEffect = result.status === 'ok' || result.status === 'state-only'
    if (retry?.repeats) {
      this.#marks.add(result.status === 'void' ? 'void inputs run again' : 'failed inputs run again')
      return hasEffect ? 'repeats inputs that took effect' : null
    }
    const work = workOf(ledger)
    for (const input of work) {
      this.#open.get(input.user)?.shift()
      this.#settled.set(input.kind === 'batch' ? loggedIdOf(input) : input.id, {
        seq,
        status: hasEffect ? 'ok' : result.status
      })
    }
    if (hasEffect || !this.#reported.has(seq) || this.#unreported.has(seq) || !this.#expectsRetries) return null
    if (timeMs >= (runningGroupOf(ledger)?.untilMs ?? Number.POSITIVE_INFINITY)) {
      this.#marks.add('group past its deadline')
      return null
    }
    this.#marks.add('bad input found alone')
    return work.length > 1 ? `gives up ${work.length} inputs together, although all honest nodes had marks` : null
  }

  /** The ledger holds exactly the open inputs, and runs the first ones of each user. */
  #follow(ledger: Ledger): string | null {
    const open = this.#open
    for (const input of ledger.inputs) {
      open.set(input.user, [...(open.get(input.user) ?? []), input])
      const sent = this.#sent.get(input.id)
      if (sent === undefined) continue
      if (sent.number < (this.#taken.get(sent.queue) ?? 0)) return `takes an input after a later one: ${input.content}`
      this.#taken.set(sent.queue, sent.number)
    }
    const [held, work] = [[...carriedIn(ledger.retry), ...ledger.inputs], workOf(ledger)]
    for (const user of new Set([...open.keys(), ...held.map(({ user }) => user)])) {
      const isOwn = (input: LedgerInput): boolean => input.user === user
      const due = open.get(user) ?? []
      if (idsOf(held.filter(isOwn)) !== idsOf(due)) return `loses, repeats or reorders inputs of ${user}`
      if (!idsOf(due).startsWith(idsOf(work.filter(isOwn)))) return `runs inputs of ${user} out of their order`
    }
    return null
  }

  #judgeStops(ledger: Ledger): string | null {
    const { inputs: [first] = [], stops = [] } = runningGroupOf(ledger) ?? {}
    if (first === undefined || stops.length === 0) return null
    const own = usersOf(ledger, {}).find(({ key }) => key === first.user)
    const messages = own?.inputs.flatMap(messagesIn) ?? []
    for (const { index, cause } of stops) {
      this.#marks.add(cause === 'full' ? 'requests refused for lack of time' : 'request stopped')
      const blamed = cause === 'full' ? first.user : messages[index]
      if (blamed !== undefined && !this.#suspected.has(blamed)) return `stops what no honest node suspects: ${blamed}`
    }
    return null
  }

  #checkTold(): void {
    const newest = this.#last?.header.seq ?? 0
    for (const { by, id, seq, status } of this.#unchecked) {
      const truth = this.#settled.get(id)
      if (seq >= newest || (truth?.seq === seq && (status ?? truth.status) === truth.status)) continue
      const is = truth === undefined ? 'it is not settled' : `it was ${truth.status} in ledger ${truth.seq}`
      this.#fail('false-notice', `${by} says that input ${id} was ${status ?? 'run'} in ledger ${seq}, and ${is}`)
    }
    this.#unchecked = this.#unchecked.filter(({ seq }) => seq >= newest)
  }
}
