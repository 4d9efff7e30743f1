/**
 * Checks that one order of the requests explains a history.
 *
 * To search all orders would take too long, so the contract proposes one. Nothing of it is believed: the model runs that
 * order on its own register, and compares every answer. A wrong proposal can thus fail a history, but never pass one.
 */
import type { Call, History } from './history.ts'
import { checkJobs } from './job-model.ts'
import { type Command, ENDINGS, positionOf, Register, type ReplyKind, type Write } from './register.ts'

export type Rule =
  | 'invented write'
  | 'ran twice'
  | 'lost write'
  | 'forbidden effect'
  | 'wrong answer'
  | 'real time'
  | 'client order'
  | 'stale read'
  | 'final state'
  | 'late job'
  | 'job order'
  | 'wrong job'
  | 'lost history'
  | 'lost booking'
  | 'lost row'
  | 'lost file'
  | 'lost late save'
  | 'stuck client'
  | 'forged message'
  | 'lost evidence'
  | 'lost event'
  | 'wrong event'
  | 'event order'
  | 'event id'
  | 'lost reply'
  | 'wrong reply'
  | 'replied twice'
  | 'stuck webhook'

export interface Finding {
  rule: Rule
  words: string
}

/** Returns all that is wrong. Later findings may be mere results of the first. */
export function checkHistory(history: History): Finding[] {
  const model = new Model(history)
  model.checkEffects()
  model.checkAnswers()
  model.checkRealTime()
  model.checkVolleys()
  model.checkReads()
  model.checkFinals()
  return [...model.findings, ...checkJobs(history)]
}

/**
 * Returns the calls as a restored network must honour them. A backup holds the requests that its node had answered
 * before it began. Any other request may be lost, may be held, or may run anew.
 */
export function survivingCalls(calls: Call[], backups: { node: number; startMs: number }[]): Call[] {
  const isHeld = ({ node, endMs }: Call): boolean =>
    backups.some((backup) => node?.startsWith(`node ${backup.node} `) && endMs < backup.startMs)
  return calls
    .filter(({ isRead }) => !isRead)
    .map((call): Call => {
      if (isHeld(call) && hasReply(call)) return { ...call, volley: undefined }
      return { ...call, volley: undefined, outcome: { kind: 'unknown', text: 'restored' } }
    })
}

function show({ user, isRead, command, startMs, endMs, outcome, node }: Call): string {
  const what = command.verb === 'write' ? `write, ${command.ending}` : 'look'
  const when = `${(startMs / 1000).toFixed(3)} to ${(endMs / 1000).toFixed(3)} s`
  const where = node === undefined ? '' : ` at ${node}`
  return `${isRead ? 'read' : 'request'} ${command.id} (${what}) of ${user}${where}, ${when}, ${outcome.kind} "${outcome.text.slice(0, 100)}"`
}

function groupBy(calls: Call[], keyOf: (call: Call) => string | undefined): Map<string, Call[]> {
  const groups = new Map<string, Call[]>()
  for (const call of calls) {
    const key = keyOf(call)
    if (key === undefined) continue
    if (!groups.has(key)) groups.set(key, [])
    groups.get(key)?.push(call)
  }
  return groups
}

/**
 * On a starved machine the nodes may stop any request. Like every refusal, it must then have no effect. A request that
 * was not run for lack of time is not among these: it must end as `no effect`, and never look like a refusal.
 */
const STOPPED = /^the request (took longer than its budget|crashed the program|broke a limit)/

const hasReply = ({ outcome }: Call): boolean =>
  outcome.kind === 'answered' || (outcome.kind === 'refused' && !STOPPED.test(outcome.text))

const mayStay = ({ isRead, command }: Call): boolean =>
  !isRead && command.verb === 'write' && ENDINGS[command.ending].reply === 'answer'

/** The library refuses a read of a database that no ledger has made yet. That is true only of position 0. */
const isBeforeMigration = ({ isRead, outcome }: Call): boolean =>
  isRead && outcome.kind === 'refused' && outcome.text.startsWith('the state is not migrated yet')

