import type { UnitMutant } from '../unit-mutants.ts'
import { APPROVAL_MUTANTS } from './approval-mutants.ts'
import { HINT_MUTANTS } from './hint-mutants.ts'

const SLOW = 'test/sim/scenes/slow-validator.test.ts'
const RULES = 'test/unit/consensus/rounds.test.ts'
const PLEDGES = 'test/unit/consensus/unanimity.test.ts'
const PUNCTUALITY = 'consensus/slow-validator-detector.ts'
const SELECTION = 'consensus/selection.ts'
const DECISION = 'consensus/decision.ts'
const CORE = 'consensus/consensus.ts'

const mutant = (name: string, test: string, file: string, from: string, to: string): UnitMutant => ({
  name,
  replacements: [{ file, from, to }],
  test
})

/** Faults in the rules that keep ledgers closing, and quickly, beside a validator that is slow or lies. */
export const PROGRESS_MUTANTS: UnitMutant[] = [
  ...HINT_MUTANTS,
  ...APPROVAL_MUTANTS,
  mutant(
    'proposals of a torn write stay in the pool',
    'test/sim/scenes/torn-writes.test.ts',
    'engine/replication/driver/consensus-driver.ts',
    'of this.#options.pool.held())',
    'of this.#options.pool.held().filter(({ validator }) => validator === this.#options.signer.publicKey))'
  ),
  mutant(
    'nominations are dropped at the intake',
    'test/sim/scenes/hidden-lock.test.ts',
    'engine/replication/driver/gossip-intake.ts',
    'signed.key !== coordinator && payload.validRound === null',
    'signed.key !== coordinator'
  ),
  mutant(
    'the coordinator takes nominations unchecked',
    'test/unit/engine/replication/gossip-intake.test.ts',
    'engine/replication/driver/gossip-intake.ts',
    "if (prevotes === 'wrong') return 'reject'",
    "if (prevotes === 'wrong') return 'ignore'"
  ),
  mutant(
    'a round is left without a precommit',
    RULES,
    DECISION,
    "round - 1\n    this.#vote('precommit', null)",
    'round'
  ),
  mutant(
    'a round that a quorum is not seen in never opens',
    RULES,
    'consensus/coordination.ts',
    " || timers.hasWaited('open', waitMs)",
    ''
  ),
  mutant(
    'a nomination without content is put to the vote',
    RULES,
    'consensus/coordination.ts',
    'if (content !== undefined) return { ...content, round: prevotes.round, prevotes }',
    'return content === undefined ? own : { ...content, round: prevotes.round, prevotes }'
  ),
  mutant(
    'a candidate is awaited although it cannot win',
    RULES,
    DECISION,
    'else if (leader === null && most > this.#options.unl.length - this.#quorum)',
    'else if (false)'
  ),
  mutant(
    'a lock refuses a quorum whose candidate is on its way',
    RULES,
    DECISION,
    ' && (this.#lock?.ledger.hash ?? leader) === leader',
    ''
  ),
  mutant('a laggard waits a second for the resend', RULES, CORE, 'this.#slowValidators.hasLaggard', 'false'),
  mutant(
    'a false claim delays a true one',
    'test/unit/engine/replication/catch-up.test.ts',
    'engine/replication/history/catch-up.ts',
    'if (!this.#claims.has(peer)) this.#askedSeq = 0',
    ''
  ),
  mutant(
    'a message is relayed that older releases cannot read',
    'test/unit/engine/replication/gossip-intake.test.ts',
    'engine/replication/driver/gossip-intake.ts',
    'wireNeededBy(payload) > this.#options.core.wire',
    'false'
  ),
  mutant(
    'a result may name a recovery among older releases',
    RULES,
    'base/model/wire-needs.ts',
    'return WIRE.recovery',
    'return WIRE.oldest'
  ),
  mutant(
    'a large proposal is dropped while its parts arrive',
    SLOW,
    PUNCTUALITY,
    'DEFERRED_MAX = 50',
    'DEFERRED_MAX = 0'
  ),
  mutant(
    'a large proposal is blamed on its validator',
    SLOW,
    PUNCTUALITY,
    'BYTES_PER_TICK = 16_384',
    'BYTES_PER_TICK = Infinity'
  ),
  mutant(
    'withheld parts cost nothing',
    SLOW,
    PUNCTUALITY,
    'if (owed > 0) this.#charge(validator, owed)',
    'if (owed > 0) return'
  ),
  mutant(
    'a dropped batch of a validator waits for idle ledgers',
    'test/unit/engine/replication/proposal-source.test.ts',
    'engine/replication/inputs/proposal-source.ts',
    'driver.mayVote && isForwarding',
    'false'
  ),
  mutant(
    'votes awaited of validators that have gone on',
    'test/unit/consensus/consensus.test.ts',
    DECISION,
    'total + gone < this.#quorum) return\n',
    'total < this.#quorum) return\n'
  ),
  mutant(
    'unlocked by prevotes older than the lock',
    RULES,
    DECISION,
    'validRound >= this.#lock.round',
    'validRound >= 0'
  ),
  mutant('coordinator ignores its pledge', RULES, DECISION, 'this.#valid ?? this.#lock', 'this.#valid'),
  mutant('every round is hasty', RULES, 'consensus/round-timeouts.ts', 'HASTY_ROUNDS = 4', 'HASTY_ROUNDS = Infinity'),
  mutant('no round is hasty', SLOW, 'consensus/round-timeouts.ts', 'HASTY_ROUNDS = 4', 'HASTY_ROUNDS = -1'),
  mutant('an equivocator is no dissenter', PLEDGES, 'consensus/dissent.ts', 'of equivocators)', 'of [])'),
  mutant(
    'five validators pledge among older releases',
    PLEDGES,
    'consensus/unanimity.ts',
    'wire >= WIRE.unanimityAtAllSizes',
    'true'
  ),
  mutant(
    'last prevote awaited for ever',
    PLEDGES,
    DECISION,
    "return !this.#timers.hasWaited('unanimity', UNANIMITY_WAIT * this.#timeouts.prevoteMs)",
    "return this.#timers.hasWaited('unanimity', UNANIMITY_WAIT * this.#timeouts.prevoteMs) || true"
  ),
  mutant('waits are not counted', SLOW, CORE, 'this.#slowValidators.noteWait(validator)', 'void validator'),
  mutant(
    'a late attestation is not counted',
    SLOW,
    CORE,
    'const isAttested = this.#scheduler.awaitsAttestations',
    'const isAttested = false'
  ),
  mutant('a slow validator is left in', SLOW, SELECTION, 'while (leftOut.size < spare)', 'while (false)'),
  mutant('a liar can have a validator left out', SLOW, SELECTION, 'countOf(key) > spare', 'countOf(key) > 0'),
  mutant(
    'an approval never waits for a slow validator',
    SLOW,
    SELECTION,
    'if (isHearing(chosen, options))',
    'if (false)'
  ),
  mutant(
    'who lags in its executions is never waited for',
    'test/sim/straggler.test.ts',
    SELECTION,
    'roundTimeouts.isExecutionBound &&',
    'false &&'
  ),
  mutant('a slow validator is never taken back', SLOW, PUNCTUALITY, 'standing.probation--', ''),
  mutant(
    'a relapse costs no longer a probation',
    'test/unit/consensus/slow-validator-detector.test.ts',
    PUNCTUALITY,
    'Math.min(2 * standing.term, TERM_MAX)',
    'TERM_MIN'
  ),
  mutant('dissent costs nothing', SLOW, PUNCTUALITY, 'DISSENT_TICKS = 3', 'DISSENT_TICKS = 0'),
  mutant(
    'a dead validator is reported as slow by the core',
    SLOW,
    PUNCTUALITY,
    'if (standing.votedSeq >= this.#seq - 1) standing',
    'standing'
  ),
  mutant(
    'a tick ignores the distance',
    SLOW,
    'consensus/round-timeouts.ts',
    'delayMs + EXECUTION_SHARE',
    'EXECUTION_SHARE'
  ),
  mutant(
    'a validator prevotes for a ledger that cannot win',
    RULES,
    DECISION,
    'if (leader !== null && most > this.#options.unl.length - this.#quorum)',
    'if (false)'
  ),
  mutant(
    'slow validators are named among older releases',
    SLOW,
    CORE,
    'this.wire < WIRE.slowValidators ? 0 :',
    'false ? 0 :'
  ),
  mutant(
    'attestations are sent before their version',
    'test/unit/consensus/attestation.test.ts',
    CORE,
    'this.wire < WIRE.attestations',
    'false'
  ),
  mutant(
    'a proposal counts that older releases cannot read',
    RULES,
    CORE,
    'wireNeededBy(proposal) > this.wire',
    'false'
  ),
  mutant(
    'a ledger is awaited whose votes are overdue',
    'test/unit/engine/replication/catch-up.test.ts',
    'engine/replication/history/catch-up.ts',
    'votes.awaitsVotes(seq)',
    'false'
  ),
  mutant(
    'genesis stored before the journal is noted',
    'test/integration/engine/replication/second-loss.test.ts',
    'engine/replication/disk.ts',
    'const loss =',
    'if (isFirstStart) await ledgers.putGenesis(genesis)\n  const loss ='
  )
]
