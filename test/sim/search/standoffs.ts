import type { ConsensusConfig, PublicKey, Vote } from '../../../src/base/model/index.ts'
import type { Lock } from '../../../src/consensus/events.ts'
import { quorumOf } from '../../../src/consensus/quorum.ts'
import { makeConfig, TIP } from '../../unit/consensus/helpers.ts'
import { Clock } from '../clock.ts'
import { SIGNATURE } from '../messages.ts'
import type { Core } from '../world.ts'
import { proposalOf, type Surroundings, Validator } from './validator.ts'

export interface Standoffs {
  n: number
  wire: number
  threshold: number
  /** Whether validators may hold locks too, which multiplies the combinations. */
  hasLocks: boolean
  /** How many places in the UNL are tried for the faulty validators. */
  places: number
}

export interface Census {
  combinations: number
  /** The combinations in which no ledger closes, in words. */
  stuck: string[]
  /** The most rounds that another combination has needed. */
  rounds: number
}

/** The ledgers with the proposals of all, which differ in that of one equivocator. */
const COMPLETE = 3
/** The validators restart in this round. Their locks are from earlier ones. */
const RESTART_ROUND = 2
const DELAY_MS = 10

/** What binds a validator: a ledger, and the round of its lock or null for a pledge. Ledger `COMPLETE` lacks proposals. */
type Bond = { ledger: number; round: number | null } | null

/**
 * Tries every combination of pledges and locks on real cores. The faulty validators have equivocated and stay silent,
 * so every honest validator is needed. All have restarted, and know nothing but their journals.
 */
export function tryStandoffs(code: Core, { n, wire, threshold, hasLocks, places }: Standoffs): Census {
  const config = makeConfig(n, threshold)
  const quorum = quorumOf(n, threshold)
  const census: Census = { combinations: 0, stuck: [], rounds: 0 }
  const rounds = [...(pledges(code, config, wire) ? [null] : []), ...(hasLocks ? Array(RESTART_ROUND).keys() : [])]
  for (let place = 0; place < places; place++) {
    const faulty = Array.from({ length: n - quorum }, (_, index) => config.unl[(place + index) % n]!)
    const honest = config.unl.filter((key) => !faulty.includes(key))
    const contents = Array.from({ length: COMPLETE + 1 }, (_, ledger) => {
      const keys = ledger < COMPLETE ? config.unl : honest
      const proposals = keys.map((key) => proposalOf(key, TIP, key === faulty[0] ? ledger : 0))
      return { proposals, ledger: code.closeLedger(TIP, proposals, config) }
    })
    const signatures = config.unl.slice(0, quorum).map((validator) => ({ validator, signature: SIGNATURE }))
    const lockOf = (bond: Bond): Lock | null => {
      if (bond === null) return null
      const content = contents[bond.ledger]!
      const { round } = bond
      const prevotes = round === null ? null : { seq: TIP.seq + 1, round, hash: content.ledger.hash, signatures }
      return { ...content, round: round ?? 0, prevotes }
    }
    for (const bonds of combine(quorum, rounds, [])) {
      const needed = resume(code, config, wire, new Map(honest.map((key, index) => [key, lockOf(bonds[index]!)])))
      census.combinations++
      if (needed === null) census.stuck.push(`faulty from place ${place}: ${bonds.map(describe).join(', ')}`)
      else census.rounds = Math.max(census.rounds, needed)
    }
  }
  return census
}

/** Complete ledgers are interchangeable, so each is used only after those before it. A round has one quorum. */
function* combine(count: number, rounds: (number | null)[], chosen: Bond[]): Generator<Bond[]> {
  if (chosen.length === count) return yield chosen
  yield* combine(count, rounds, [...chosen, null])
  for (let ledger = 0; ledger <= COMPLETE; ledger++) {
    if (ledger > 0 && ledger < COMPLETE && !chosen.some((bond) => bond?.ledger === ledger - 1)) continue
    for (const round of rounds) {
      const isPossible =
        round === null ? ledger < COMPLETE : !chosen.some((bond) => bond?.round === round && bond.ledger !== ledger)
      if (isPossible) yield* combine(count, rounds, [...chosen, { ledger, round }])
    }
  }
}

function describe(bond: Bond): string {
  if (bond === null) return 'free'
  return bond.round === null ? `pledged to L${bond.ledger}` : `locked in ${bond.round} on L${bond.ledger}`
}

/** Asks a core whether validators pledge in this network. */
function pledges(code: Core, config: ConsensusConfig, wire: number): boolean {
  const alone = { clock: new Clock(), delayMs: DELAY_MS, broadcast() {}, fetch() {}, closed() {} }
  const validator = new Validator(code, { self: config.unl[0]!, config, tip: TIP, wireOf: () => wire }, alone)
  validator.start()
  for (const key of config.unl) validator.receive({ type: 'proposal', proposal: proposalOf(key, TIP) })
  return validator.lock !== null
}

/** @returns the rounds until a ledger closes, or null if it does not while everybody coordinates four times */
function resume(code: Core, config: ConsensusConfig, wire: number, locks: Map<PublicKey, Lock | null>): number | null {
  const clock = new Clock()
  let needed: number | null = null
  const around: Surroundings = {
    clock,
    delayMs: DELAY_MS,
    broadcast(from, message) {
      for (const to of validators) {
        if (to !== from && !to.hasHeard(message)) clock.schedule(DELAY_MS, () => to.receive(message))
      }
    },
    fetch(by, hashes, from) {
      const sources = validators.filter(({ key }) => from.includes(key))
      for (const hash of hashes) {
        const proposal = sources.find(({ proposals }) => proposals.has(hash))?.proposals.get(hash)
        if (proposal !== undefined) clock.schedule(2 * DELAY_MS, () => by.step({ type: 'proposal', proposal }))
      }
    },
    closed(_, { certificate }) {
      needed ??= certificate.round - RESTART_ROUND
    }
  }
  const seq = TIP.seq + 1
  const validators = [...locks].map(([self, lock]) => {
    const nil = { validator: self, seq, round: RESTART_ROUND, hash: null, proposals: [], signature: SIGNATURE }
    const votes: Vote[] = [
      { ...nil, kind: 'prevote' },
      { ...nil, kind: 'precommit' }
    ]
    const journal = { seq, proposal: proposalOf(self, TIP), votes, lock }
    return new Validator(code, { self, config, tip: TIP, wireOf: () => wire }, around, journal)
  })
  for (const validator of validators) validator.start()
  const roundsMax = 4 * config.unl.length
  while (needed === null && validators[0]!.core.round <= RESTART_ROUND + roundsMax) {
    if (!clock.step(roundsMax * 60_000)) break
  }
  return needed
}