/** The position in which a call says that it has run. */
function positionBefore(call: Call): number | null {
  if (isBeforeMigration(call)) return 0
  return hasReply(call) ? positionOf(call.outcome.text) : null
}

/** The position that the caller knows the register to have reached. */
function positionAfter(call: Call): number | null {
  const before = positionBefore(call)
  return before !== null && mayStay(call) ? before + 1 : before
}

/** The one kind of reply that the contract can give. A read fails when it tries to write. */
function replyTo({ isRead, command }: Call): ReplyKind {
  if (command.verb === 'look') return 'answer'
  return isRead ? 'failure' : ENDINGS[command.ending].reply
}

class Model {
  private readonly history: History
  readonly findings: Finding[] = []
  /** The calls of each command, the earliest first. */
  readonly #callsOf: Map<string, Call[]>
  /** The position of each write in the proposed order. */
  readonly #positions = new Map<string, number>()

  constructor(history: History) {
    this.history = history
    const byStart = history.calls.toSorted((a, b) => a.startMs - b.startMs)
    this.#callsOf = groupBy(byStart, ({ command }) => command.id)
    for (const [position, id] of history.order.entries()) {
      const before = this.#positions.get(id)
      if (before === undefined) this.#positions.set(id, position)
      else this.#find('ran twice', `${id} took effect at the positions ${before} and ${position}`)
      if (this.#writeOf(id) === null)
        this.#find('invented write', `nobody sent the write ${id} of position ${position}`)
    }
  }

  #find(rule: Rule, words: string): void {
    this.findings.push({ rule, words })
  }

