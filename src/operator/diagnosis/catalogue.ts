/**
 * The catalogue of conditions. A code never changes its meaning, because scripts and alerts test it.
 * `npm run generate:docs` writes the table of docs/troubleshooting.md from this file.
 */

import type { Duty, Severity } from '../admin-api/conditions.ts'
import { MISSING_OUTPUTS_ADVICE } from '../admin-api/history-words.ts'

export interface Entry {
  /** The name of its line in `doctor`. */
  name: string
  severity: Severity
  /** Users see this text. */
  summary: string
  /** Used unless the check knows a more exact one. */
  remedy: string
  breaks?: Duty[]
  /** Fails /readyz. Never set it for something that a user can cause, who could then take every node out of service. */
  unready?: true
  /** Finding it reads the disk or asks the network, which a running node does only for `doctor`. */
  onDemand?: true
}

const entry =
  (severity: Severity) =>
  (name: string, summary: string, remedy: string, more: Partial<Entry> = {}): Entry => ({
    name,
    severity,
    summary,
    remedy,
    ...more
  })
const [problem, warning, note] = [entry('problem'), entry('warning'), entry('note')]

// biome-ignore format: a table
const PROGRESS = {
  'starting': note('node', 'the node is starting',
    'wait until it has checked its state, and executed a ledger',
    { breaks: ['requests'], unready: true }),
  'stopping': note('node', 'the node is stopping',
    'use another node until it has started again',
    { breaks: ['requests', 'reads'], unready: true }),
  'catching-up': note('node', 'the node is catching up with its network',
    'wait; if it stays behind, give it a faster machine or link',
    { breaks: ['requests'], unready: true }),
  'no-quorum': problem('node', 'the node reaches too few validators to close a ledger',
    'start the validators that do not vote, or make this node reach them',
    { breaks: ['requests'], unready: true }),
  'stalled': problem('node', 'enough validators are connected, but no ledger closes',
    'repair the validators that do not vote; if none is named, read the log of each',
    { breaks: ['requests'], unready: true }),
  'too-few-votes': problem('quorum', 'too few validators vote to close the next ledger',
    'run `hp-p2p status` on each validator',
    { breaks: ['requests'] }),
  'forked': problem('chain', 'the node is on a chain that its validators have abandoned',
    'see "A node on another chain" in docs/recovery.md',
    { breaks: ['requests', 'reads', 'votes', 'webhooks'], unready: true }),
  'removed': problem('role', 'the node was removed from the validators of a closed network',
    'stop the node if it is no longer wanted. Otherwise keep it running, and let a validator run `hp-p2p peers admit` with its key, or a quorum `hp-p2p unl add`',
    { breaks: ['requests', 'reads', 'votes', 'webhooks'], unready: true }),
  'candidate-absent': warning('validators', 'a node that is approved as a validator has not connected',
    'start that node, or compare the key with the one that its owner has. `hp-p2p unl remove` withdraws the approval of a wrong key'),
  'peer-forked': warning('chain', 'a peer is on another chain',
    'run `hp-p2p doctor` on that peer'),
  'restore-waits': warning('chain', 'the restored node waits for observers that may have a newer backup',
    'start those observers, or expel them',
    { breaks: ['requests', 'votes'] }),
  'restore-holds': warning('restore', 'admitted nodes or integrations from a restored backup wait for the operator',
    'run `hp-p2p peers admit` for each node and `hp-p2p integration renew` for each integration, or remove it'),
  'recovery-pending': problem('recovery', 'the nodes do not follow the same recovery',
    'see "A lost quorum" in docs/recovery.md'),
  'not-voting': warning('not voting', 'this validator does not vote',
    'keep the other validators running; `hp-p2p status` names the reason',
    { breaks: ['votes'] }),
  'validator-not-voting': warning('not voting', 'another validator does not vote',
    'start it, or run `hp-p2p status` there'),
  'validator-slow': warning('slow', 'ledgers close without waiting for a slow or distant validator',
    'if it is a warning, give it more CPU time, a faster disk or a direct link'),
  'validator-equivocates': warning('validators', 'a validator has signed conflicting proposals or votes',
    'ask its operator whether its key runs twice; if not, remove it with `hp-p2p unl remove`. Others can check its files in hist/evidence with `hp-p2p verify --evidence`. Move them away to end this warning'),
  'validator-signed-again': note('validators', 'a validator has signed twice for a ledger that needed every vote',
    'nothing, if it was restored or lost data at that ledger. Otherwise ask its operator who else has its key. The evidence stays in hist/evidence'),
  'no-spare-validator': warning('quorum', 'the network halts if one more validator fails',
    'bring back the validators that do not vote'),
  'upgrade-pending': warning('upgrade', 'some validators keep the network on an older protocol',
    'see docs/updating.md'),
  'weak-key': warning('role', 'a validator has a key whose votes cannot count',
    'remove it with `hp-p2p unl remove`'),
  'duplicate-key': warning('key', 'two nodes use one key',
    'stop one of them'),
}

