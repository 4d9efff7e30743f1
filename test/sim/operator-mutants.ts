import type { UnitMutant } from './unit-mutants.js'

const GUARD_TEST = 'test/unit/node/quorum-guard.test.ts'
const NAMING_TEST = 'test/unit/node/absentees.test.ts'
const REKEY_TEST = 'test/unit/node/rekey.test.ts'

/** Each row has a name, a file of src/node, the text to replace, and its replacement. */
function caughtBy(test: string, rows: [name: string, file: string, from: string, to: string][]): UnitMutant[] {
  return rows.map(([name, file, from, to]) => ({
    name: `operator: ${name}`,
    replacements: [{ file: `node/${file}`, from, to }],
    test
  }))
}

const VOTERS = 'operator/voters.ts'
const GUARD = 'operator/quorum-guard.ts'
const APPROVALS = 'governance/approvals.ts'

/** Faults in new keys, in the guards of changes, and in naming the validators that do not vote. */
export const OPERATOR_MUTANTS: UnitMutant[] = [
  ...caughtBy(REKEY_TEST, [
    ['a new key has lost its journal', 'operator/offline/rekey.ts', 'await adoptNewKey(dir, result.publicKey)', ''],
    ['a used key passes for new', 'driver/journal-note.ts', 'if (isNew) await', 'await']
  ]),
  {
    name: 'operator: validators that dialled this node are forgotten',
    replacements: [{ file: 'network/addresses/address-book.ts', from: ' || this.#kept.has(peer))', to: ')' }],
    test: 'test/unit/network/known-validators.test.ts'
  },
  {
    name: 'operator: a backup holds its state only until the next commit',
    replacements: [{ file: 'state/serve/reader.ts', from: 'this.#pinned.add(pinned)', to: '' }],
    test: 'test/unit/backup/backup.test.ts'
  },
  ...caughtBy(GUARD_TEST, [
    ['a silent peer counts', VOTERS, 'if (handicap !== null) return handicap', ''],
    ['this node counts while silent', VOTERS, 'findHandicap(this.#node.handicaps.current, size)', 'null'],
    ['a needed validator counts as silent', VOTERS, 'forcesAbstention(name, validators, quorum)', 'true'],
    ['a frozen peer counts', VOTERS, 'if (!peer.isResponsive)', 'if (false)'],
    ['an unheard validator counts', VOTERS, 'return this.#shouldBeHeard(peer) ?', 'return false ?'],
    ['each ledger begins with unheard validators', VOTERS, 'approvals.hasHeard(publicKey, ms) || ', ''],
    ['messages from before a restart count', VOTERS, 'Math.min(this.#windowMs, connectedMs(peer))', 'this.#windowMs'],
    ['an approval is checked only once', APPROVALS, 'this.#guard(approval, carried)', 'null'],
    [
      'an approval is checked without the others',
      APPROVALS,
      'this.#guard(approval, carried)',
      'this.#guard(approval, [])'
    ],
    ['a held approval counts in the preview', APPROVALS, '(other) => includes(own, other)', '() => true'],
    ['force is forgotten at a restart', APPROVALS, 'await readApprovals(store, META_FORCED, log)', '[]'],
    ['force outlasts its approval', APPROVALS, '(known) => includes(others, known)', '() => true'],
    ['a validator that has gone is added', GUARD, 'if (unready !== null) return unready', ''],
    ['the best removal is taken for the worst', GUARD, 'votes(b) - votes(a)', 'votes(a) - votes(b)']
  ]),
  ...caughtBy(NAMING_TEST, [
    [
      'forgetting votes is advised too soon',
      'operator/absentees.ts',
      'forgetful.length > spare',
      'absent.length > spare'
    ],
    ['those who miss a dead validator are blamed', VOTERS, 'up.length + self >= quorum && ', ''],
    ['a slow validator is called silent', VOTERS, ' && !driver.slowValidators.includes(peer.publicKey)', ''],
    ['a dead validator is called slow', 'operator/slow-validators.ts', '!isExplained(key)', 'true'],
    ['a long ledger makes validators silent', VOTERS, ' + (closes.lastTookMs ?? 0)', ''],
    ['a new handicap waits for a ledger', 'operator/own-handicaps.ts', 'current !== this.#lastAnnounced', 'false']
  ])
]
