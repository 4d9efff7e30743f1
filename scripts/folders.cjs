/**
 * The folders of src: what each is for, and what it may import. .dependency-cruiser.cjs makes its rules of this, and
 * `npm run generate:docs` the tables of docs/development/architecture.md.
 */

const FORMATS = ['crypto', 'codec']

/**
 * A part may import `model`, `base`, and the folders or files in `imports`. One that `isPure` may import only the
 * latter: not even a package, or a module of Node.js unless it `usesNodeJs`.
 */
const parts = [
  { name: 'model', job: "The domain's types, and the wire versions", imports: [], isPure: true },
  { name: 'base', job: 'Helpers for files, errors, JSON and text; `collections/`; `rates/`', imports: [] },
  { name: 'crypto', job: 'BLAKE3 and ed25519', imports: [] },
  { name: 'codec', job: 'Canonical protobuf, hashes and signing', imports: ['crypto'] },
  {
    name: 'consensus',
    job: 'The core, without clock, disk or network: quorums, votes, locks, `closeLedger`, abstention, slow validators',
    imports: ['model', ...FORMATS],
    isPure: true
  },
  {
    name: 'system',
    job: "Every call into the C library, what this platform can do, and the lock on a node's directory",
    imports: []
  },
  {
    name: 'native',
    job: 'All C: the launcher and the tracer, and their [prebuilt programs](../../SECURITY.md#machine-code)',
    imports: [],
    isPure: true
  },
  { name: 'compat', job: 'Recognises which release a contract library or an adapter is from', imports: [] },
  {
    name: 'ledger',
    job: 'The chain and execution records; `leveldb/` opens and repairs the database',
    imports: [...FORMATS, 'consensus', 'system']
  },
  { name: 'state', job: "The [state's files](#the-state)", imports: [...FORMATS, 'system'] },
  { name: 'compare', job: 'Says how two results differ', imports: [...FORMATS, 'state'] },
  { name: 'network', job: '[libp2p, gossip, requests and peers](#the-network)', imports: FORMATS },
  { name: 'mempool', job: 'The inputs that wait for a ledger, and how they share its room and time', imports: FORMATS },
  {
    name: 'users',
    job: 'The WebSocket server and both user protocols; `http/` is the router, the API and the page, and `events/` serves subscribers',
    imports: [...FORMATS, 'mempool/types', 'config/user-limits']
  },
  { name: 'contract', job: '[Runs the contract](#the-contract)', imports: [...FORMATS, 'system', 'compat'] },
  {
    name: 'config',
    job: "hp.cfg, which is read before anything runs, and so knows little but the parts' limits",
    imports: [
      ...FORMATS,
      ...['contract/limits', 'network/limits', 'mempool/limits'],
      ...['contract/sandbox/types', 'contract/hotpocket/patch']
    ]
  },
  {
    name: 'admin',
    job: "The operator's HTTP API on a unix socket",
    imports: [...FORMATS, 'system', 'ledger/views', 'replication/differences/types', 'governance/types']
  },
  { name: 'logs', job: 'Reads, follows and expires log files', imports: [] },
  {
    name: 'console',
    job: "The HTTP port for metrics and console; `page/` is the browser's side, in Preact",
    imports: ['admin', 'logs']
  },
  {
    name: 'backup',
    job: 'Backup and export files',
    imports: [...FORMATS, 'system', 'ledger', 'state', 'config', 'admin', 'adapters/options']
  },
  {
    name: 'sdk',
    job: 'The Python client, and the contract libraries and test harnesses, which `init` copies into projects. Each is one file, which the build makes of a folder',
    imports: [],
    isPure: true,
    usesNodeJs: true
  },
  {
    name: 'adapters',
    job: 'Run an unmodified program as a contract. The build makes one file of them, which the commands add to the program',
    imports: ['sdk'],
    isPure: true,
    usesNodeJs: true
  },
  {
    name: 'query',
    job: "The process that answers an operator's query on a replica of the state, with SQLite as WebAssembly",
    imports: ['sdk', 'admin/query']
  },
  {
    name: 'client',
    job: "The users' library, which also runs in browsers; `signed/` signs and resends requests, `events/` subscribes, `files/` uploads and signs links, `receipts/` verifies receipts, and `seal.ts` encrypts for named users",
    imports: [
      ...['crypto', 'codec/error', 'codec/frames', 'codec/request-batch', 'codec/events/cursor', 'codec/events/topics'],
      ...['codec/receipts/answer-hashes', 'codec/receipts/header-summary', 'codec/receipts/receipt', 'codec/transfers'],
      ...['consensus/quorum', 'consensus/unanimity', 'sdk/node/exact-json']
    ]
  },
  {
    name: 'replication',
    job: '[Keeps the chain and the state in step with the peers](#replication): inputs, consensus, execution and catch-up',
    imports: [
      'crypto',
      'codec',
      'consensus',
      'system',
      'ledger',
      'state',
      'compare',
      'network',
      'mempool',
      'contract',
      'config',
      'logs'
    ]
  },
  {
    name: 'programs',
    job: "A program's manifest, the rule for what belongs to it, and reading and writing its files",
    imports: ['crypto', 'codec', 'compat', 'state', 'contract', 'config', 'adapters']
  },
  {
    name: 'governance',
    job: "This validator's approvals, invitations, guests and wire upgrades; `join/` has both sides of joining, and `deploy/` stores, fetches and installs programs",
    imports: [
      'crypto',
      'codec',
      'consensus',
      'system',
      'ledger',
      'state',
      'network',
      'contract',
      'config',
      'logs',
      'adapters',
      'replication',
      'programs'
    ]
  },
  {
    name: 'services',
    job: '[What a node offers its users](#services) on top of the replicated state',
    imports: [
      'crypto',
      'codec',
      'consensus',
      'ledger',
      'state',
      'compare',
      'network',
      'mempool',
      'users',
      'contract',
      'config',
      'adapters',
      'replication',
      'programs',
      'governance'
    ]
  },
  {
    name: 'operator',
    job: "Status, doctor and warnings; `resilience/` judges which failures the network survives, `monitoring/` feeds metrics and console, `requests/` lists users' requests, and `offline/` works on a stopped node",
    imports: [
      'crypto',
      'codec',
      'consensus',
      'system',
      'compat',
      'ledger',
      'state',
      'network',
      'users',
      'contract',
      'config',
      'admin',
      'logs',
      'console',
      'backup',
      'query',
      'replication',
      'programs',
      'governance',
      'services'
    ]
  },
  {
    name: 'node',
    job: 'The composition root. `node.ts` builds the parts from the disk upwards, and they stop in reverse order. No data passes through it',
    imports: [
      'crypto',
      'consensus',
      'system',
      'ledger',
      'state',
      'network',
      'users',
      'contract',
      'config',
      'admin',
      'backup',
      'replication',
      'programs',
      'governance',
      'services',
      'operator'
    ]
  },
  {
    name: 'debug',
    job: 'The commands `check` and `replay`, which run a program without a network to find out why results differ',
    imports: [
      'crypto',
      'codec',
      'consensus',
      'system',
      'state',
      'compare',
      'users',
      'contract',
      'config',
      'admin',
      'logs',
      'backup',
      'sdk',
      'adapters',
      'query',
      'client',
      'replication',
      'governance',
      'services',
      'programs',
      'operator'
    ]
  },
  {
    name: 'cli',
    job: '`commands/`, and the work behind them: `project/`, `devnet/`, `deploy/`, `service/`, `sudo/`, `operator/`, `receipts/`, `user/`, `terminal/` and `start/`',
    imports: [
      'crypto',
      'codec',
      'consensus',
      'system',
      'compat',
      'ledger',
      'state',
      'compare',
      'network',
      'mempool',
      'users',
      'contract',
      'config',
      'admin',
      'logs',
      'backup',
      'sdk',
      'adapters',
      'client',
      'replication',
      'programs',
      'governance',
      'services',
      'operator',
      'node',
      'debug'
    ]
  }
]

