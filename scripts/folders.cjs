/**
 * The folders of src: what each is for, and what it may import. .dependency-cruiser.cjs makes its rules of this, and
 * `npm run generate:docs` the tables in docs/development/architecture.md and in the folders' README.md.
 */

/**
 * The layers within a folder, from the lowest. Each line of `order` may import only from the lines before it. Names in
 * one string know each other, and names in an array do not. A file counts by its name. Every subfolder needs a job.
 */
const layers = {
  src: {
    order: [
      'base',
      ['consensus', 'network', 'contract', 'sdk'],
      ['config', 'storage'],
      ['engine', 'adapters'],
      'governance',
      'users',
      'operator',
      ['node', 'client'],
      'cli',
      'index'
    ],
    jobs: {
      base: 'Types, cryptography, encodings, and calls into the operating system',
      consensus: 'The rules by which validators agree on a ledger, without clock, disk or network',
      network: 'The libp2p network: finds peers behind NATs, and carries gossip and requests',
      contract: "The contract's process: starts, confines and supervises it",
      sdk: 'The libraries with which contracts are written and tested, and the Python client',
      config: "hp.cfg, which is read before anything runs, and so imports little besides other components' limits",
      storage: 'Keeps the ledgers and the state on disk',
      engine: 'Combines consensus, the network, the contract and the stores into a replica',
      adapters: 'Run an unmodified program as a contract',
      governance: 'Changes a running network: deploys, validators and invitations',
      users: "The users' server: WebSocket and HTTP",
      operator: 'What operators see and do: status, doctor, the admin API, the web console and backups',
      node: 'Builds a running node from all the layers below',
      client: 'The JavaScript client, for Node.js and browsers',
      cli: 'The `hp-p2p` command'
    }
  },
  'src/base': {
    order: ['model', 'util', ['crypto', 'system', 'logs', 'net', 'compat'], ['codec', 'leveldb']],
    jobs: {
      model: "The domain's types, and the wire versions",
      util: 'Helpers for files, errors, JSON, text, collections and rates',
      crypto: 'BLAKE3 and ed25519',
      system: 'Every call into the C library, what this platform can do, and the lock on a node directory',
      logs: 'Log formats and the log of commands; reads, follows and expires log files',
      leveldb: "Guards a LevelDB's files against deletion and truncation",
      net: 'IP addresses, and outgoing TCP connections: directly, or through an HTTP proxy',
      compat: 'Recognises which release a contract library or an adapter is from',
      codec: 'Canonical protobuf, hashes and signing'
    }
  },
  'src/network': {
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
      'optional-services create-node assemble maintenance peer-rows network index',
      'fetch'
    ],
    jobs: {
      addresses: 'Multiaddrs, peer ids and the address book',
      wire: 'Frames, chunks and timeouts on one stream',
      patches: '[Library patches](../../docs/development/patches.md), each with its bug and its test',
      peers: 'Connected peers and bans',
      gossip: 'Broadcasts proposals, votes and the party line',
      fairness: 'Shares time and connections among peers',
      dialing: 'Dial order, retries and liveness',
      requests: 'Requests and their answers',
      reach: 'Reachability, relays and port mapping',
      protocols: 'Hello, status, peer exchange, and the genesis for a joining node',
      fetch: 'Chooses the source of everything that is fetched, and names the services that peers offer'
    }
  },
  'src/contract': {
    order: [
      'process',
      ['party-line', 'sandbox', 'posix-fallback'],
      'start launcher',
      'run fdlist',
      ['hotpocket', 'resident']
    ],
    jobs: {
      native: 'All C: the launcher and the tracer, and their [prebuilt programs](../../SECURITY.md#machine-code)',
      process: "Limits, monitors and kills the contract's processes",
      'party-line': 'Orders and delivers messages between contracts',
      sandbox: "bubblewrap's layout and the seccomp filter",
      'posix-fallback':
        'Tracks and kills processes with POSIX alone, where the node [cannot use Linux](../../docs/reference/macos.md)',
      start: 'Starts the program, directly or through the launcher',
      launcher: "The node's side of the launcher",
      run: 'Supervises a run of any interface',
      fdlist: 'The default interface: standard input, descriptors and outputs',
      hotpocket: "HotPocket's interface, with `patch.cfg`",
      resident: 'Keeps a program alive between executions, and exchanges frames with it'
    }
  },
  'src/storage': {
    order: [['ledger', 'state'], 'compare'],
    jobs: {
      ledger: 'The chain and the execution records, in LevelDB',
      state: "The contract's files: their hash tree, their agreed snapshot, and their copying from peers",
      compare: 'Describes how two results differ'
    }
  },
  'src/engine': {
    order: ['mempool', ['run', 'peers', 'lifecycle'], 'api', 'replication'],
    jobs: {
      mempool: 'The inputs that wait for a ledger, and how they share its space and time',
      run: "Turns a ledger into the contract's input, and its output into a result. `replay` and `check` use it too.",
      peers: 'Requests to peers that `join` needs too',
      lifecycle: 'Stops the parts of a node in order, on request or after a fatal error',
      api: 'The interface by which higher layers know a running engine',
      replication: 'Keeps the chain and the state in sync with the peers: inputs, consensus, execution and catch-up'
    }
  },
  'src/storage/state': {
    order: ['disk', 'tree', 'scan', 'snapshot', 'serve', 'store', 'upload-links', ['copy', 'replica'], 'index'],
    jobs: {
      disk: 'File operations, errors and limits',
      tree: 'The hash tree, its chunks, and the changes between two trees',
      scan: 'Finds and hashes what a contract has changed',
      snapshot: 'The agreed copy, its journal, and the rollback',
      serve: 'Reads chunks of recent states for peers',
      copy: 'Copies a state from peers, as a pipeline of requesting, verifying and storing'
    }
  },
  'src/engine/replication': {
    order: [
      'close-times network-clock',
      'driver',
      'recovery',
      'disk migrate-last-run',
      ['forwarding', 'fetch'],
      ['inputs', 'execution'],
      ['history', 'differences', 'leases'],
      'assemble',
      'verbs',
      'open'
    ],
    jobs: {
      driver: 'Drives the core; holds the journal, proposal pool and chain',
      recovery: 'Tracks the accepted recoveries, and waits for the newest backup after a restore',
      forwarding: "Carries observers' inputs to validators",
      fetch: 'Fetches and serves proposals, ledgers, outputs and states',
      inputs: "Takes users' inputs and fills proposals",
      execution: 'Runs ledgers, commits or repairs the state, and answers users',
      history:
        'Fetches missed ledgers and deduplication records; scrubs and repairs stored ones; keeps checkpoints; erases old data; detects another chain',
      leases: 'Keeps the copies of the agreed state on which reads run',
      differences: 'Compares a result that was not agreed with those of peers'
    }
  },
  'src/users': {
    order: [
      ['reads/service', 'requests/service'],
      ['events/service', 'hotpocket/service', 'http/service', 'webhooks/service'],
      ['confirm/service']
    ],
    jobs: {
      server: 'Listens, authenticates users, and applies the limits that all protocols share',
      websocket: 'The main protocol, with its calls',
      hotpocket: "HotPocket 0.6's protocol, with its output proofs and queries",
      http: "The HTTP API, the program's page, and the paths of an adapted server",
      requests: 'Gives each signed request its outcome, however late it is resent, and makes receipts',
      reads: 'Runs the contract for reads, on replicas of the agreed state',
      events: 'Gives subscribers the events of settled and stored ledgers',
      confirm: "Gathers validators' signatures on reads and events, for clients that do not trust this node",
      integrations: 'Keeps the users for whom this node acts, with their tokens and webhooks',
      webhooks: "Delivers an integration's events to its URL, and runs the responses as its requests"
    }
  }
}