// biome-ignore format: a table
const CLOCKS = {
  'clock-wrong': warning('clock', "the node's clock differs from its network's",
    'set the clock of this machine by NTP (`timedatectl set-ntp true`)'),
  'peer-clock-wrong': warning('clock', "a peer's clock differs from this node's",
    'compare `date -u` on both machines, and set the wrong clock by NTP (`timedatectl set-ntp true`)'),
  'agreed-time-ahead': warning('agreed time', 'the time in the ledgers is ahead of the clocks',
    'wait, and keep all clocks set by NTP'),
}

// biome-ignore format: a table
const NETWORK = {
  'no-peers': warning('role', 'the node has not met the rest of its network',
    'correct `peers` in hp.cfg, or run `hp-p2p peers connect`'),
  'validator-unreached': warning('validators', 'the node has no connection to a validator',
    '`hp-p2p peers` shows for each what was tried, and the remedy'),
  'validator-banned': warning('bans', 'the node has banned a validator',
    '`hp-p2p peers unban` lets a peer in again'),
  'no-peer-port': warning('ports', 'the node has no port for peers',
    'set `peerport` or `tcpport`, unless all traffic with peers should go through relays'),
  'unreachable': warning('reachable', 'no peer can dial the node, even through a relay',
    'forward the peer ports on the router and set `announce`, or name nodes to go through in `relays`'),
  'announce-unconfirmed': warning('reachable', 'peers connect through an address other than the announced one',
    'if this node has moved, put its current address into `announce` in hp.cfg, and restart it',
    { onDemand: true }),
  'single-relay': warning('survives', 'the network depends on one relay',
    'run a second node that the others can dial'),
  'proxy-invalid': note('proxy', 'the proxy setting cannot be used',
    'if peers or webhooks need the proxy, correct HTTPS_PROXY and restart the node'),
  'proxy-refused': warning('proxy', 'the proxy refuses the password of the node',
    'correct the password in HTTPS_PROXY (for a service, in /etc/hp-p2p/proxy.env), and restart the node'),
  'network-open': warning('network', 'strangers can fetch data that is meant to be private',
    'admit the observers, set `restrict` in hp.cfg on every node, and restart each'),
  'certificate-expiring': warning('certificate', 'the TLS certificate for users expires soon',
    'renew it'),
  'certificate-invalid': problem('certificate', 'the TLS certificate for users is not valid now',
    'renew it, or correct the clock',
    { breaks: ['requests', 'reads'] }),
  'domain-misrouted': problem('domain', 'the reverse proxy does not lead to the node',
    'run `sudo hp-p2p service install` again',
    { breaks: ['requests', 'reads'], onDemand: true }),
}