/** The tables in which the architecture page shows the parts. Each part belongs to exactly one. */
const groups = {
  'The engine':
    'model base crypto codec consensus system native compat ledger state compare network mempool contract replication',
  'The node around it': 'users config admin logs console backup query programs governance services operator node',
  'Libraries and adapters': 'sdk adapters client',
  Tools: 'debug cli'
}

/**
 * The order within a part: each line of `order` may import from the lines above it. Names in one string know each
 * other, and names in an array do not. A file beside the folders counts by its name. Every folder needs a job.
 */
const layers = {
  replication: {
    order: [
      'disk-full directory-watch lifecycle runner read-request stored-json genesis close-times connected-users',
      'driver',
      'recovery',
      'disk migrate-last-run',
      ['forwarding', 'fetch'],
      ['inputs', 'execution'],
      ['history', 'differences']
    ],
    jobs: {
      driver: 'Drives the core; holds the journal, proposal pool and chain',
      recovery: 'Knows the accepted recoveries, and waits for the newest backup after a restore',
      forwarding: "Carries observers' inputs to validators",
      fetch:
        'Both sides of the requests between peers; `Fetch`, which chooses the source of everything that is fetched',
      inputs: "Takes users' inputs and fills proposals",
      execution: 'Runs ledgers, commits or repairs the state, and answers users',
      history:
        'Fetches missed ledgers and deduplication records; scrubs and repairs stored ones; keeps checkpoints; erases old data; detects another chain',
      differences: 'Compares a result that was not agreed with those of peers'
    }
  },
  services: {
    order: [
      ['reads', 'signed-requests'],
      ['events', 'hotpocket', 'http']
    ],
    jobs: {
      reads: 'Runs the contract for reads, on replicas of the agreed state',
      'signed-requests': 'Gives each signed request its outcome, however late it is resent, and makes receipts',
      events: 'Gives subscribers the events of settled and stored ledgers, and their reads',
      hotpocket: 'Signs and collects output proofs; status, events and queries for HotPocket 0.6 clients',
      http: "Connects the HTTP API to the node, serves the program's page, and routes other paths to the http adapter"
    }
  },
  state: {
    order: ['disk', 'tree', 'scan', 'snapshot', 'serve', 'store', ['copy', 'replica'], 'index'],
    jobs: {
      disk: 'File operations, errors and limits',
      tree: 'The hash tree, its chunks, and the changes between two trees',
      scan: 'Finds and hashes what a contract has changed',
      snapshot: 'The agreed copy, its journal, and the rollback',
      serve: 'Reads chunks of recent states for peers',
      copy: 'Copies a state from peers, as a pipeline of requesting, verifying and storing'
    }
  },
  contract: {
    order: [
      'process',
      ['party-line', 'sandbox', 'posix-fallback'],
      'start launcher',
      'run fdlist',
      ['hotpocket', 'resident']
    ],
    jobs: {
      process: "Limits, watches and ends the contract's processes",
      'party-line': 'Orders and delivers messages between contracts',
      sandbox: "bubblewrap's layout and the seccomp filter",
      'posix-fallback':
        'Follows and ends processes with POSIX alone, where the node [cannot use Linux](../reference/macos.md)',
      start: 'Starts the program, directly or through the launcher',
      launcher: "The node's side of the launcher",
      run: 'Supervises a run of any interface',
      fdlist: 'The default interface: standard input, descriptors and outputs',
      hotpocket: "HotPocket's interface, with `patch.cfg`",
      resident: 'Keeps a program alive between executions, and exchanges frames with it'
    }
  },
  network: {
    order: [
      'errors dial-outcome non-voting-reasons limits members scores types',
      'addresses wire patches',
      'tasks context endpoint',
      'peers',
      ['gossip', 'fairness', 'dialing'],
      'requests',
      'reach',
      'admission self-info',
      'protocols',
      'optional-services create-node assemble maintenance peer-rows network index'
    ],
    jobs: {
      addresses: 'Multiaddrs, peer ids and the address book',
      wire: 'Frames, chunks and timeouts on one stream',
      patches: '[Repairs of libraries](./patches.md), each with its fault and its test',
      peers: 'Connected peers and bans',
      gossip: 'Broadcasts proposals, votes and the party line',
      fairness: 'Shares time and connections among peers',
      dialing: 'Dial order, retries and liveness',
      requests: 'Requests and their answers',
      reach: 'Reachability, relays and port mapping',
      protocols: 'Hello, status, peer exchange, and the genesis for a joining node'
    }
  }
}

/** Returns the names in one line of an `order`. */
const namesOf = (line) => [line].flat().flatMap((names) => names.split(' '))

/** Returns the folders of a part that have a place in its order and a job, from the top. */
const foldersOf = ({ order, jobs }) => order.flatMap(namesOf).filter((name) => Object.hasOwn(jobs, name))

module.exports = { parts, groups, layers, namesOf, foldersOf }
