/**
 * Decides when a validator must abstain, that is, neither propose nor vote.
 *
 * A validator that starts with a lost journal, or with lost or damaged ledgers, may not know what it has signed. If it
 * voted, it could equivocate by accident. It therefore follows the chain like an observer until the ledgers that it may
 * have voted on are closed. protocols/consensus.md, "When a validator abstains", has the proofs.
 */

import type { PublicKey } from '../base/model/index.ts'

/** The clocks of validators differ by less than this. */
export const CLOCK_MARGIN_MS = 60_000

/** Something that a validator does not know at its start, and without which it could equivocate. */
export type AbstentionReason =
  /** The journal is gone. The validator had closed no ledger with a time after `untilMs`. */
  | { cause: 'journal-lost'; untilMs: number }
  /** These reasons hold for the ledgers below `mayVoteFrom`. */
  | { cause: 'ledgers-lost' | 'parent-replaced' | 'history-incomplete' | 'lock-unreadable'; mayVoteFrom: number }

/** What a node has stored about the last loss of its journal: when it was, or later the ledger that ended the abstention. */
export type JournalLoss = { atMs: number } | { endedBy: number }

/**
 * An abstention that has ended still forbids the ledgers up to its last one. The new journal has no record of them, so
 * nothing else would stop a validator that then loses those ledgers from signing for them again.
 */
export function abstentionAfterLoss(loss: JournalLoss | null, marginMs = CLOCK_MARGIN_MS): AbstentionReason[] {
  if (loss === null) return []
  if ('atMs' in loss) return [{ cause: 'journal-lost', untilMs: loss.atMs + marginMs }]
  return [{ cause: 'ledgers-lost', mayVoteFrom: loss.endedBy + 1 }]
}

/** The others are a quorum without this validator, or they need its vote, or there are no others. */
type Position = 'spare' | 'needed' | 'alone'

/**
 * For each cause, the positions in which it makes a validator abstain, and the explanation for the operator.
 *
 * A needed validator votes despite most causes: no ledger would close without it, and its equivocation cannot fork a
 * chain whose quorum is everybody. A lone validator abstains where it may have lost a ledger that added other
 * validators.
 */
const RULES: Record<AbstentionReason['cause'], { abstainsWhen: Position[]; words: string }> = {
  'journal-lost': { abstainsWhen: ['spare', 'alone'], words: 'its journal is gone, so it does not know how it voted' },
  'ledgers-lost': { abstainsWhen: ['spare', 'alone'], words: 'its ledgers are older than its journal' },
  'parent-replaced': { abstainsWhen: ['spare'], words: 'its last votes build on a ledger that was lost and replaced' },
  'history-incomplete': {
    abstainsWhen: ['spare'],
    words:
      'a recent ledger is missing or damaged here, so it cannot tell which inputs from observers are in a ledger already'
  },
  'lock-unreadable': {
    abstainsWhen: ['spare', 'needed', 'alone'],
    words: 'it has voted for a ledger that it cannot rebuild until an earlier, damaged ledger is repaired'
  }
}

export type AbstentionCause = AbstentionReason['cause']

export function isAbstentionCause(name: string): name is AbstentionCause {
  return Object.hasOwn(RULES, name)
}

/** True if the cause makes a validator abstain in a UNL of this size and quorum. */
export function forcesAbstention(cause: AbstentionCause, validators: number, quorum: number): boolean {
  const position = validators === 1 ? 'alone' : quorum === validators ? 'needed' : 'spare'
  return RULES[cause].abstainsWhen.includes(position)
}

export function explainAbstention(cause: AbstentionCause): string {
  return RULES[cause].words
}

const ALONE_ADVICE =
  'Its ledgers show it as the only validator, but other nodes may have later ledgers that add more, so it waits for those ledgers. If no node and no backup has any, run `hp-p2p forget-votes <dir>`'