const FORMATS = 'base/crypto base/codec'

/**
 * What a folder may import, where that is less than its layer allows. The entry with the longest path decides.
 *
 * - `only` names all that it may import besides base/model, base/util and packages.
 * - `nothingBut` names all that it may import, so not even a package. `node:` stands for the modules of Node.js.
 * - `never` names what it must not import.
 */
const limits = {
  'base/model': { nothingBut: '' },
  'base/codec': { only: 'base/crypto' },
  consensus: { nothingBut: `base/model ${FORMATS}` },
  network: { only: `${FORMATS} base/net base/leveldb` },
  contract: { only: `${FORMATS} base/logs/log-times base/system base/compat` },
  'contract/native': { nothingBut: '' },
  sdk: { nothingBut: 'node:' },
  config: {
    only: `${FORMATS} contract/limits contract/sandbox/types contract/hotpocket/patch network/limits`
  },
  'storage/ledger': { only: `${FORMATS} base/system base/leveldb consensus` },
  'storage/state': { only: `${FORMATS} base/system` },
  'engine/mempool': { only: FORMATS },
  'storage/compare': { only: `${FORMATS} storage/state` },
  'engine/replication': { never: 'base/compat sdk' },
  adapters: {
    nothingBut:
      'sdk base/model/times-file base/model/close-watch base/model/server-memory base/util/process-table node:'
  },
  governance: { never: 'base/compat sdk engine/mempool storage/compare' },
  'governance/programs': { only: `${FORMATS} base/compat contract config storage/state adapters` },
  users: { only: `${FORMATS} base/net engine/mempool/types config/user-limits` },
  'users/open': { never: 'base/logs base/compat sdk engine/mempool' },
  'users/*/service': { never: 'base/system base/logs base/compat sdk' },
  operator: { never: 'sdk engine/mempool storage/compare adapters' },
  'operator/admin-api': {
    only: `${FORMATS} base/system storage/ledger/views governance/types`
  },
  'operator/web-console': { only: 'base/logs operator/admin-api' },
  'operator/backup': {
    only: `${FORMATS} base/logs/command-log base/system config storage/ledger storage/state engine/replication/stopped adapters/index network/peers/saved-peers users/integrations/store operator/admin-api`
  },
  'operator/query': { only: 'sdk operator/admin-api/query' },
  node: {
    never:
      'base/codec base/logs base/compat sdk engine/mempool storage/compare adapters operator/web-console operator/query'
  },
  client: {
    only: `base/crypto base/net base/codec/error base/codec/escapes base/codec/frames base/codec/request-batch base/codec/transfers
      base/codec/upload-steps base/codec/file-parts base/codec/events/cursor base/codec/events/topics base/codec/receipts/answer-hashes
      base/codec/receipts/header-summary base/codec/receipts/receipt consensus/quorum consensus/unanimity
      sdk/node/exact-json sdk/node/lists/filter sdk/node/lists/fold`
  },
  cli: { never: 'operator/web-console operator/query' },
  'cli/debug': { never: 'base/compat network storage/ledger engine/mempool operator/web-console node cli' }
}

/** Returns the names in a list or in one line of an `order`. */
const namesOf = (line) => [line].flat().flatMap((names) => names.match(/\S+/g) ?? [])

module.exports = { layers, limits, namesOf }