// biome-ignore format: a table
const PROGRAM = {
  'program-missing': problem('contract', 'the node cannot install the deployed program',
    "connect a peer that has it, and let the node's user write to bin/",
    { breaks: ['requests', 'reads', 'votes'] }),
  'interpreter-missing': problem('contract', 'the program or its interpreter is not installed on the node',
    'install it for all users of this machine; for a container, add it to PACKAGES and build the image again',
    { breaks: ['requests', 'reads', 'votes'], unready: true }),
  'adapter-outdated': problem('program', "the program's adapter is too old for this node",
    'run `hp-p2p check` on the project, and deploy it again',
    { breaks: ['requests', 'reads'] }),
  'contract-fails': problem('contract', 'the contract keeps failing',
    'read `hp-p2p logs`, and deploy a corrected program',
    { breaks: ['requests'] }),
  'execution-failed': warning('contract', 'the last execution failed, or was not agreed',
    '`hp-p2p replay` runs it again'),
  'results-differ': warning('results', 'nodes have had different results since this one started',
    'see "When results differ" in docs/testing.md'),
  'party-line-silent': note('party line', 'an execution has waited on the party line for silent validators',
    'run `hp-p2p status` on the named validators, and start those that are down'),
  'party-line-late': note('party line', 'the node was late for the party line, and has copied the agreed result',
    'wait; if it stays late, give it a faster machine or link'),
  'party-line-rejected': warning('party line', "`party.collect` rejects a validator's value, such as its signature",
    "check that validator's signing key and its `hp-p2p logs`, and stop no other validator meanwhile"),
  'program-fault': warning('program', 'a job, `onLedger` or a migration fails',
    'read `hp-p2p logs`, and deploy a corrected program'),
  'grant-missing': warning('program', 'the program asks for more than the node grants',
    'see "Grant what a program asks for" in docs/operation.md'),
  'program-unpublished': problem('program', 'joining nodes cannot get the program from this node',
    'correct the named file, or let them join through another node',
    { onDemand: true }),
  'late-save': warning('late saves', 'an adapted server writes after it has responded',
    'see "Late writes" in docs/adapters.md'),
  'lost-memory': note('server memory', 'an adapted server was restarted, so whatever it kept only in memory is gone',
    'let it keep its sessions and data in the state'),
  'lost-write': warning('lost writes', 'an adapted server has saved after a read, and that write was thrown away',
    'add the path of the GET to `writes` in contract.json'),
  'no-agreed-world': warning('agreed world', 'an adapted program runs without the agreed clock and random bytes',
    'run `hp-p2p check` on this machine'),
  'requests-fail': warning('requests', 'most recent requests have failed',
    'see `hp-p2p requests --failed`, and deploy a corrected program',
    { breaks: ['requests'] }),
  'reads-fail': warning('reads', 'most recent reads have failed',
    'read `hp-p2p logs`, and what the contract has written in log/reads',
    { breaks: ['reads'] }),
  'reads-off': note('reads', 'the operator has turned reads off',
    'if users should read here, remove `reads` from hp.cfg and restart the node',
    { breaks: ['reads'] }),
  'reads-unconfined': warning('reads', 'the node serves no reads, because its contract is not confined',
    'turn the sandbox on, or set "reads": "on" in hp.cfg if the contract obeys "readonly", as the libraries do; then restart the node',
    { breaks: ['reads'] }),
  'no-sandbox': warning('sandbox', 'the contract runs without a sandbox',
    'install bubblewrap (bwrap), allow user namespaces, and restart the node'),
  'sandbox-path-ignored': warning('sandbox', 'the sandbox leaves out a path that it was given',
    'change `sandboxpaths` in hp.cfg, and restart the node'),
  'no-process-limit': warning('processes', "the kernel does not limit the contract's processes",
    'install bubblewrap, or run the node as a service'),
}

// biome-ignore format: a table
const STATE = {
  'diverged': problem('state', 'the node lacks the agreed state',
    'connect a peer that has it; see docs/recovery.md if none does',
    { breaks: ['requests', 'reads', 'votes'], unready: true }),
  'state-copying': note('state', 'the node is copying the state from peers',
    'wait'),
  'state-changed': warning('state files', 'something other than the contract has changed state/',
    'exclude state/ from cleanups, and bring data in by requests or in the state/ of a new project: see "Files changed in state/" in docs/recovery.md'),
  'state-keeps-changing': problem('state files', 'the node executes nothing, because something else keeps changing state/',
    'stop the program that writes there, or give it another folder. The node then goes on by itself',
    { breaks: ['requests', 'votes'] }),
  'state-damaged': warning('state', 'a file of the state is damaged or unreadable',
    'check the disk for faults; the node repairs its copy from peers'),
}

