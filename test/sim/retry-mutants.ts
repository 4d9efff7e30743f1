import type { UnitMutant } from './unit-mutants.js'

const testedBy =
  (test: string) =>
  ([name, file, from, to]: [string, string, string, string]): UnitMutant => ({
    name: `retries: ${name}`,
    replacements: [{ file, from, to }],
    test: `test/${test}.test.ts`
  })
const ofRules = testedBy('unit/consensus/retries')
const ofShares = testedBy('unit/users/cost-book')
const ofClock = testedBy('unit/contract/request-clock')
const ofProposals = testedBy('unit/node/proposals-beside-groups')
const ofService = testedBy('unit/receipts/service')

const RESULTS = 'node/signed-requests/ledger-results.ts'
const RULES = 'consensus/retries.ts'
const CLOSE = 'consensus/close-ledger.ts'
const ROOM = 'consensus/input-room.ts'
const CLOCK = 'contract/run/marks.ts'

/** Faults in the rules by which a bad request costs only itself. */
export const RETRY_MUTANTS: UnitMutant[] = [
  ofRules(['inputs that took effect run again', RULES, 'isKept || ran.length === 0 ? null', 'ran.length === 0 ? null']),
  ofRules([
    'one validator can blame a request',
    RULES,
    'countReports(findings, matches) >= findings.needed',
    'countReports(findings, matches) >= 1'
  ]),
  ofRules(['programs without marks are retried', RULES, '!isMarked || ', '']),
  ofRules(['a group is never given up', RULES, 'timeMs >= untilMs || ', '']),
  ofRules(['a group is stored without end', RULES, ' || credit === 0', '']),
  ofRules([
    'splitting multiplies the credit',
    RULES,
    'Math.floor((group.credit * weightOf(inputs)) / weightOf(group.inputs))',
    'group.credit'
  ]),
  ofRules(['a light group has little credit', RULES, 'Math.max(CREDIT.bytes, ', 'Math.max(0, ']),
  ofRules(['groups leave no room for new inputs', ROOM, 'Math.max(reserve, usual - used)', 'usual - used']),
  ofRules(['one flood takes the reserves too', ROOM, 'limit - reserves * reserve', 'limit']),
  ofRules(['a crash counts against whoever runs', RULES, "suspect.stop?.cause === 'time' ?", 'suspect.stop ?']),
  ofRules(['one input may hang for ever', RULES, 'stops.length + 1 >= RETRY_LIMITS.stops', 'false']),
  ofRules(['a void turn is not halved', RULES, 'if (count > 1) return', 'if (count > 1 && isFull) return']),
  ofRules(['new inputs wait for all groups', RULES, ' || (!ranNew && !isCrowded)', '']),
  ofRules(['the groups of one flood crowd new inputs out', RULES, 'countFamilies(groups) >=', 'groups.length >=']),
  ofRules(['splits take every place', RULES, ' - (CROWDED_FAMILIES - countFamilies([...waiting, group]))', '']),
  ofRules(['one validator fills every place', RULES, '.filter(mayGive)', '']),
  ofRules([
    'proposals are mixed while groups wait',
    RULES,
    'if (groups.length === 0) return [candidate]',
    'return [candidate]'
  ]),
  ofRules(["a user's later inputs overtake", CLOSE, 'busy.has(input.user) || ', '']),
  ofRules([
    'a header does not cover the groups',
    'ledger/check.ts',
    '(retry && retryHashOf(retry)) !== header.retry?.hash',
    'false'
  ]),
  ofRules(['the audit lets any input wait', 'ledger/input-audit.ts', '!hashes.has(inputsHashOf([input]))', 'false']),
  ofRules(['older validators get reports', 'model/wire-needs.ts', 'result.report !== undefined', 'false']),
  ofClock([
    'a stall of the node counts in full',
    CLOCK,
    'Math.min(nowMs - this.#lookedMs, GAP_MS_MAX)',
    'nowMs - this.#lookedMs'
  ]),
  ofClock(['a late request loses its budget', CLOCK, 'if (isSame || mark.kind', 'if (mark.kind']),
  ofClock(['the next request is blamed', CLOCK, 'this.#verdict?.mark ?? this.#last', 'this.#last']),
  testedBy('libraries/budget')([
    'a timer of an earlier ledger fails a later one',
    'node/execution/cut-off.ts',
    'outcome.mayBeInherited === true',
    'false'
  ]),
  testedBy('unit/node/user-inputs')([
    'a node stops before a retry',
    'node/inputs/user-inputs.ts',
    'this.#followOwn(ledger)',
    ''
  ]),
  ofService(['a waiting batch counts as failed', RESULTS, "ledger, status === 'repeated')", 'ledger, false)']),
  ofService(['a batch waits for ever after a recovery', RESULTS, 'ledger.config?.recoveredAt === seq', 'false']),
  ofService(['following a retry is free', RESULTS, 'onPassed(loadedBytes)', '']),
  ofShares(['a new key has a clean record', 'users/pending-inputs.ts', '!hasTime(user, requestsIn(input))', 'false']),
  ofProposals(['users in groups fill the proposals', 'users/pending-inputs.ts', '!this.#deferred.has(user)', 'true']),
  ofProposals(['own users lose their turn unseen', 'node/forwarding/composer.ts', 'if (!isSameTurn) ', '']),
  ofProposals(['observers lose their turn unseen', 'node/forwarding/inbox.ts', ' && !isSameTurn', '']),
  testedBy('unit/node/read-queue')([
    'reads that hang fill every place',
    'node/reads/read-queue.ts',
    'this.costs.estimate(user.key) > COST_LIMITS.shareMs',
    'false'
  ])
]
