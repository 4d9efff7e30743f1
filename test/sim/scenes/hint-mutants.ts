import type { Replacement } from '../replacements.ts'
import type { UnitMutant } from '../unit-mutants.ts'

const FINDER = 'consensus/content-finder.ts'
const BOOK = 'consensus/proposal-book.ts'
const POOL = 'engine/replication/driver/proposal-pool.ts'
const DRIVER = 'engine/replication/driver/consensus-driver.ts'
const SCENES = 'test/sim/scenes/hints.test.ts'
const RULES = 'test/unit/consensus/hints.test.ts'
const POOL_TEST = 'test/unit/engine/replication/proposal-pool.test.ts'

const ANY_ROUND: Replacement = { file: FINDER, from: 'if (hint.rounds.has(this.#round)) this', to: 'this' }
const POOL_KEEPS_ALL: Replacement = { file: DRIVER, from: 'this.seq === seq && this.round > round', to: 'false' }
const REQUESTS_STAY: Replacement = { file: POOL, from: 'named?.some(isNeeded) === false', to: 'false' }
const BOOK_KEEPS_ALL: Replacement = { file: BOOK, from: ') this.#byHash.delete(hash)', to: ') continue' }

/** Release 0.3 followed the hints of all rounds, and each to every validator that had named its ledger. */
export const HINTS_OF_RELEASE_3: Replacement[] = [
  ANY_ROUND,
  REQUESTS_STAY,
  {
    file: FINDER,
    from: 'proposals: missing, from }',
    to: 'proposals: missing, from: [...new Set([from, ...this.#hints.get(ledger).keys()])] }'
  },
  { file: POOL, from: 'seq, [voter], isWanted', to: 'seq, voter, isWanted' },
  { file: POOL, from: 'payload, [voter], true', to: 'payload, voter, true' },
  { file: POOL, from: 'missing.length === 0 || isHintFalse', to: 'missing.length === 0' }
]

/** Release 0.3 kept every proposal, and took only 2n for each validator that named them. */
export const QUOTA_OF_RELEASE_3: Replacement[] = [
  POOL_KEEPS_ALL,
  BOOK_KEEPS_ALL,
  {
    file: POOL,
    from: 'this.#named.set(proposalHashOf(message.signed), seq)',
    to: `const key = [seq, voter].flat().slice(0, 2).join()
      const quotas = (this.quotas ??= {})
      if (!this.#checked.has(proposalHashOf(message.signed)) && (quotas[key] = (quotas[key] ?? 0) + 1) > 2 * unl.size) return null`
  }
]

const mutant = (name: string, test: string, ...replacements: Replacement[]): UnitMutant => ({
  name: `hints: ${name}`,
  replacements,
  test
})

/** Faults in following hints, and in the bound on the proposals that they bring. */
export const HINT_MUTANTS: UnitMutant[] = [
  mutant('followed as in release 0.3', SCENES, ...HINTS_OF_RELEASE_3),
  mutant('the quota of release 0.3', SCENES, ...QUOTA_OF_RELEASE_3),
  mutant('the pool keeps all that was fetched', SCENES, POOL_KEEPS_ALL),
  mutant('the core keeps all that was fetched', RULES, BOOK_KEEPS_ALL),
  mutant('those of other rounds are followed', RULES, ANY_ROUND),
  mutant('those of the closing ledger expire', RULES, {
    file: FINDER,
    from: 'rounds.add(this.#round)',
    to: 'void 0'
  }),
  mutant('a validator may change its hint', RULES, { file: FINDER, from: 'hints.get(from) ?? ', to: '' }),
  mutant('those of the last round keep nothing', RULES, {
    file: FINDER,
    from: ' || rounds.has(this.#round - 1)',
    to: ''
  }),
  mutant('the proposals of a lock are dropped', RULES, {
    file: BOOK,
    from: 'this.want(ledger.header.proposals)',
    to: ';'
  }),
  mutant('a ledger outlives its proposals', RULES, {
    file: BOOK,
    from: 'isFull || proposals.some',
    to: 'isFull && proposals.some'
  }),
  mutant('one brings many proposals of a validator', POOL_TEST, {
    file: POOL,
    from: 'isWanted(proposal.validator, proposal.seq)',
    to: 'true'
  }),
  mutant('an invalid proposal is fetched again and again', POOL_TEST, {
    file: POOL,
    from: 'missing.some(isInvalid) || ',
    to: ''
  }),
  mutant('a request for parts holds one back', 'test/unit/engine/replication/services.test.ts', {
    file: 'engine/replication/fetch/proposal-fetcher.ts',
    from: "'parts' : 'hint'",
    to: "'' : ''"
  }),
  mutant('requests outlive their round', POOL_TEST, REQUESTS_STAY)
]