// biome-ignore format: a table
const LEDGERS = {
  'ledger-damaged': problem('ledgers', 'a stored ledger is damaged',
    'see "A damaged ledger store" in docs/recovery.md'),
  'ledgers-lost': problem('ledgers', 'the only validator has lost its newest ledgers',
    'keep this directory; start an observer that has them, `hp-p2p restore` a backup, or begin a new network from state/: see "Deleted files" in docs/recovery.md',
    { breaks: ['requests', 'reads', 'votes'] }),
  'file-rescued': warning('files', 'a file of the running node was deleted or truncated, and its data was saved',
    'exclude cfg/, hist/ and state/ from cleanups and log rotation: only log/ holds logs'),
  'file-lost': problem('files', 'a file of the running node is lost, and cannot be written again',
    'remove the named cause before you stop the node, which may have the only copy and keeps trying'),
  'key-missing': problem('files', 'a file no longer holds a key with which the node runs',
    'before the node stops, put the file back, or run `hp-p2p backup`: see "A lost key" in docs/recovery.md'),
  'ledger-unreadable': problem('ledgers', 'the ledger store cannot be opened or read',
    'keep its files, and remove the named cause',
    { onDemand: true }),
  'ledger-repaired': warning('ledgers', 'damaged ledgers were fetched again at the start',
    'check the disk for faults; `hp-p2p ledger verify` checks all ledgers',
    { onDemand: true }),
  'journal-damaged': problem('journal', 'the vote journal cannot be read',
    'see "Lost votes" in docs/recovery.md',
    { onDemand: true }),
  'history-missing': warning('old data', 'old ledgers, answers or events are missing on this node',
    MISSING_OUTPUTS_ADVICE),
  'history-fetching': note('old data', 'the node is fetching old ledgers, answers or events',
    'keep the nodes that have them running until it has finished'),
  'history-unchecked': note('old data', 'the node has not yet checked that it has all old answers and events',
    'wait for that before you retire another node'),
  'history-gap': note('old data', 'the node lacks ledgers that its `history` covers',
    'keep a node that has them, or give `hp-p2p ledger import` a backup or an export'),
  'history-at-risk': warning('history', 'fewer than two nodes keep the full history',
    'add a node with `join --history full`, or keep backups'),
  'history-mismatch': warning('history', 'nodes erase old data after different times',
    'agree with the other operators on one `history` in hp.cfg'),
}

// biome-ignore format: a table
const LIMITS = {
  'file-limit-near': warning('limits', 'a file of the state has reached 80 % of its size limit',
    'raise `contractfilebytes` to the same value on every node, and restart them one at a time'),
  'state-limit-near': warning('limits', "the contract's files have reached 80 % of their disk limit",
    'raise `contractstatebytes` to the same value on every node, and restart them one at a time'),
  'state-maximum-near': warning('limits', 'the state has reached 80 % of the most files or bytes that it can hold',
    'no setting raises this: let the contract delete old files, or move small ones into its database'),
  'watch-limit-near': warning('limits', "the state needs 80 % of the node's inotify watches, or more",
    'raise `fs.inotify.max_user_watches` on the host, and restart the node'),
  'disk-limit-near': warning('limits', 'the node needs 80 % of the disk that it can get, or more',
    'enlarge the disk, or set `history` to fewer days, which deletes older ledgers for good'),
  'no-room-for-reads': warning('limits', 'the node has too little disk space for reads',
    'make room, or enlarge the disk; reads resume by themselves',
    { breaks: ['reads'] }),
  'backup-limit-near': warning('limits', 'the backups need 80 % of their disk, or more',
    'enlarge that disk, lower `--keep`, or use `--restic`; the next backup clears this warning'),
  'private-limit-near': warning('limits', 'the node has 80 % of the private files that a backup can hold, or more',
    "no setting raises this: move caches and other needless files out of the node's directory, and make a backup"),
  'config-limit-near': warning('limits', 'the config has changed nearly as often as a joining node accepts',
    'no setting raises this: change it less often, and keep a full history, from which `join --history full` still works'),
  'receipt-limit-near': warning('limits', 'the validators have changed nearly as often as a receipt can prove',
    'no setting raises this: change them less often, and move a validator with its key instead of replacing it'),
  'checkpoint-limit-near': note('limits', 'the state is outgrowing the checkpoints for `replay`',
    'raise `historystate` on the node where you replay, or set it to 0'),
}

// biome-ignore format: a table
const BACKUPS = {
  'no-backup': note('backup', 'no backup of the last two days is recorded',
    'run `hp-p2p backup` each night'),
  'backup-failed': warning('backup', 'the last backup failed',
    'remove the cause, and make a backup again',
    { breaks: ['backups'] }),
  'backup-disk-small': warning('backup', 'fewer backups fit than should be kept',
    'give the backups a larger disk'),
  'no-backup-copy': note('backup copy', 'no backup is recorded on another machine',
    'give the backup the option `--restic`, or `--recipient` and `--copy-to`'),
  'backup-copy-failed': warning('backup copy', 'the last copy of a backup failed',
    'check the destination and its password, and make a backup again',
    { breaks: ['backups'] }),
  'backup-copy-old': warning('backup copy', 'no copy of a backup has arrived for two days',
    'check the job that copies them',
    { breaks: ['backups'] }),
}

