import type { UnitMutant } from './unit-mutants.js'

const ofMedian = ([name, from, to]: string[]): UnitMutant => ({
  name: `median: ${name}`,
  replacements: [{ file: 'sdk/node/median.ts', from: from as string, to: to as string }],
  test: 'test/unit/sdk/median.test.ts'
})

/** Faults in the agreement on a number over the party line. */
export const LIBRARY_MUTANTS: UnitMutant[] = [
  ['a commit locks nothing', 'this.#lock = round', 'this.#lock = -1'],
  ['an older accepted value opens a lock', 'Math.max(this.#lock, 0)', '0'],
  ["a liar's range makes a proposal fair", '(proposal) > this.#faulty', '(proposal) > 0'],
  ["a range reaches a liar's value", 'values[this.#faulty] as number', 'values[0] as number'],
  ['a minority of echoes suffices', "'echo', quorum, 'ready'", "'echo', few, 'ready'"],
  ['ready is not passed on', "this.#pass('ready', few, 'ready', each)", ''],
  ['a node leaves before the others can finish', "this.#find('done', 0, quorum)", "this.#find('done', 0, few)"],
  ['a leader ignores what was accepted', 'this.#accepted.findLast((value) => value !== undefined) ??', ''],
  ['a dead validator is awaited in each call', 'this.#options.absent.has(key)', 'false']
].map(ofMedian)
