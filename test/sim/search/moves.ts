import type { Random } from '../random.ts'

export const KINDS = ['proposal', 'candidate', 'prevote', 'precommit'] as const
export type Kind = (typeof KINDS)[number]

/**
 * The moments in an honest validator's round at which the attacker can act. 'all prevoted' waits for every honest
 * validator. 'tick' and 'timeout' are just before each such timer expires. The last two lie in its following round.
 */
export const MOMENTS = [
  'entered',
  'prevoted',
  'all prevoted',
  'precommitted',
  'tick',
  'timeout',
  'left',
  'prevoted again'
] as const
export type Moment = (typeof MOMENTS)[number]

/**
 * What a vote or candidate is for, found out when it is sent. 'leading' and 'second' rank the honest prevotes of the
 * round, and 'own' is the recipient's. 'proven' and 'proven before' are the newest two ledgers for which the
 * attacker can complete a quorum of prevotes; such a vote belongs to that quorum's round. 'other' is a new ledger.
 */
export const VALUES = ['leading', 'second', 'own', 'nil', 'other', 'proven', 'proven before'] as const
export type Value = (typeof VALUES)[number]

/** One message from the Byzantine validators to each member of a group. */
export interface Act {
  kind: Kind
  value: Value
  moment: Moment
  afterMs: number
  /** Tells proposals apart, and new ledgers. */
  variant: number
  /** A vote or candidate is for this many rounds later. */
  ahead: number
  /** A vote is for the next seq, which claims that this one has closed. */
  isEarly: boolean
  /** The Byzantine validators that take part, one bit each. */
  senders: number
  /** Whether the message brings the hint or the prevotes that belong to it. */
  isComplete: boolean
}

/** How the attacker treats one group of honest validators. The masks have a bit for each group of senders. */
export interface Tactic {
  acts: Act[]
  /** Honest messages that take the longest time allowed. The others take the shortest. */
  slow: Record<Kind, number>
  /** Whether Byzantine validators answer requests for proposals. */
  serves: boolean
  /** Honest messages that are held back. This and the following fields count only until the network is timely. */
  held: Record<Kind, number>
  /** Infinity loses them, until they are resent. */
  heldMs: number
  restartAt: Moment | null
}

/** All that the attacker does about one round. */
export interface Move {
  /** The group of each honest validator. */
  groups: number[]
  tactics: Tactic[]
  /** The honest validators that Byzantine proposals call slow, one bit each. It counts in round 0. */
  accused: number
}

const GROUPS = 3
const ALL = 0xff
export const VARIANTS = 3

function byKind(draw: () => number): Record<Kind, number> {
  return { proposal: draw(), candidate: draw(), prevote: draw(), precommit: draw() }
}

function actOf(kind: Kind, value: Value, moment: Moment): Act {
  return { kind, value, moment, afterMs: 0, variant: 0, ahead: 0, isEarly: false, senders: ALL, isComplete: true }
}

function uniformMove(honest: number, acts: Act[], slow: number): Move {
  const tactic = { acts, slow: byKind(() => slow), serves: true, held: byKind(() => 0), heldMs: 0, restartAt: null }
  return { groups: Array(honest).fill(0), tactics: Array(GROUPS).fill(tactic), accused: 0 }
}

/** The Byzantine validators are dead, and the network is as slow as it may be. */
export function deadMove(honest: number): Move {
  return uniformMove(honest, [], ALL)
}

/** The Byzantine validators behave, which may earn them the others' patience. */
function helpfulMove(honest: number): Move {
  const acts = [
    actOf('proposal', 'own', 'entered'),
    actOf('candidate', 'other', 'entered'),
    actOf('prevote', 'own', 'prevoted'),
    actOf('precommit', 'own', 'precommitted')
  ]
  return uniformMove(honest, acts, ALL)
}

/** Draws moves and varies them. It knows the kinds of messages, but no attack. */
export class Moves {
  readonly #random: Random
  readonly #honest: number
  readonly #delayMs: number

  constructor(random: Random, honest: number, delayMs: number) {
    this.#random = random
    this.#honest = honest
    this.#delayMs = delayMs
  }