/** Says why a validator abstains and for how long, for `status` and the log. */
export function describeAbstention(reason: AbstentionReason, validators: number, isTimeAhead: boolean): string {
  const { words } = RULES[reason.cause]
  if (validators === 1) return `this validator does not vote: ${words}. ${ALONE_ADVICE}`
  if (reason.cause !== 'journal-lost')
    return `this validator does not vote before ledger ${reason.mayVoteFrom}: ${words}`
  const until = isTimeAhead
    ? 'until a quorum of the others has reported its latest votes'
    : 'until the others have closed a ledger without it, which takes a minute or more'
  return `this validator does not vote ${until}: ${words}`
}

/**
 * Tracks which reasons for abstention still hold.
 *
 * The loss of a journal ends with a ledger N that is no older than the last ledger the validator may have voted on.
 * Either of two facts shows this of N:
 *
 * - The time of N is later than the loss, and not ahead of the clocks.
 * - A quorum of N's validators had not voted on N when asked after the loss. Had this validator closed N before, a quorum
 *   would have voted on N, and the two quorums share an honest validator.
 */
export class Abstention {
  readonly #reasons: readonly AbstentionReason[]
  readonly #untilMs: number
  /** A ledger with a later time is ahead of the clocks, and its time proves nothing. */
  #latestMs: number
  /** The last ledger that each validator may have voted on when it was asked. */
  readonly #votedUntil = new Map<PublicKey, number>()
  #endedBy: number | null

  constructor(reasons: readonly AbstentionReason[], latestMs: number, tip: { seq: number; timeMs: number }) {
    const loss = reasons.find((reason) => reason.cause === 'journal-lost')
    this.#reasons = reasons
    this.#untilMs = loss?.untilMs ?? Number.NEGATIVE_INFINITY
    this.#latestMs = latestMs
    this.#endedBy = loss === undefined ? 0 : null
    if (this.#isLater(tip.timeMs)) this.#endedBy ??= tip.seq
  }

  /** Why the validator must not vote on ledger `seq`; null when it may. */
  reasonAt(seq: number, validators: number, quorum: number): AbstentionReason | null {
    for (const reason of this.#reasons) {
      if (this.#holds(reason, seq) && forcesAbstention(reason.cause, validators, quorum)) return reason
    }
    return null
  }

  /** The causes that hold on ledger `seq`. Whether they make the node abstain depends on the UNL. */
  causesAt(seq: number): AbstentionCause[] {
    return this.#reasons.filter((reason) => this.#holds(reason, seq)).map(({ cause }) => cause)
  }

  /** The ledger that made the loss of the journal harmless: 0 without a loss, null until that ledger closes. */
  get endedBy(): number | null {
    return this.#endedBy
  }

  /** An upper bound on the ledgers that the validator has voted on, while it decides `seq`. Null if it cannot tell. */
  boundVotes(seq: number): number | null {
    const lost = this.#reasons.map((reason) => (reason.cause === 'ledgers-lost' ? reason.mayVoteFrom - 1 : 0))
    return this.#endedBy === null ? null : Math.max(seq, ...lost)
  }

  noteClock(latestMs: number): void {
    this.#latestMs = latestMs
  }

  noteVotedUntil(validator: PublicKey, seq: number): void {
    if (this.#endedBy === null) this.#votedUntil.set(validator, Math.min(seq, this.#votedUntil.get(validator) ?? seq))
  }

  /**
   * @param members the UNL that closed the ledger
   * @param quorum the quorum of that UNL
   */
  ledgerClosed(
    { seq, timeMs }: { seq: number; timeMs: number },
    members: ReadonlySet<PublicKey>,
    quorum: number
  ): void {
    if (this.#endedBy !== null) return
    const before = [...this.#votedUntil].filter(([validator, voted]) => members.has(validator) && voted < seq)
    if (this.#isLater(timeMs) || before.length >= quorum) this.#endedBy = seq
  }

  #holds(reason: AbstentionReason, seq: number): boolean {
    return reason.cause === 'journal-lost' ? this.#endedBy === null : seq < reason.mayVoteFrom
  }

  #isLater(timeMs: number): boolean {
    return timeMs > this.#untilMs && timeMs <= this.#latestMs
  }
}