// biome-ignore format: a table
const WEBHOOKS = {
  'api-call-public': warning('integration', 'an event made no API call, because it was not addressed to the integration',
    "let the contract use `emitTo` with the integration's public key; the next such call on that topic clears this warning, as does a week without such an event"),
  'integration-differs': warning('integration', 'the two nodes of a shared integration disagree about it',
    'run `hp-p2p integration export` at the node that is right, and `import` at the other'),
  'integration-alone': warning('integration', 'the other node of a shared integration does not answer',
    'start that node, or connect the two'),
  'webhook-failing': warning('webhook', 'a delivery fails, and is being retried',
    'repair the receiver; `hp-p2p integration resume` retries at once',
    { breaks: ['webhooks'] }),
  'webhook-lagging': warning('webhook', 'events have waited for over a minute',
    'make the receiver answer faster',
    { breaks: ['webhooks'] }),
  'webhook-not-found': warning('webhook', 'the last three or more API calls all ended with 404 or 405',
    'correct the URL or the method with `hp-p2p integration edit`',
    { breaks: ['webhooks'] }),
  'webhook-stopped': problem('webhook', 'a webhook waits for its operator',
    'bring the receiver up to date, and run `hp-p2p integration resume`',
    { breaks: ['webhooks'] }),
}

// biome-ignore format: a table
const MACHINE = {
  'cannot-start': problem('node', 'the node cannot start, or does not answer',
    'read `hp-p2p logs`, remove the cause, and start the node',
    { breaks: ['requests', 'reads', 'votes', 'webhooks'] }),
  'port-unavailable': problem('ports', 'a port of the node cannot be opened',
    'free the port, or choose another in hp.cfg',
    { onDemand: true }),
  'config-invalid': problem('hp.cfg', 'a setting would make the next start fail',
    'correct the setting or the path that is named',
    { onDemand: true }),
  'config-suspect': warning('hp.cfg', 'a setting probably does not do what was intended',
    'if you change it, restart the node'),
  'key-exposed': warning('secret key', 'other users of the machine can read the secret key',
    '`chmod 600` its file'),
  'disk-low': warning('disk space', 'the disk is running out of space or inodes',
    'make room, move the directory, or set `history` to fewer days, which deletes older ledgers for good'),
  'disk-slow': warning('disk speed', 'the disk is slow to make writes durable',
    'each ledger waits for several such writes: use an SSD, or a disk with a battery-backed cache',
    { onDemand: true }),
  'disk-unwritable': problem('disk speed', "the node directory cannot be written",
    'check its owner, its mode and its mount',
    { onDemand: true }),
  'file-system-unfit': warning('file system', 'the file system cannot hold every state',
    'keep the whole directory on a local file system such as ext4'),
  'few-open-files': warning('open files', 'the limit on open files is low',
    'raise it before the node starts: `ulimit -n 65536`, or LimitNOFILE= in a systemd unit'),
  'unsupported-runtime': problem('Node.js', 'this operating system is not supported',
    'run nodes on Linux or macOS'),
  'slow-hashing': warning('hashing', 'the native hash library is missing',
    'reinstall hp-p2p, and restart the node'),
  'unexpected-error': warning('errors', 'the node has survived an unexpected error within a day',
    'please report it with its lines from `hp-p2p logs`, and restart the node if something hangs'),
}

/** By the headings of the manual. */
export const SECTIONS: Record<string, Record<string, Entry>> = {
  Consensus: PROGRESS,
  Clocks: CLOCKS,
  Network: NETWORK,
  Program: PROGRAM,
  State: STATE,
  'Ledgers and history': LEDGERS,
  'Limits of growth': LIMITS,
  Backups: BACKUPS,
  Webhooks: WEBHOOKS,
  'Machine and settings': MACHINE
}

export const CATALOGUE = {
  ...PROGRESS,
  ...CLOCKS,
  ...NETWORK,
  ...PROGRAM,
  ...STATE,
  ...LEDGERS,
  ...LIMITS,
  ...BACKUPS,
  ...WEBHOOKS,
  ...MACHINE
}

export type Code = keyof typeof CATALOGUE
