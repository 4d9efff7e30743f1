import type { Replacement } from '../replacements.js'
import type { UnitMutant } from '../unit-mutants.js'

const WISHES = 'consensus/wishes.ts'
const BOOK = 'node/driver/wish-book.ts'
const EFFECTS = 'node/driver/effects.ts'
const INTAKE = 'node/driver/gossip-intake.ts'
const SCENES = 'test/sim/scenes/removal.test.ts'
const RULES = 'test/unit/node/wish-lists.test.ts'

/** In release 0.3, every hearing of four validators met the same coordinator. */
export const HEARINGS_OF_RELEASE_3: Replacement = {
  file: 'consensus/selection.ts',
  from: ' && seq % (2 * unl.length + 1) !== 0',
  to: ''
}

const mutant = (name: string, test: string, file: string, from: string, to: string): UnitMutant => ({
  name: `wish lists: ${name}`,
  replacements: [{ file, from, to }],
  test
})

/** Faults in the rules by which a wish counts without its validator's proposal. */
export const WISH_MUTANTS: UnitMutant[] = [
  { name: 'wish lists: hearings as in release 0.3', replacements: [HEARINGS_OF_RELEASE_3], test: SCENES },
  mutant('none is carried', SCENES, EFFECTS, 'slow, wishLists })', 'slow })'),
  mutant('sent to older peers', SCENES, EFFECTS, 'this.#core.wire < WIRE.wishLists || ', ''),
  mutant('passed on to older peers', RULES, INTAKE, 'core.wire < WIRE.wishLists || ', ''),
  mutant('carried to older peers', RULES, INTAKE, 'payload.wishLists !== undefined', 'false'),
  mutant('counted before their version', RULES, 'consensus/consensus.ts', 'this.wire < WIRE.wishLists || ', ''),
  mutant('each is passed on', RULES, INTAKE, ' || this.#heard.has(core.seq, name)) return', ') return'),
  mutant('they never expire', RULES, WISHES, 'isLive && ', ''),
  mutant('quick ledgers end them', RULES, WISHES, ' || tip.timeMs <= list.untilMs', ''),
  mutant('they outlast their config', RULES, WISHES, 'list.configHash === tip.configHash && ', ''),
  mutant("a stranger's counts", RULES, WISHES, ' && config.unl.includes(list.validator)', ''),
  mutant('one counts beside its proposal', RULES, WISHES, 'lists.delete(validator)', ';'),
  mutant('an older one counts', RULES, WISHES, 'list.untilSeq > (lists.get(list.validator)?.untilSeq ?? -1)', 'true'),
  mutant('an older one replaces the newer', RULES, BOOK, 'list.untilSeq <= newest.list.untilSeq', 'false'),
  mutant('carried ones are not checked', RULES, 'node/driver/proposal-pool.ts', 'this.wishBook.check(list)', ';'),
  mutant('a known signature vouches for any', RULES, BOOK, ' && Buffer.compare(a.payload, b.payload) === 0', '')
]
