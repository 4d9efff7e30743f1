import type { Random } from '../random.ts'

/** The events of a round on which the liar can act. 'begun' is, in round 0, when all others have proposed. */
const CUES = ['begun', 'candidate', 'first prevote', 'last prevote', 'first precommit'] as const
export type Cue = (typeof CUES)[number]

const KINDS = ['proposal', 'proposal', 'candidate', 'candidate', 'prevote', 'precommit', 'votes', 'votes'] as const

/** The liar has one proposal for all, one for each recipient, the same for the last seq, and one for each of its turns. */
const DRAFTS = ['common', 'personal', 'stale', 'fresh'] as const
export type Draft = (typeof DRAFTS)[number]

/**
 * 'leading' has the most honest prevotes, or else is the candidate. 'own' is built from the rule's draft. 'each' stands for
 * all ledgers with honest prevotes, which get one vote each, in this round and the following ones.
 */
const VALUES = ['leading', 'leading', 'own', 'nil', 'unknown', 'each'] as const

/** 'lacking' names the liar's proposals that the recipient lacks, and 'reversed' the same from the last to the first. */
const HINTS = ['true', 'true', 'none', 'lacking', 'reversed'] as const

/** 'in turns' serves one validator in each of the liar's turns. */
const ANSWERS = ['serve', 'in turns', 'refuse', 'stall'] as const

/** What the liar sends in every round of a phase. 'votes' are a prevote and a precommit. */
export interface Rule {
  cue: Cue
  kind: (typeof KINDS)[number] | 'approvals'
  /** The recipients among the honest validators, one bit each. The lowest is the victim's. */
  to: number
  draft: Draft
  value: (typeof VALUES)[number]
  hint: (typeof HINTS)[number]
  afterMs: number
}

export interface Phase {
  rules: Rule[]
  /** What becomes of each honest validator's requests to the liar, the victim's first. */
  answers: (typeof ANSWERS)[number][]
}

/** All that one liar does in a game. Its rules repeat, so a short plot can hold out for any number of rounds. */
export interface Plot {
  /** The liar's place in the UNL. */
  place: number
  /** The honest validator that nobody hears in an outage, and that the liar may accuse and omit. */
  victim: number
  accuses: boolean
  /** The liar's own ledgers lack the victim's proposal. */
  omits: boolean
  /** The liar's proposals carry the approval lists that it has seen. */
  carries: boolean
  /** The phases of an outage, each with its number of rounds. */
  prelude: (Phase & { length: number })[]
  main: Phase
}

/** The lengths that a phase of the prelude may have, and the most phases. */
export interface PreludeShape {
  lengths: number[]
  phases: number
}

const RULES_MAX = 7

/** Draws plots and varies them. It knows the kinds of messages, but no attack. */
export class Plots {
  readonly #random: Random
  readonly #honest: number
  readonly #shape: PreludeShape

  constructor(random: Random, honest: number, shape: PreludeShape) {
    this.#random = random
    this.#honest = honest
    this.#shape = shape
  }

  draw(): Plot {
    const random = this.#random
    const main = this.#phase()
    return {
      place: random.between(0, this.#honest),
      victim: random.between(0, this.#honest - 1),
      accuses: random.chance(0.5),
      omits: random.chance(0.5),
      carries: random.chance(0.5),
      prelude: this.#shape.phases === 0 ? [] : [{ ...main, length: random.pick(this.#shape.lengths) }],
      main
    }
  }

  vary(plot: Plot): Plot {
    const varied = this.#varyOnce(plot)
    return this.#random.chance(0.4) ? this.vary(varied) : varied
  }

  /** Plays the prelude of one plot, and goes on as the other ends. So steps that were found apart come together. */
  chain(first: Plot, second: Plot): Plot {
    const prelude = [...first.prelude.slice(0, this.#shape.phases - 1), ...second.prelude.slice(-1)]
    return { ...first, omits: second.omits, prelude, main: second.main }
  }

  #varyOnce(plot: Plot): Plot {
    const random = this.#random
    const { prelude, main } = plot
    if (random.chance(0.1)) return { ...this.#mix(plot, this.draw()), prelude, main }
    if (prelude.length === 0 || random.chance(0.25)) return { ...plot, main: this.#varyPhase(main) }
    const index = random.chance(0.6) ? prelude.length - 1 : random.between(0, prelude.length - 1)
    const phase = prelude[index]!
    const length = random.pick(this.#shape.lengths)
    const changed = { ...phase, ...this.#varyPhase(phase) }
    if (random.chance(0.2)) return { ...plot, prelude: prelude.with(index, changed), main: changed }
    if (prelude.length < this.#shape.phases && random.chance(0.3)) {
      return { ...plot, prelude: prelude.toSpliced(index + 1, 0, { ...changed, length }) }
    }
    if (prelude.length > 1 && random.chance(0.1)) return { ...plot, prelude: prelude.toSpliced(index, 1) }
    return { ...plot, prelude: prelude.with(index, random.chance(0.2) ? { ...phase, length } : changed) }
  }

  #phase(): Phase {
    return { rules: Array.from({ length: this.#random.between(1, 5) }, () => this.#rule()), answers: this.#answers() }
  }

  #answers(): Phase['answers'] {
    const random = this.#random
    const forAll = random.chance(0.5) ? random.pick(ANSWERS) : null
    return Array.from({ length: this.#honest }, () => forAll ?? random.pick(ANSWERS))
  }

  #varyPhase({ rules, answers }: Phase): Phase {
    const random = this.#random
    if (random.chance(0.15)) return { rules, answers: this.#answers() }
    if (rules.length === 0 || (rules.length < RULES_MAX && random.chance(0.35))) {
      return { answers, rules: rules.toSpliced(random.between(0, rules.length), 0, this.#rule()) }
    }
    const index = random.between(0, rules.length - 1)
    if (random.chance(0.3)) return { answers, rules: rules.toSpliced(index, 1) }
    const rule = random.chance(0.25) ? this.#rule() : this.#mix(rules[index]!, this.#rule())
    return { answers, rules: rules.with(index, rule) }
  }

  #rule(): Rule {
    const random = this.#random
    const kind = random.chance(0.04) ? 'approvals' : random.pick(KINDS)
    const all = 2 ** this.#honest - 1
    const isOpening = (kind === 'proposal' || kind === 'candidate') && random.chance(0.8)
    return {
      cue: isOpening ? 'begun' : random.pick(CUES),
      kind,
      to: random.pick([all, all, all, all - 1, random.between(1, all)]),
      draft: random.pick(DRAFTS),
      value: random.pick(VALUES),
      hint: random.pick(HINTS),
      afterMs: random.chance(0.85) ? 0 : random.pick([5, 15, 40, 400])
    }
  }

  /** Takes one field from `other`. */
  #mix<T extends object>(base: T, other: T): T {
    const fields = (Object.keys(base) as (keyof T)[]).filter((field) => base[field] !== other[field])
    if (fields.length === 0) return base
    const field = this.#random.pick(fields)
    return { ...base, [field]: other[field] }
  }
}
