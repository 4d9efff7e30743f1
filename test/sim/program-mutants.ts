import type { UnitMutant } from './unit-mutants.js'

const mutantIn =
  (test: string) =>
  (name: string, file: string, from: string, to: string): UnitMutant => ({
    name: `program: ${name}`,
    replacements: [{ file, from, to }],
    test
  })

const prepared = mutantIn('test/unit/cli/prepare.test.ts')
const served = mutantIn('test/unit/node/join/contract-files.test.ts')
const fetched = mutantIn('test/unit/node/join/large-programs.test.ts')
const watched = mutantIn('test/unit/cli/project.test.ts')
const stored = mutantIn('test/unit/node/deploy/programs.test.ts')
const awaited = mutantIn('test/unit/cli/first-run.test.ts')

const tried = mutantIn('test/unit/consensus/trial.test.ts')
const followed = mutantIn('test/unit/node/deploy/trials.test.ts')
const ordered = mutantIn('test/unit/consensus/order.test.ts')

const LEFT_OUT = 'node/program/left-out.ts'
const LISTING = 'node/program/listing.ts'
const MANIFEST = 'node/program/manifest.ts'
const PUBLISHED = 'node/program/published.ts'

/** Faults on the way from a project to the program that nodes run. */
export const PROGRAM_MUTANTS: UnitMutant[] = [
  prepared('a secret below the top is taken', LEFT_OUT, 'return SECRET.test(name) ||', 'return'),
  prepared("a package manager's notes count", LEFT_OUT, 'form.test(path)', 'false'),
  prepared('a link may lead anywhere', 'cli/project/prepare.ts', 'isInside(real, each))', 'each)'),
  prepared('a likely key is handed on without a word', 'cli/project/prepare.ts', 'risky.length > 0', 'false'),
  prepared('the size is not checked first', LISTING, 'this.#bytes > CONTRACT_BYTES_MAX', 'false'),
  prepared('needs are granted unasked', 'cli/project/grants.ts', 'open.length > 0', 'false'),
  served('a secret is served by its path', PUBLISHED, 'paths.find(isLeftOut)', 'undefined'),
  served('a secret is served through a link', PUBLISHED, 'hasSecretName(path) || isLeftOut(path)', 'false'),
  served('a batch exceeds a piece', PUBLISHED, 'room -= length', ''),
  served('a file may lie below a link', MANIFEST, 'if (hasBelow(paths, path))', 'if (false)'),
  fetched('older validators get links', 'node/operator/deploys.ts', 'tooNew !== null', 'false'),
  watched('dev builds for ever', 'cli/project/sources.ts', ' && this.#repeats < limit', ''),
  watched('an edit during a build is lost', 'cli/project/sources.ts', ' || this.#repeats > 0', ''),
  mutantIn('test/unit/backup/program-links.test.ts')(
    'a restored link may leave it',
    'backup/entries.ts',
    ".replace(IN_PROGRAM_BIN, 'bin/')",
    ''
  ),
  tried('an older release gets a trial', 'consensus/trial.ts', ' || wireOf(inForce) <', ' || 99 <'),
  tried('a void trial passes', 'consensus/trial.ts', " || status === 'void'", ''),
  tried('the end of a trial waits for the round', 'consensus/pace.ts', ' || isOnTrial(this.#config)', ''),
  tried(
    'a recovery leaves a trial open',
    'ledger/recovery.ts',
    'applyTrial(config, requested ?? null, status)',
    'requested'
  ),
  followed('an approval outlives a skipped deploy', 'node/deploy/trials.ts', 'approvedAfter < last.seq', 'false'),
  followed(
    'a fulfilled approval stays on the disk',
    'node/governance/approvals.ts',
    'open.length < stored.length',
    'false'
  ),
  followed(
    'failed programs push out the sound ones',
    'node/deploy/history.ts',
    'withoutUndone(deployments).slice',
    'deployments.slice'
  ),
  mutantIn('test/unit/node/young-network.test.ts')(
    "a new network's first requests are refused",
    'node/signed-requests/young-network.ts',
    '!this.#isWorthWaiting))',
    'true))'
  ),
  ordered(
    'the order of users is known beforehand',
    'consensus/close-ledger.ts',
    'wireOf(config) < WIRE.unforeseenOrder',
    'true'
  ),
  ordered(
    'older releases get another order',
    'consensus/close-ledger.ts',
    'wireOf(config) < WIRE.unforeseenOrder',
    'false'
  ),
  mutantIn('test/libraries/order.test.ts')(
    "contracts are not told the ledger's order",
    'node/execution/run.ts',
    'stopped, order }',
    'stopped }'
  ),
  awaited('a deploy succeeds on an earlier execution', 'cli/deploy/first-run.ts', ' && run.seq >= seq) {', ') {'),
  awaited(
    'a deploy succeeds on a void execution',
    'cli/deploy/first-run.ts',
    "result.status === 'ok'",
    "result.status !== 'failed'"
  ),
  stored(
    'a program is removed while its withdrawn approval can count',
    'node/deploy/store.ts',
    'if (timeMs < agreedMs - UNUSED_MIN_MS) await',
    'await'
  )
]
