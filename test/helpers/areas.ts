/**
 * Which checks a change can affect, for `npm run test:changed` and the release list. A check is a test file, or a step
 * of that list that runs a script.
 *
 * - A file selects the checks of the first area that names it, and those that use it (used-files.ts).
 * - A file that no area names selects everything, so a gap in this table costs only time. That is deliberate for what
 *   every test depends on: the packages, the build, src/node, and the general parts of src/base and src/engine.
 * - An area names the checks that examine its code, not all that pass through it. Every test starts a command, for
 *   example. `.ci/run` follows each change, and covers those common paths.
 */
import { filesUsedBy, isTestCode, remembered, textOf } from './used-files.ts'

export interface Check {
  /** A test's path, or `step:` and a step's name. */
  name: string
  /** The files with which it starts. */
  entries: readonly string[]
}

interface Area {
  /** Beginnings of paths. */
  files: string[]
  /** Beginnings of names, as `isNamedBy` reads them. */
  checks: string[]
  /** A test whose text matches belongs to the area too, so that a new one cannot be forgotten. */
  topics: RegExp[]
}

const words = (text: string): string[] => text.match(/\S+/g) ?? []
const area = (files: string, ...checks: (string | RegExp)[]): Area => ({
  files: words(files),
  checks: checks.filter((check) => typeof check === 'string').flatMap(words),
  topics: checks.filter((check) => check instanceof RegExp)
})

/** Whether a check's name begins with `start`, after the folder of its tier. A long test's own folder is optional. */
export const isNamedBy = (start: string, name: string): boolean =>
  [/^test\/((unit|integration|process|long)\/)?/, /^test\/long\/[^/]+\//].some((folders) =>
    name.replace(folders, '').startsWith(start)
  )

const INSTALLS = 'installed-package step:install'
const UPGRADES = 'all-releases releases.test rolling-update rollback'
const CHECK = 'cli/audit cli/check cli/replay cli/debug/ advice'
const ADAPTER = `adapters adapted- old-adapters writing-reads differential oracle spinning-thread cli/debug/
  advice new-programs long-budget failed-deploy step:differential step:drawn-servers step:histories-web`
const ADAPTED = `${ADAPTER} ${CHECK}`
const REPLICATED = `engine/ storage/ sim/ chaos crashes histories attempts never-back-in-time cut-off soak ${UPGRADES}
  step:histories step:chaos step:whole-nodes step:properties step:stores`
const PARSED = 'fuzz/ step:fuzz port-fuzzer'
const CLIENTS = `client old-client events reads receipt outcomes signed- cut-off overload slowest-link files market web-
  step:verdicts step:histories-node-state step:histories-twins`
const SERVED = `users/ ${CLIENTS} ${PARSED} libraries/python-client hostile-users bad-requests caddy clean-stop
  without-libraries hotpocket- step:histories step:whole-nodes`
const DIAGNOSED = `operator/ health accidents peers twin-keys office-proxy netns/nat netns/partition netns/paths
  netns/resilience netns/cloud netns/readme netns/tutorial disk- file-system growing-state sim/scenes/lost-journal quiet-network
  state-damage portable program-faults programs old-libraries procedures state-disk-full integrations-guide step:topologies
  change-nodejs`
const BACKED_UP = `operator/ service/ procedures damaged-data aged cli/root containers/ ${UPGRADES} step:histories
  step:stores`
const EXECUTED = `contract sandbox native host prototype hotpocket- sdk/ libraries/ examples templates fork-bomb reads
  accidents stopped-execution clean-stop service/life stock-kernel containers/ ${ADAPTED}`
const GOVERNED = `governance/ closed-network dry-run cli/new- adapted-life procedures web-deployment netns/tutorial
  netns/readme last-copy containers/ step:verdicts step:histories step:whole-nodes ${UPGRADES}`