  #writeOf(id: string): Write | null {
    const command = this.#callsOf.get(id)?.[0]?.command
    return command?.verb === 'write' ? command : null
  }

  /** A write is in the order if it was answered, and is not if its user was told so. Otherwise it may be either. */
  checkEffects(): void {
    for (const [id, calls] of this.#callsOf) {
      const [reply, ...repeats] = calls.filter(hasReply)
      const other = repeats.find(({ outcome }) => outcome.text !== reply?.outcome.text)
      if (reply && other) this.#find('ran twice', `${show(reply)}, but ${show(other)}`)

      const position = this.#positions.get(id)
      const denial = calls.every(({ outcome }) => outcome.kind === 'not taken')
        ? calls[0]
        : calls.find((call) => !mayStay(call) || ['refused', 'no effect'].includes(call.outcome.kind))
      if (position !== undefined && denial) {
        this.#find('forbidden effect', `${show(denial)}, took effect at position ${position}`)
      }
      if (position === undefined && reply?.outcome.kind === 'answered' && mayStay(reply)) {
        this.#find('lost write', `${show(reply)}, is not in the final state`)
      }
    }
  }

  /** Runs the proposed order, and puts each other call into the position that its answer names. */
  checkAnswers(): void {
    const { calls, finals, order } = this.history
    const due = new Map<number, { command: Command; text: string; rule: Rule; words: () => string }[]>()
    const expect = (position: number | null, command: Command, text: string, rule: Rule, words: () => string) => {
      if (position === null) return this.#find(rule, `${words()}: the register never says that`)
      if (position > order.length) return this.#find(rule, `${words()}: only ${order.length} writes took effect`)
      if (!due.has(position)) due.set(position, [])
      due.get(position)?.push({ command, text, rule, words })
    }
    for (const call of calls.filter(hasReply)) {
      if (isBeforeMigration(call)) continue
      const { command, outcome } = call
      const reply = replyTo(call)
      const isRight = outcome.kind === (reply === 'answer' ? 'answered' : 'refused') && reply !== 'none'
      if (!isRight || (reply === 'failure' && positionOf(outcome.text) !== null)) {
        this.#find('wrong answer', `${show(call)}: the contract's reply must be: ${reply}`)
      } else if (reply !== 'failure') {
        const position = this.#positions.get(command.id) ?? positionOf(outcome.text)
        expect(position, command, outcome.text, 'wrong answer', () => show(call))
      }
    }
    for (const { node, command, answer } of finals) {
      expect(positionOf(answer), command, answer, 'final state', () => `the cells of ${node} give "${answer}"`)
    }

    const register = new Register()
    for (let position = 0; position <= order.length; position++) {
      for (const { command, text, rule, words } of due.get(position) ?? []) {
        const right = register.answer(command)
        if (text !== right) this.#find(rule, `${words()}: the model says "${right}"`)
      }
      const write = this.#writeOf(order[position] ?? '')
      if (write === null) break
      register.apply(write)
    }
  }

  /** A request runs after all that any user had seen when it was first sent. */
  checkRealTime(): void {
    const requests = [...this.#callsOf].flatMap(([id, calls]) => {
      const call = calls[0] as Call
      const position = this.#positions.get(id) ?? calls.map(positionBefore).find((found) => found !== null) ?? null
      return call.isRead ? [] : [{ call, position }]
    })
    this.#checkFollows('real time', this.history.calls, requests)
  }

  /** A volley runs in the order of its calls, even if the client has had to send some of them again. */
  checkVolleys(): void {
    for (const calls of groupBy(this.history.calls, ({ volley }) => volley).values()) {
      const replied = calls.filter(hasReply).sort((a, b) => a.startMs - b.startMs)
      for (const [index, call] of replied.entries()) {
        const earlier = replied[index - 1]
        if (earlier !== undefined && (positionBefore(call) ?? Infinity) < (positionAfter(earlier) ?? 0))
          this.#find('client order', `${show(call)}, ran before ${show(earlier)}`)
      }
    }
  }

  /** A read may be behind other users' requests, but not behind its own session or its node's answers. */
  checkReads(): void {
    const readsOf = (calls: Call[]) =>
      calls.filter(({ isRead }) => isRead).map((call) => ({ call, position: positionBefore(call) }))
    for (const calls of groupBy(this.history.calls, ({ session }) => session).values()) {
      this.#checkFollows('stale read', calls, readsOf(calls))
    }
    for (const calls of groupBy(this.history.calls, ({ node }) => node).values()) {
      const requests = calls.filter(({ isRead }) => !isRead)
      this.#checkFollows('stale read', requests, readsOf(calls))
    }
  }

  /** None of `followers` may run before a position that one of `leaders` had seen when the follower began. */
  #checkFollows(rule: Rule, leaders: Call[], followers: { call: Call; position: number | null }[]): void {
    const ended = leaders.toSorted((a, b) => b.endMs - a.endMs)
    let furthest: { call: Call; position: number } | null = null
    for (const { call, position } of followers.toSorted((a, b) => a.call.startMs - b.call.startMs)) {
      while ((ended.at(-1)?.endMs ?? Infinity) < call.startMs) {
        const leader = ended.pop() as Call
        const seen = positionAfter(leader) ?? 0
        if (seen > (furthest?.position ?? 0)) furthest = { call: leader, position: seen }
      }
      if (position !== null && furthest !== null && position < furthest.position) {
        this.#find(rule, `${show(call)}, ran at position ${position}, although it began after ${show(furthest.call)}`)
      }
    }
  }

  /** A write of unknown outcome may still arrive while the nodes are asked, so a node may lack the order's very end. */
  checkFinals(): void {
    const { calls, finals, order } = this.history
    const seen = calls.reduce((most, call) => Math.max(most, positionAfter(call) ?? 0), 0)
    if (finals.length === 0) this.#find('final state', 'no node has shown its state')
    for (const { node, answer, log } of finals) {
      const position = positionOf(answer) ?? 0
      if (position < seen)
        this.#find('final state', `${node} ends at position ${position}, but users have seen ${seen}`)
      if (log.length < position) this.#find('final state', `${node} logs only ${log.length} of ${position} writes`)
      const at = log.findIndex((id, index) => id !== order[index])
      if (at >= 0) this.#find('final state', `${node} logs ${log[at]} at position ${at}, not ${order[at] ?? 'nothing'}`)
    }
  }
}
