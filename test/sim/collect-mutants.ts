/** Each mutant breaks one rule of `party.collect`. See protocols/messages.md. */

/** For each file: the fault, a text, and its replacement. */
const FAULTS: Record<string, [string, string, string][]> = {
  'sdk/node/collect.ts': [
    ['a rejected value counts', ' && this.#accept(json, node)', ''],
    ['a value may have any size', 'if (!fits(json))', 'if (false)'],
    ['a value may have any depth', 'if (isTooDeep(json))', 'if (false)'],
    ['a value need not be JSON', 'parseJson(json) === undefined', 'false'],
    ['a value may have any number', 'hasHugeNumber(json)', 'false'],
    ['two texts may share a hash', ' && isWellFormed(content)', ''],
    ['round 0 does not wait for the last value', 'firstPause = 2.5', 'firstPause = 0.1'],
    ['a set needs no quorum', '.length >= this.quorum ? set', '.length >= this.quorum - 1 ? set'],
    ['a set may have any length', 'hashes.length !== this.options.unl.length', 'false'],
    ['nobody reports', "this.say('has', 0, this.ownChoice())", ''],
    ['the first report counts', 'if (set !== undefined)', 'if (set !== undefined && !this.#reports.has(node))'],
    ['the leader trusts f + 1 reports', '(hash, at) >= this.quorum', '(hash, at) > this.faulty'],
    ['the leader proposes too few values', 'this.parseChoice(common.join())', 'common.join()'],
    ['one backed value backs the set', "set.split(',').every(", "set.split(',').some("],
    ['a report backs a value for any author', 'hashes[at] === hash', 'hashes.includes(hash)'],
    ['nobody forwards', 'if (this.#hasForwarded) return', 'return'],
    ['each step forwards', 'if (this.#hasForwarded) return', ''],
    ['all copies share a message', "fits(values.join(''))", 'true'],
    ['copies have no bound', 'count > this.options.unl.length', 'false'],
    ['a node returns without a missing value', 'this.#texts.has(hash)', 'true']
  ],
  'sdk/node/agreement.ts': [
    ['a second value counts', 'if (this.#heard.has(node)) return', ''],
    ['f reports back a proposal', '(proposal, this.faulty + 1)', '(proposal, this.faulty)'],
    ['f + 1 echoes are enough', "('echo', round, quorum)", "('echo', round, faulty + 1)"],
    ['a commit takes no lock', 'this.#lock = this.#round', 'this.#lock = -1'],
    ['the leader forgets what it has accepted', 'this.#accepted.findLast((choice) => choice !== undefined) ?? ', ''],
    ['one rejected value ends the call', 'this.values.size > this.faulty)', 'this.values.size > 0)'],
    ['a node gives up alone', "this.#offer('echo', 0, NONE)", 'this.result = null'],
    ['a settled call waits', "this.#offer('echo', 0, NONE)", 'this.silent']
  ]
}

export const COLLECT_MUTANTS = Object.entries(FAULTS).flatMap(([file, faults]) =>
  faults.map(([name, from, to]) => ({
    name: `collect: ${name}`,
    replacements: [{ file, from, to }],
    test: 'test/integration/sdk/collect.test.ts'
  }))
)