const BACKUPS = /'(backup|restore)'/
const CONDITIONS = /conditions|'doctor'|p2p doctor|\{ warnings|\.warnings[^(]/
const MEMBERSHIP = /'(join|invite|unl|deploy)'/

export const AREAS: Area[] = [
  // The tests that follow a page name it, and are found that way.
  area(
    'docs/ README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md protocols/',
    'samples references manual installed-package'
  ),
  area('.github/ .ci/ LICENSE .gitignore .dependency-cruiser.cjs biome.json scripts/lint'),
  area('scripts/bench/ scripts/reference/ scripts/release/ scripts/test-changed.ts scripts/generate-docs.ts'),
  area('scripts/record-release.ts scripts/gallery.ts scripts/console-picture.ts scripts/web-pictures.ts'),
  area('templates/web/ examples/market/', 'web- market templates integrations-guide service/deployment', INSTALLS),
  area('examples/treasury/ scripts/wallet/', 'alone/wallet guides/signing'),
  area('examples/gallery/ test/gallery/', 'gallery adapters/commands'),
  area('cfg/container/ cfg/kubernetes/ src/cli/container/ .dockerignore', 'cli/container/ container stays-closed'),
  area('cfg/monitoring/', 'monitoring'),
  area('cfg/hp-p2p src/cli/service/', 'service cli/service cli/root restic offsite-backups'),
  area('test/sim/ scripts/sim', 'sim/ step:core step:search step:whole-nodes'),
  area('test/chaos/', 'chaos histories soak step:chaos step:histories'),
  area('test/fuzz/', PARSED),
  area('test/differential/', 'differential oracle step:differential step:drawn-servers'),
  area('test/fixtures/releases/', 'releases'),
  area('test/fixtures/stock-kernel/', 'stock-kernel'),
  area('scripts/nat-lab/', 'netns/ alone/delay step:topologies'),

  area('src/base/logs/', 'base/ operator/ stalled-output daily-life pipes service/life'),
  area('src/base/compat/', 'base/ releases libraries/ old- programs templates new-project'),
  area('src/base/net/', 'base/ network/ netns/ alone/delay', SERVED),
  area('src/base/codec/events/ src/base/codec/receipts/', 'base/', SERVED, REPLICATED),
  area(
    'src/consensus/',
    'consensus/ governance/ lost-quorum recovery malicious-peer partition receipts',
    REPLICATED,
    PARSED,
    'step:core step:search'
  ),
  area('src/network/fetch/', 'network/ netns/ slow-link malicious-peer', REPLICATED, GOVERNED, SERVED),
  area(
    'src/network/',
    'network/ netns/ alone/delay governance/ closed-network floods accidents examples containers/ step:topologies',
    REPLICATED,
    PARSED
  ),
  area('src/contract/hotpocket/', 'contract hotpocket-', PARSED),
  area('src/contract/', EXECUTED, PARSED, 'step:chaos step:histories step:whole-nodes', 'old-libraries', UPGRADES),
  // The adapter is built on the library for Node.js.
  area(
    'src/sdk/',
    'sdk/ libraries/ guides/ users/ client templates resident program-faults erasure query dry-run old-librar',
    'netns/multisig alone/wallet cli/audit step:party-line',
    ADAPTED,
    INSTALLS,
    'step:verdicts step:histories',
    'rollback',
    /hp[-_]contract|hp_client/
  ),
  area(
    'src/storage/compare/ src/cli/debug/',
    'differences dry-run adapted-life old-adapters gallery change-nodejs',
    CHECK,
    /'(check|replay)'/
  ),
  area(
    'src/engine/mempool/ src/engine/replication/inputs/ src/engine/replication/forwarding/',
    REPLICATED,
    SERVED,
    'floods malicious-peer',
    'sdk/'
  ),
  area(
    'src/engine/replication/execution/ src/engine/replication/differences/',
    REPLICATED,
    EXECUTED,
    SERVED,
    'governance/'
  ),
  area(
    'src/storage/state/',
    REPLICATED,
    BACKED_UP,
    PARSED,
    ADAPTED,
    'sdk/ reads slow-link malicious-peer change-nodejs'
  ),
  area(
    'src/storage/ledger/ src/engine/replication/',
    REPLICATED,
    BACKED_UP,
    GOVERNED,
    PARSED,
    'users/ network/ netns/partition cli/replay floods',
    'client/ sdk/ alone/delay'
  ),
  // Backups and deploys use these too.
  area(
    'src/adapters/machine.ts src/adapters/options.ts src/adapters/arguments.ts src/adapters/release.ts src/adapters/data.ts',
    ADAPTED,
    BACKED_UP,
    GOVERNED,
    'erasure',
    /adapter/i
  ),
  // A test of `check` or `replay` that runs an adapted program says so.
  area('src/adapters/', ADAPTER, /adapter/i),
  area('src/governance/', GOVERNED, PARSED, 'accidents', 'netns/', MEMBERSHIP),
  area(
    'src/users/webhooks/ src/users/integrations/',
    'users/webhooks users/integrations tokens integrations-guide clean-stop rollback all-releases releases.test step:verdicts step:histories',
    /webhook|'integration'/i
  ),
  area('src/users/http/ src/users/reads/', SERVED, ADAPTED, 'change-nodejs'),
  area('src/users/', SERVED),
  area('src/operator/query/', 'operator/query dry-run step:verdicts', /'query'/),
  area('src/operator/backup/', BACKED_UP, PARSED, 'histories', BACKUPS),
  area(
    'src/operator/diagnosis/ src/operator/resilience/ src/operator/monitoring/ src/operator/web-console/',
    DIAGNOSED,
    CONDITIONS
  ),
  area('src/operator/', DIAGNOSED, BACKED_UP, GOVERNED, PARSED, 'cli/', BACKUPS, CONDITIONS, MEMBERSHIP),
  area('src/client/', CLIENTS, 'scripted-user sdk.test hotpocket-requests', INSTALLS),
  area(
    'src/cli/user/ src/cli/receipts/',
    'cli/ client receipts tokens manual netns/readme netns/tutorial',
    /'(client|unseal|verify)'/
  ),
  area(
    'src/cli/',
    'cli/ guides/ client-scenes',
    DIAGNOSED,
    BACKED_UP,
    GOVERNED,
    ADAPTED,
    INSTALLS,
    'users/ client/',
    /(run|call)Cli/
  )
]

const belongsTo = remembered((name): ReadonlySet<Area> => {
  const text = textOf(name)
  const isNamed = ({ checks, topics }: Area) =>
    checks.some((start) => isNamedBy(start, name)) || topics.some((topic) => topic.test(text))
  return new Set(AREAS.filter(isNamed))
})

const IS_FOLDER_GUIDE = /^(src|test|scripts)\/(.*\/)?README\.md$/

/** Whether a change of `file` can change the outcome of `check`. */
export function affects(file: string, { name, entries }: Check): boolean {
  if (entries.some((entry) => filesUsedBy(entry).has(file))) return true
  // An old release's version of such a test runs once today's differs from it.
  if (file.startsWith('test/libraries/') && isNamedBy('old-library-tests', name)) return true
  if (file.endsWith('.test.ts') || IS_FOLDER_GUIDE.test(file)) return false
  const own = AREAS.find(({ files }) => files.some((start) => file.startsWith(start)))
  if (own === undefined) return !isTestCode(file)
  return belongsTo(name).has(own)
}

export const checkOfTest = (file: string): Check => ({ name: file, entries: [file, 'vitest.config.ts'] })