  /** @param alike a number for each honest validator, equal for those in the same state */
  draw(alike?: readonly number[]): Move {
    const random = this.#random
    if (random.chance(0.1)) return this.vary(helpfulMove(this.#honest))
    const first = this.#tactic()
    // Groups that are treated nearly alike show which difference matters.
    const next = (): Tactic => (random.chance(0.3) ? this.#varyTactic(first) : this.#tactic())
    return { groups: this.#groups(alike), tactics: [first, next(), next()], accused: this.#accused() }
  }

  #accused(): number {
    return this.#random.chance(0.5) ? 0 : this.#random.between(1, 2 ** this.#honest - 1)
  }

  #groups(alike: readonly number[] | undefined): number[] {
    const random = this.#random
    if (alike !== undefined && random.chance(0.3)) return alike.map((state) => state % GROUPS)
    const places = random.shuffle([...Array(this.#honest).keys()])
    if (random.chance(0.3)) return places.map(() => random.between(0, GROUPS - 1))
    const few = random.between(1, Math.floor(this.#honest / 2))
    return places.map((place) => (place < few ? 1 : 0))
  }

  vary(move: Move): Move {
    const { groups, tactics } = move
    const random = this.#random
    if (random.chance(0.05)) return { ...move, accused: this.#accused() }
    const group = random.pick(groups)
    const varied = random.chance(0.3)
      ? { ...move, groups: groups.with(random.between(0, groups.length - 1), random.between(0, GROUPS - 1)) }
      : { ...move, tactics: tactics.with(group, this.#varyTactic(tactics[group]!)) }
    return random.chance(0.4) ? this.vary(varied) : varied
  }

  #tactic(): Tactic {
    const random = this.#random
    const acts = this.#acts()
    return {
      acts,
      slow: byKind(() => random.pick([0, ALL, random.between(0, ALL)])),
      serves: random.chance(0.5),
      held: byKind(() => (random.chance(0.3) ? random.between(0, ALL) : 0)),
      heldMs: random.pick([300, 700, 1500, 4000, Number.POSITIVE_INFINITY]),
      restartAt: random.chance(0.15) ? random.pick(MOMENTS) : null
    }
  }

  /** Silence, or messages that all tell the same, or any. */
  #acts(): Act[] {
    const random = this.#random
    if (random.chance(0.2)) return []
    const acts = KINDS.filter(() => random.chance(0.75)).map((kind) => this.#act(kind))
    if (random.chance(0.4)) {
      const value = random.pick(['leading', 'nil', 'own'] as const)
      return acts.map((act) => ({ ...act, value }))
    }
    while (random.chance(0.4)) acts.push(this.#act(random.pick(KINDS)))
    return acts
  }

  #varyTactic(tactic: Tactic): Tactic {
    const random = this.#random
    const { acts } = tactic
    if (random.chance(0.25)) return this.#mix(tactic, this.#tactic())
    if (acts.length === 0 || random.chance(0.2)) return { ...tactic, acts: [...acts, this.#act(random.pick(KINDS))] }
    const index = random.between(0, acts.length - 1)
    if (random.chance(0.25)) return { ...tactic, acts: acts.toSpliced(index, 1) }
    const act = acts[index]!
    const other = this.#act(act.kind)
    return { ...tactic, acts: acts.with(index, random.chance(0.4) ? other : this.#mix(act, other)) }
  }

  /** Takes one field from `other`. */
  #mix<T extends object>(base: T, other: T): T {
    const fields = (Object.keys(base) as (keyof T)[]).filter((field) => base[field] !== other[field])
    if (fields.length === 0) return base
    const field = this.#random.pick(fields)
    return { ...base, [field]: other[field] }
  }

  #act(kind: Kind): Act {
    const random = this.#random
    const early: Moment = kind === 'proposal' || kind === 'candidate' ? 'entered' : 'all prevoted'
    const afterMs = random.chance(0.5) ? random.between(1, 3 * this.#delayMs) : random.between(1, 1000)
    return {
      kind,
      value: random.pick(random.chance(0.4) ? (['leading', 'nil'] as const) : VALUES),
      moment: random.chance(0.5) ? early : random.pick(MOMENTS),
      afterMs: random.chance(0.2) ? afterMs : 0,
      variant: random.chance(0.3) ? 0 : random.between(0, VARIANTS - 1),
      ahead: random.chance(0.1) ? random.pick([1, 1, 2, 20]) : 0,
      isEarly: random.chance(0.05),
      senders: random.chance(0.8) ? ALL : random.between(1, ALL),
      isComplete: random.chance(0.85)
    }
  }
}
