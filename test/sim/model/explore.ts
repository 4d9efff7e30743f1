/**
 * Visits every state of one ledger's votes. That this covers every run rests on three arguments that no program checks:
 * - A vote depends only on votes of earlier steps, so every run can be sorted by step.
 * - Validators are interchangeable.
 * - A further vote, or an earlier release, only helps the attacker.
 */

import { type Bond, has, type Ledgers, type Rules } from './rules.ts'
import { isComplete, nameOf, type Scene, type Turn, turnsOf, type Voter } from './voter.ts'

/**
 * The whole network within one step. It holds no number of a round, so finitely many states cover any number of
 * rounds. Validators are interchangeable, and appear as sorted indices into the list of known voters.
 */
interface State {
  scene: Scene
  closed: Ledgers
  /** The validators that have yet to take their turn in this step, and those that have. */
  waiting: number[]
  done: number[]
  /** The honest votes of this step for each ledger. */
  tally: number[]
  /** The way here. */
  before: State | null
  deeds: string[]
}

export interface ModelVerdict {
  states: number
  /** A run in which two ledgers close, or null if there is none. */
  fork: string[] | null
}

/**
 * Visits every state that the rules allow for one seq.
 *
 * An honest vote depends only on votes of earlier steps, and a validator votes in the order of the steps. Every run
 * can therefore be sorted by step, and within a step by validator, without a change to any vote. Byzantine validators
 * cast every vote, and each honest validator sees whichever votes suit the attacker.
 *
 * @param ledgers how many ledgers compete
 */
export function explore(rules: Rules, ledgers: number): ModelVerdict {
  return new Exploration(rules, ledgers).run()
}

class Exploration {
  readonly #rules: Rules
  readonly #all: number[]
  readonly #voters: Voter[] = []
  readonly #indices = new Map<string, number>()
  readonly #turns = new Map<string, (Turn & { index: number })[]>()

  constructor(rules: Rules, ledgers: number) {
    this.#rules = rules
    this.#all = [...Array(ledgers).keys()]
  }

