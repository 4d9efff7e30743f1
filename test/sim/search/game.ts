import type { Hash, PublicKey } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import type { Timer } from '../../../src/consensus/events.ts'
import { quorumOf } from '../../../src/consensus/quorum.ts'
import { makeConfig, TIP } from '../../unit/consensus/helpers.ts'
import { Clock } from '../clock.ts'
import type { ClosedLedger } from '../messages.ts'
import { type Rules, rulesFor } from '../model/rules.ts'
import type { Core } from '../world.ts'
import { Attacker, type Cast } from './attacker.ts'
import { CatchUp } from './catch-up.ts'
import type { Kind, Moment, Move, Tactic } from './moves.ts'
import { isAllowed } from './referee.ts'
import { Story } from './story.ts'
import { idOfProposal, type Message, placeOf, type Surroundings, Validator } from './validator.ts'

export interface Setting {
  n: number
  wire: number
  /** The places of the Byzantine validators in the UNL. */
  byzantine: number[]
  /** The longest delay of an honest message in a timely network. The shortest is 1 ms. */
  delayMs: number
  /** The network is timely from this round of the first ledger on. */
  timelyFrom: number
  /** The game ends when this many ledgers have closed. */
  ledgers: number
  /** The attacker has won when a ledger takes more than this many rounds in a timely network. */
  roundsMax: number
}

/** What the attacker sees when the first honest validator enters a round. */
export interface View {
  /** The number of ledgers before this one. */
  ledger: number
  round: number
  isTimely: boolean
  /** The locks, pledges, provable quorums and who runs ahead, without names of ledgers and numbers of rounds. */
  state: string
  /** Equal for honest validators that are bound to the same ledger. */
  alike: number[]
  /** How far the honest validators are apart: in the ledgers that they are bound to, and in time. */
  discord: { ledgers: number; time: number }
}

export type Strategy = (view: View) => Move

export interface Result {
  end: 'closed' | 'endless rounds' | 'standstill' | 'fork' | 'forbidden vote'
  /** The most rounds that one ledger has begun in a timely network. */
  rounds: number
  /** When each ledger first closed, and the honest validators whose proposals it lacks. */
  closes: { atMs: number; hash: Hash; lacks: number[] }[]
}

interface Turn {
  seq: number
  round: number
  move: Move
  attacker: Attacker
}

/** Longer than all timeouts of one round together. */
const STANDSTILL_MS = 120_000

/** One run of real cores, in which a strategy moves the Byzantine validators and the network. */
export class Game implements Surroundings {
  readonly clock = new Clock()
  readonly delayMs: number
  readonly #setting: Setting
  readonly #strategy: Strategy
  readonly #cast: Cast
  readonly #rules: Rules
  readonly #honest: Validator[]
  readonly #story: Story | null
  readonly #seqs = new Map<number, { attacker: Attacker; turns: Turn[] }>()
  /** The turns that each honest validator is in, and was in before. */
  readonly #visited = new Map<Validator, { now: Turn; before: Turn | undefined }>()
  readonly #restarted = new Set<string>()
  readonly #catchUps = new Map<Validator, CatchUp>()
  readonly #closes: Result['closes'] = []
  /** Delivers the messages that are held back. */
  readonly #held: (() => void)[] = []
  #timelyFrom: number | null = null
  #rounds = 0
  #progressMs = 0
  #end: Result['end'] | null = null

