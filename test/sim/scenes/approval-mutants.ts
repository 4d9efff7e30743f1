import type { Replacement } from '../replacements.ts'
import type { UnitMutant } from '../unit-mutants.ts'

const APPROVALS = 'consensus/approvals.ts'
const BOOK = 'engine/replication/driver/approval-book.ts'
const EFFECTS = 'engine/replication/driver/effects.ts'
const INTAKE = 'engine/replication/driver/gossip-intake.ts'
const SCENES = 'test/sim/scenes/removal.test.ts'
const RULES = 'test/unit/engine/replication/approval-lists.test.ts'

/** In release 0.3, every hearing of four validators met the same coordinator. */
export const HEARINGS_OF_RELEASE_3: Replacement = {
  file: 'consensus/selection.ts',
  from: ' && seq % (2 * unl.length + 1) !== 0',
  to: ''
}

const mutant = (name: string, test: string, file: string, from: string, to: string): UnitMutant => ({
  name: `approval lists: ${name}`,
  replacements: [{ file, from, to }],
  test
})

/** Faults in the rules by which an approval counts without its validator's proposal. */
export const APPROVAL_MUTANTS: UnitMutant[] = [
  { name: 'approval lists: hearings as in release 0.3', replacements: [HEARINGS_OF_RELEASE_3], test: SCENES },
  mutant('none is carried', SCENES, EFFECTS, 'slow,\n      approvalLists', 'slow'),
  mutant('sent to older peers', SCENES, EFFECTS, 'this.#core.wire < WIRE.approvalLists || ', ''),
  mutant('passed on to older peers', RULES, INTAKE, 'core.wire < WIRE.approvalLists || ', ''),
  mutant('carried to older peers', RULES, INTAKE, 'payload.approvalLists !== undefined', 'false'),
  mutant('counted before their version', RULES, 'consensus/consensus.ts', 'this.wire < WIRE.approvalLists || ', ''),
  mutant('each is passed on', RULES, INTAKE, ' || this.#heard.has(core.seq, name)) return', ') return'),
  mutant('they never expire', RULES, APPROVALS, 'isLive && ', ''),
  mutant('quick ledgers end them', RULES, APPROVALS, ' || tip.timeMs <= list.untilMs', ''),
  mutant('they outlast their config', RULES, APPROVALS, 'list.configHash === tip.configHash && ', ''),
  mutant("a stranger's counts", RULES, APPROVALS, ' && config.unl.includes(list.validator)', ''),
  mutant('one counts beside its proposal', RULES, APPROVALS, 'lists.delete(validator)', ';'),
  mutant(
    'an older one counts',
    RULES,
    APPROVALS,
    'list.untilSeq > (lists.get(list.validator)?.untilSeq ?? -1)',
    'true'
  ),
  mutant('an older one replaces the newer', RULES, BOOK, 'list.untilSeq <= newest.list.untilSeq', 'false'),
  mutant(
    'carried ones are not checked',
    RULES,
    'engine/replication/driver/proposal-pool.ts',
    'this.approvalBook.check(list)',
    ';'
  ),
  mutant('a known signature vouches for any', RULES, BOOK, ' && Buffer.compare(a.payload, b.payload) === 0', '')
]