  run(): ModelVerdict {
    const fresh = this.#indexOf({ bond: null, journaled: null, dissent: 0 })
    const scene: Scene = {
      kind: 'prevote',
      isFirstRound: true,
      quorums: 0,
      proven: 0,
      atStake: this.#where(() => true)
    }
    const waiting = Array(this.#rules.n - this.#rules.byzantine).fill(fresh)
    const seen = new Set<string>()
    let level: State[] = [
      { scene, closed: 0, waiting, done: [], tally: this.#all.map(() => 0), before: null, deeds: [] }
    ]
    while (level.length > 0) {
      const next: State[] = []
      for (const state of level) {
        for (const after of state.waiting.length > 0 ? this.#takeTurn(state) : [this.#endStep(state)]) {
          const key = keyOf(after)
          if (seen.has(key)) continue
          if ((after.closed & (after.closed - 1)) !== 0) return { states: seen.size, fork: storyOf(after) }
          seen.add(key)
          next.push(after)
        }
      }
      level = next
    }
    return { states: seen.size, fork: null }
  }

  #takeTurn(state: State): State[] {
    const { scene, closed } = state
    const [first, ...waiting] = state.waiting as [number, ...number[]]
    const key = String.fromCharCode(first, ...numbersOf(scene))
    if (!this.#turns.has(key)) {
      const turns = turnsOf(this.#rules, this.#all.length, this.#voters[first]!, scene)
      this.#turns.set(
        key,
        turns.map((turn) => ({
          ...turn,
          index: this.#indexOf(turn.voter),
          deeds: turn.deeds.length === 0 ? [] : [`  ${describe(this.#voters[first]!)} ${turn.deeds.join(', ')}`]
        }))
      )
    }
    return this.#turns.get(key)!.map(({ index, votes, deeds }) => {
      const done = [...state.done, index].sort(ascending)
      const tally = state.tally.map((count, ledger) => count + Number(has(votes, ledger)))
      return { scene, closed, waiting, done, tally, before: state, deeds }
    })
  }

  #endStep(state: State): State {
    const { byzantine, quorum, prevotesToLock, unanimity, closesAtOnce } = this.#rules
    const reaching = (count: number): Ledgers => this.#where((ledger) => state.tally[ledger]! + byzantine >= count)
    const say = (ledgers: Ledgers, text: string): string[] =>
      this.#all.filter((ledger) => has(ledgers, ledger)).map((ledger) => `  ${nameOf(ledger)} ${text}`)
    const next = (scene: Scene, waiting: number[], closing: Ledgers, deeds: string[]): State => ({
      scene,
      closed: state.closed | closing,
      waiting,
      done: [],
      tally: state.tally.map(() => 0),
      before: state,
      deeds: [...say(closing, 'can close'), ...deeds]
    })
    if (state.scene.kind === 'precommit') {
      const { scene, waiting, released } = this.#nextRound(state)
      return next(scene, waiting, reaching(quorum), [...say(released, 'has enough dissenters'), 'next round'])
    }
    const mayClose = this.#where((ledger) =>
      closesAtOnce(isComplete(ledger, this.#all.length), state.scene.isFirstRound)
    )
    const scene: Scene = { ...state.scene, kind: 'precommit', quorums: reaching(prevotesToLock) }
    return next(scene, state.done, reaching(unanimity) & mayClose, [])
  }

  /**
   * The quorums and the dissent of this round become those of an earlier one. A bond only forbids votes, so it is
   * released as soon as it can be. A pledge that a restart brings back can be released again by the same votes.
   */
  #nextRound({ scene, done }: State): Pick<State, 'scene' | 'waiting'> & { released: Ledgers } {
    const { isReleased, countsOldQuorums } = this.#rules
    const voters = done.map((index) => this.#voters[index]!)
    let [atStake, released] = [0, 0]
    const age = (bond: Bond | null): Bond | null => {
      if (bond === null) return null
      const { ledger, isPledge } = bond
      if (isReleased(isPledge, voters.filter(({ dissent }) => has(dissent, ledger)).length)) {
        released |= 1 << ledger
        return null
      }
      if (isReleased(isPledge, voters.length)) atStake |= 1 << ledger
      return { ledger, isPledge, newer: (bond.newer | scene.quorums) & ~(1 << ledger) }
    }
    const aged = voters.map(({ bond, journaled, dissent }) => ({ bond: age(bond), journaled: age(journaled), dissent }))
    const waiting = aged.map((voter) => this.#indexOf({ ...voter, dissent: voter.dissent & atStake })).sort(ascending)
    const proven = countsOldQuorums ? scene.proven | scene.quorums : 0
    return { scene: { kind: 'prevote', isFirstRound: false, quorums: 0, proven, atStake }, waiting, released }
  }

  #where(holds: (ledger: number) => boolean): Ledgers {
    return this.#all.reduce((set, ledger) => (holds(ledger) ? set | (1 << ledger) : set), 0)
  }

  #indexOf(voter: Voter): number {
    const key = JSON.stringify(voter)
    if (!this.#indices.has(key)) this.#indices.set(key, this.#voters.push(voter) - 1)
    return this.#indices.get(key)!
  }
}

function ascending(a: number, b: number): number {
  return a - b
}

function numbersOf({ kind, isFirstRound, quorums, proven, atStake }: Scene): number[] {
  return [Number(kind === 'prevote') + 2 * Number(isFirstRound), quorums, proven, atStake]
}

function keyOf({ scene, closed, waiting, done, tally }: State): string {
  return String.fromCharCode(...numbersOf(scene), closed, waiting.length, ...waiting, ...done, ...tally)
}

function describe({ bond }: Voter): string {
  if (bond === null) return 'a free validator'
  return `a validator ${bond.isPledge ? 'pledged to' : 'locked on'} ${nameOf(bond.ledger)}`
}

function storyOf(last: State): string[] {
  const lines: string[] = []
  for (let state: State | null = last; state !== null; state = state.before) lines.unshift(...state.deeds)
  if (lines.at(-1) === 'next round') lines.pop()
  return ['round 0', ...lines]
}