  /** @param tell gets the run line by line */
  constructor(code: Core, setting: Setting, strategy: Strategy, tell?: (line: string) => void) {
    const config = makeConfig(setting.n)
    const byzantine = setting.byzantine.map((place) => config.unl[place]!)
    this.#setting = setting
    this.delayMs = setting.delayMs
    this.#strategy = strategy
    this.#rules = rulesFor(setting.n)
    this.#cast = { code, config, quorum: quorumOf(setting.n, config.threshold), byzantine }
    this.#honest = config.unl
      .filter((key) => !byzantine.includes(key))
      .map((self) => new Validator(code, { self, config, tip: TIP, wireOf: () => setting.wire }, this))
    for (const who of this.#honest)
      this.#catchUps.set(who, new CatchUp(who, this.#honest, this.clock, 2 * setting.delayMs))
    this.#story = tell === undefined ? null : new Story(this.#cast, this.clock, tell)
  }

  play(): Result {
    for (const validator of this.#honest) validator.start()
    while (this.#end === null) if (!this.clock.step(this.#progressMs + STANDSTILL_MS)) this.#end = 'standstill'
    return { end: this.#end, rounds: this.#rounds, closes: this.#closes }
  }

  entered(who: Validator): void {
    const last = this.#visited.get(who)
    const now = this.#turnOf(who)
    const before = last?.now === now ? last.before : last?.now
    this.#visited.set(who, { now, before })
    if (before !== undefined) this.#act(before, who, 'left')
    this.#act(now, who, 'entered')
  }

  timerSet(who: Validator, { kind, seq, round }: Timer, delayMs: number): void {
    const turn = this.#seqs.get(seq)?.turns[round]
    if (turn === undefined || kind === 'resend' || kind === 'idle-pace') return
    this.#act(turn, who, kind === 'tick' ? kind : 'timeout', delayMs - 1)
  }

  broadcast(from: Validator, message: Message, isRepeat: boolean): void {
    const { seq, round } = placeOf(message)
    const { now, before } = this.#visited.get(from)!
    const turn = (isRepeat ? undefined : this.#seqs.get(seq)?.turns[round]) ?? now
    const kind = message.type === 'vote' ? message.vote.kind : message.type
    for (const to of this.#honest) {
      if (to !== from && !to.hasHeard(message)) this.#carry(turn, kind, from, to, () => to.receive(message), !isRepeat)
    }
    if (isRepeat) return
    this.#story?.said(message)
    const { attacker } = this.#seqs.get(seq)!
    const lock = from.journal?.lock ?? null
    if (message.type === 'vote' && !isAllowed(this.#rules, message.vote, lock, attacker)) this.#end = 'forbidden vote'
    attacker.see(message)
    if (kind === 'precommit') this.#act(turn, from, 'precommitted')
    if (kind !== 'prevote') return
    this.#act(turn, from, 'prevoted')
    if (before !== undefined) this.#act(before, from, 'prevoted again')
    if (turn.attacker.prevotesIn(round).length < this.#honest.length) return
    for (const to of this.#honest) this.#act(turn, to, 'all prevoted')
  }

  fetch(by: Validator, hashes: Hash[], from: PublicKey[]): void {
    const { now } = this.#visited.get(by)!
    const isServed = this.#tacticFor(now, by).serves && from.some((key) => this.#cast.byzantine.includes(key))
    for (const hash of hashes) {
      const proposal = now.attacker.proposals.get(hash)
      if (proposal === undefined) continue
      const answer = (): void => by.step({ type: 'proposal', proposal })
      const source = this.#honest.find(({ key, proposals }) => from.includes(key) && proposals.has(hash))
      if (isServed) this.clock.schedule(1, answer)
      else if (source) this.#carry(now, 'proposal', by, source, () => this.#carry(now, 'proposal', source, by, answer))
    }
  }

  behind(who: Validator, seq: number, from: PublicKey): void {
    this.#catchUps.get(who)!.hear(seq - 1, from)
  }

  closed(who: Validator, { ledger }: ClosedLedger): void {
    this.#story?.closed(who.key, ledger.hash)
    const known = this.#closes[who.ledgers.length - 1]
    if (known !== undefined) {
      if (known.hash !== ledger.hash) this.#end = 'fork'
      return
    }
    const { seq, proposals } = ledger.header
    const lacks = this.#honest.flatMap(({ key }, index) => (proposals.includes(idOfProposal(key, seq)) ? [] : [index]))
    if (this.#closes.push({ atMs: this.clock.nowMs, hash: ledger.hash, lacks }) >= this.#setting.ledgers) {
      this.#end ??= 'closed'
    }
  }

  /** Asks the strategy for a move when the first honest validator enters a round. */
  #turnOf({ core: { seq, round, tip } }: Validator): Turn {
    if (!this.#seqs.has(seq)) this.#seqs.set(seq, { attacker: new Attacker(this.#cast, tip), turns: [] })
    const { attacker, turns } = this.#seqs.get(seq)!
    const known = turns[round]
    if (known !== undefined) return known
    const ledger = seq - TIP.seq - 1
    if (ledger > 0 || round >= this.#setting.timelyFrom) this.#becomeTimely(round)
    if (this.#timelyFrom !== null) {
      this.#rounds = Math.max(this.#rounds, round + 1 - (ledger === 0 ? this.#timelyFrom : 0))
    }
    if (this.#rounds > this.#setting.roundsMax) this.#end ??= 'endless rounds'
    this.#progressMs = this.clock.nowMs
    this.#story?.began(seq, round, this.#honest)
    const view = { ledger, round, isTimely: this.#timelyFrom !== null, ...this.#describe(attacker, round) }
    const move = this.#strategy(view)
    if (round === 0 && this.#setting.wire >= WIRE.slowValidators)
      attacker.accuse(this.#honest.filter((_, index) => (move.accused >> index) & 1).map(({ key }) => key))
    turns[round] = { seq, round, attacker, move }
    return turns[round]
  }

  #describe(attacker: Attacker, round: number): Pick<View, 'state' | 'alike' | 'discord'> {
    const locks = this.#honest.map(({ lock }) => lock)
    const provable = attacker.provable(round)
    const hashes = [...new Set([...locks.map((lock) => lock?.ledger.hash), ...provable.map(({ hash }) => hash)])]
    const rounds = [...new Set([...locks, ...provable].map((each) => each?.round ?? -1))].sort((a, b) => b - a)
    const name = (hash: Hash, at: number): string => `${hashes.indexOf(hash)}@${rounds.indexOf(at)}`
    const bound = locks.map((lock) => (lock ? name(lock.ledger.hash, lock.prevotes?.round ?? -2) : '-'))
    const locked = locks.flatMap((lock) => (lock?.prevotes ? [lock] : [])).sort((a, b) => b.round - a.round)
    const outdated = locked.filter(({ ledger }) => ledger.hash !== locked[0]!.ledger.hash).length
    const isInStep = this.#honest.map(({ journal, core }) => {
      const last = journal?.votes.at(-1)
      return core.round === round || (last?.kind === 'precommit' && last.round === round - 1)
    })
    const spare = this.#setting.n - this.#cast.quorum
    const rivals = Math.min(2, hashes.filter(Boolean).length)
    const isAhead = round > 0 && isInStep.filter(Boolean).length <= spare
    return {
      discord: {
        ledgers: rivals + Math.min(spare, locked.length) + 2 * Math.min(spare, outdated),
        time: isAhead ? 6 : 0
      },
      state: `${bound.join()} ${isAhead ? isInStep.map(Number).join('') : ''} ${provable.map((set) => name(set.hash, set.round)).join()}`,
      alike: locks.map((lock) => hashes.indexOf(lock?.ledger.hash))
    }
  }

  #becomeTimely(round: number): void {
    if (this.#timelyFrom !== null) return
    this.#timelyFrom = round
    this.#progressMs = this.clock.nowMs
    this.#story?.note('the network is timely from now on')
    for (const deliver of this.#held) this.clock.schedule(this.#setting.delayMs, deliver)
  }

  #tacticFor({ move }: Turn, who: Validator): Tactic {
    return move.tactics[move.groups[this.#honest.indexOf(who)]!]!
  }

  /** @param mayLose only a message's first copy is lost, so that the validators reach the timely rounds */
  #carry(turn: Turn, kind: Kind, from: Validator, to: Validator, deliver: () => void, mayLose = false): void {
    const { slow, held, heldMs } = this.#tacticFor(turn, to)
    const sender = 1 << turn.move.groups[this.#honest.indexOf(from)]!
    const isLost = heldMs === Number.POSITIVE_INFINITY
    if (this.#timelyFrom !== null || (held[kind] & sender) === 0 || (isLost && !mayLose)) {
      this.clock.schedule(slow[kind] & sender ? this.#setting.delayMs : 1, deliver)
      return
    }
    this.#story?.held(kind, from.key, to.key, heldMs)
    if (isLost) return
    let isDelivered = false
    const deliverOnce = (): void => {
      if (!isDelivered) deliver()
      isDelivered = true
    }
    this.#held.push(deliverOnce)
    this.clock.schedule(heldMs, deliverOnce)
  }

  /** Carries out what the turn's move has for `who` at `moment`, which comes in `inMs`. */
  #act(turn: Turn, who: Validator, moment: Moment, inMs = 0): void {
    const { acts, restartAt } = this.#tacticFor(turn, who)
    for (const act of acts) {
      if (act.moment !== moment) continue
      this.clock.schedule(inMs > 0 ? inMs - act.afterMs : act.afterMs, () => {
        for (const message of turn.attacker.messagesFor(act, turn.round, who.key)) {
          this.#story?.said(message, who.key)
          who.receive(message)
        }
      })
    }
    const name = `${turn.round} ${who.key}`
    if (restartAt !== moment || this.#restarted.has(name)) return
    this.#restarted.add(name)
    this.clock.schedule(inMs, () => {
      if (this.#timelyFrom !== null) return
      this.#story?.restarted(who.key)
      who.restart()
    })
  }
}
