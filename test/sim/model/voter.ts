import { type Bond, has, type Ledgers, type Rules } from './rules.ts'

/** An honest validator between two steps. */
export interface Voter {
  bond: Bond | null
  journaled: Bond | null
  /** The ledgers against whose pledges its prevotes count. */
  dissent: Ledgers
}

/** What a validator can be shown in one step, that is among the prevotes or the precommits of one round. */
export interface Scene {
  kind: 'prevote' | 'precommit'
  isFirstRound: boolean
  /** The ledgers with a quorum of prevotes in this round, and in earlier ones if those count. */
  quorums: Ledgers
  proven: Ledgers
  /** The ledgers from which dissent could still release somebody. */
  atStake: Ledgers
}

/** One way through a step. */
export interface Turn {
  voter: Voter
  /** The ledgers that it has voted for. */
  votes: Ledgers
  deeds: string[]
}

export function nameOf(ledger: number): string {
  return String.fromCharCode(65 + ledger)
}

/** The last ledger lacks a proposal, so nobody pledges to it. All others are complete. */
export function isComplete(ledger: number, ledgers: number): boolean {
  return ledger < ledgers - 1
}

/** Every way in which a validator can get through a step, with any number of restarts and torn writes. */
export function turnsOf(rules: Rules, ledgers: number, start: Voter, scene: Scene): Turn[] {
  const all = [...Array(ledgers).keys()]
  const found = new Map<string, Turn & { hasVoted: boolean }>()
  const reach = (voter: Voter, votes: Ledgers, hasVoted: boolean, deeds: string[]): void => {
    const key = JSON.stringify([voter, votes, hasVoted])
    if (!found.has(key)) found.set(key, { voter, votes, hasVoted, deeds })
  }
  reach(start, 0, false, [])
  for (const { voter, votes, hasVoted, deeds } of found.values()) {
    const { bond, journaled, dissent } = voter
    const restart = (written: Bond | null, deed: string): void => {
      const restored = { bond: rules.restore(written), journaled: written, dissent }
      reach(restored, votes, hasVoted && rules.remembersVotes, [...deeds, deed])
    }
    const vote = (ledger: number | null, made: Bond | null): void => {
      const against = all.filter((pledged) => scene.kind === 'prevote' && rules.dissents(ledger, pledged))
      const after = {
        bond: made ?? bond,
        journaled: made ?? journaled,
        dissent: against.reduce((set, pledged) => set | (1 << pledged), dissent) & scene.atStake
      }
      const deed = `${scene.kind}s ${ledger === null ? 'nil' : nameOf(ledger)}`
      reach(after, ledger === null ? votes : votes | (1 << ledger), true, [...deeds, deed])
      if (made !== null) restart(made, `journals a bond to ${nameOf(made.ledger)} and crashes before its vote`)
    }

    restart(journaled, 'restarts')
    if (hasVoted) continue
    vote(null, null)
    for (const ledger of all) {
      if (scene.kind === 'precommit') {
        if (has(scene.quorums, ledger)) vote(ledger, { ledger, isPledge: false, newer: scene.proven & ~(1 << ledger) })
      } else if (rules.mayPrevote(bond, ledger)) {
        const isPledge = scene.isFirstRound && rules.pledges(isComplete(ledger, ledgers))
        vote(ledger, isPledge ? { ledger, isPledge, newer: 0 } : null)
      }
    }
  }
  // A further vote only helps the attacker, who need not show it to anybody.
  const turns = [...found.values()].map((turn) => ({ ...turn, name: JSON.stringify(turn.voter) }))
  const isOutdone = ({ name, votes }: (typeof turns)[number], index: number): boolean =>
    turns.some(
      (other, at) => other.name === name && (votes & ~other.votes) === 0 && (other.votes !== votes || at < index)
    )
  return turns.filter((turn, index) => !isOutdone(turn, index))
}
