/**
 * The table of all keys of hp.cfg, a node's configuration file, with their types, ranges, defaults and documentation.
 * The parser, the JSON schema and the reference manual are all derived from it. A key with the scope 'network' goes
 * into the genesis, and must be equal on all nodes of a new network. Any other key concerns only this node.
 */

import { CONFIG_RANGES, type ConfigRange, LIMITS } from '../base/codec/limits.ts'
import { WIRE } from '../base/model/wire.ts'
import { DEFAULT_LIMITS as DEFAULT_PEER_LIMITS, DEFAULT_REACH } from '../network/limits.ts'
import { contractKeys } from './contract-keys.ts'
import { hotpocketKeys } from './hotpocket-keys.ts'
import { nameKey, namesKey } from './names.ts'
import { binsettings } from './program-settings.ts'
import { readKeys } from './read-keys.ts'
import {
  addressKey,
  argumentsKey,
  bytesKey,
  hashesKey,
  hexKey,
  historyKey,
  type IntegerOptions,
  integerKey,
  type KeySpec,
  networksKey,
  originsKey,
  peersKey,
  portKey,
  publicKeysKey,
  stunKey,
  switchKey,
  type TextOptions,
  textKey,
  unlKey,
  versionKey,
  wordKey
} from './specs.ts'
import type { LogLevel } from './types.ts'
import { DEFAULT_USER_LIMITS, INT32_MAX } from './user-limits.ts'

const MIB = 1024 * 1024
export const LOG_LEVELS: readonly LogLevel[] = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent']

/** The contract id of a network that names none, such as a prototype's. The UNL still tells networks apart. */
export const DEFAULT_CONTRACT_ID = 'hotpocket'

export const DEFAULT_HP_PORT = 8081

/** Agreed numbers have the ranges and defaults that every node checks. */
function agreed({ min, max, default: fallback }: ConfigRange) {
  return { min, max, fallback, scope: 'network' as const }
}

const connectionsKey = (options: Omit<IntegerOptions, 'unit'>) =>
  integerKey({ ...options, unit: 'a number of connections' })
const pathKey = (options: Pick<TextOptions, 'fallback' | 'doc'>) => textKey({ ...options, what: 'a path', max: 4096 })

/** The keys that the first Hot Pocket, the prototype, already had. */
const prototypeKeys = {
  hotpocket: versionKey({ doc: 'Version of the file format. Leave it as it is.' }),
  pubkey: hexKey({ bytes: 32, doc: 'The node’s public key, in hex.' }),
  seckey: hexKey({
    bytes: 64,
    secret: true,
    doc: 'The node’s secret key, in hex: the seed, then the public key. Whoever has it can vote as this node.'
  }),
  keytype: wordKey({ words: ['ed25519'], fallback: 'ed25519', doc: 'The signature algorithm. Only one is supported.' }),
  binary: pathKey({
    fallback: undefined,
    doc: 'The contract’s executable: an absolute path, a path relative to the node directory, or a name on PATH. Under the interface `hotpocket` it is the first `bin_path`, which is agreed and relative to state/.'
  }),
  binargs: argumentsKey({ doc: 'The arguments of `binary`: an array, or a string that is split on spaces.' }),
  peers: peersKey({
    max: 1024,
    doc: 'Addresses of nodes to connect to. One reachable node is enough, because it names the others.'
  }),
  unl: unlKey({
    max: LIMITS.validators,
    scope: 'network',
    doc: 'The public keys of the initial validators, 1 to 128.'
  }),
  ip: addressKey({
    fallback: '0.0.0.0',
    doc: 'The address on which the node listens for peers and users. `0.0.0.0` listens on IPv4. `::`, which `new` and `join` write, listens on IPv6 too if the machine has it.'
  }),
  peerport: portKey({ fallback: 22860, doc: 'The WebSocket port for peers. 0 or null disables it.' }),
  roundtime: integerKey({
    ...agreed(CONFIG_RANGES.roundtimeMs),
    unit: 'a number of milliseconds',
    doc: 'Time between ledgers while no user sends anything, in ms. `new` writes 45000 for an adapted program, and for a project that needs no idle ledgers.'
  }),
  pubport: portKey({ fallback: 8080, doc: 'The port for users, over WebSocket and HTTP. 0 or null disables it.' }),
  pubmaxsize: bytesKey({
    min: 1,
    max: 64 * MIB,
    fallback: DEFAULT_USER_LIMITS.messageBytes,
    doc: 'The largest message or HTTP body that a user may send, in bytes. A new hp.cfg sets 6 MiB.'
  }),
  pubmaxcpm: integerKey({
    min: 0,
    max: INT32_MAX,
    fallback: DEFAULT_USER_LIMITS.messagesPerMinute,
    unit: 'a number of messages',
    doc: 'Maximum messages per minute from one user. Requests that share a signature count as one. The node slows down a user who sends more. 0 means no limit.'
  })
}

const networkKeys = {
  contractid: textKey({
    what: 'a string',
    max: LIMITS.contractIdBytes,
    fallback: DEFAULT_CONTRACT_ID,
    scope: 'network',
    doc: 'A name for the network. Two networks that are otherwise identical need different names, or they accept each other’s ledgers.'
  }),
  interface: wordKey({
    words: ['fdlist', 'hotpocket'],
    fallback: 'fdlist',
    scope: 'network',
    doc: 'How the node talks to the contract: `fdlist`, or `hotpocket` for a contract of HotPocket 0.6.'
  }),
  unsignedinputs: wordKey({
    words: ['auto', 'on', 'off'],
    fallback: 'auto',
    scope: 'network',
    doc: 'Whether the network accepts unsigned inputs: `on`, `off` or `auto`, which is on for `fdlist` and off for `hotpocket`. It cannot change after the first start.'
  }),
  wireversion: integerKey({
    min: WIRE.oldest,
    max: WIRE.newest,
    fallback: WIRE.oldest,
    unit: 'a wire version',
    scope: 'network',
    doc: 'The wire protocol version with which the network was founded. `new` writes the newest. The network raises its own version automatically, so never change this key.'
  }),
  minroundtime: integerKey({
    ...agreed(CONFIG_RANGES.minRoundtimeMs),
    unit: 'a number of milliseconds',
    doc: 'Shortest time between ledgers, in ms. It must not exceed `roundtime`.'
  }),
  threshold: integerKey({
    ...agreed(CONFIG_RANGES.threshold),
    unit: 'a percentage',
    doc: 'Percentage of the validators that must vote to close a ledger, 67 to 100.'
  }),
  ledgerbytes: bytesKey({
    ...agreed(CONFIG_RANGES.ledgerInputBytes),
    doc: 'Maximum bytes of input per ledger. Further inputs wait for the next ledger.'
  }),
  useroutputbytes: bytesKey({
    ...agreed(CONFIG_RANGES.userOutputBytes),
    doc: 'Bytes that one execution may write to one user.'
  }),
  outputbytes: bytesKey({
    ...agreed(CONFIG_RANGES.ledgerOutputBytes),
    doc: 'Bytes that one execution may write to all users together.'
  }),
  nplbytes: bytesKey({
    ...agreed(CONFIG_RANGES.nplBytes),
    doc: 'Bytes that one node’s contract may send to the others in one execution, over the party line.'
  }),
  exectimeout: integerKey({
    ...agreed(CONFIG_RANGES.execTimeoutMs),
    unit: 'a number of milliseconds',
    doc: 'Time after which an execution is stopped and fails, in ms.'
  }),
  listeners: integerKey({
    ...agreed(CONFIG_RANGES.listeners),
    unit: 'a number of users',
    doc: 'How many connected users the contract can write to although they sent nothing. Each adds work to every ledger.'
  }),
  strictanswers: integerKey({
    ...agreed(CONFIG_RANGES.strictAnswers),
    unit: 'a switch',
    doc: 'With 1, answers stay final with as many dishonest validators as the ledgers do. `new` writes 1. With 0, some networks answer one ledger sooner, such as those of five or six validators.'
  })
}

const nodeKeys = {
  seckeyfile: pathKey({
    fallback: null,
    doc: 'A file with the node’s secret key, in place of `seckey`. `pubkey` may then be left out.'
  }),
  tcpport: portKey({ fallback: null, doc: 'An additional peer port, over plain TCP.' }),
  announce: peersKey({
    max: 64,
    doc: 'The addresses that other nodes are told to connect to, such as a forwarded port. By default the node names those on which it listens.'
  }),
  peermaxconns: connectionsKey({
    min: 1,
    max: 65_536,
    fallback: DEFAULT_PEER_LIMITS.maxConnections,
    doc: 'Maximum peer connections.'
  }),
  peermaxaddrconns: connectionsKey({
    min: 1,
    max: 65_536,
    fallback: DEFAULT_PEER_LIMITS.maxConnectionsPerAddress,
    doc: 'Maximum peer connections from one IP address.'
  }),
  peermaxpending: connectionsKey({
    min: 1,
    max: 65_536,
    fallback: DEFAULT_PEER_LIMITS.maxPendingConnections,
    doc: 'Maximum concurrent peer handshakes.'
  }),
  restrict: switchKey({
    fallback: false,
    doc: 'Close the network: take only the validators, the nodes that they admit, and those in `observers`. `new` turns it on, and `join` takes it from the network.'
  }),
  observers: publicKeysKey({
    max: 1024,
    doc: 'The public keys of the nodes that `restrict` admits besides the validators and the nodes that they admit.'
  }),
  name: nameKey,
  names: namesKey,
  reachability: wordKey({
    words: ['auto', 'public', 'private'],
    fallback: DEFAULT_REACH.reachability,
    doc: 'Whether other nodes can connect to this one: `public`, `private` (it then announces its relays) or `auto` (it asks its peers).'
  }),
  relay: wordKey({
    words: ['auto', 'on', 'off'],
    fallback: DEFAULT_REACH.relay,
    doc: 'Whether this node relays for nodes that cannot dial each other: `on`, `off` or `auto`, which is on while the node is public.'
  }),
  relays: peersKey({
    max: 64,
    doc: 'The relays through which others may reach this node. If the list is empty, it uses any.'
  }),
  relaycount: integerKey({
    min: 0,
    max: 8,
    fallback: DEFAULT_REACH.relayCount,
    unit: 'a number of relays',
    doc: 'How many relays this node keeps ready. It takes more only for a validator that it cannot reach otherwise. 0 means none at all.'
  }),
  upnp: wordKey({
    words: ['auto', 'on', 'off'],
    fallback: 'auto',
    doc: 'Whether to ask the router to forward the peer ports, by UPnP or NAT-PMP: `on`, `off` or `auto`, which is on while the node is private.'
  }),
  mdns: switchKey({ fallback: false, doc: 'Find peers on the local network by mDNS.' }),
  webrtc: switchKey({
    fallback: false,
    doc: 'Connect directly to nodes behind another NAT. This needs the package `@libp2p/webrtc`.'
  }),
  stun: stunKey({ max: 16, doc: 'STUN servers for WebRTC, as `host:port`.' }),
  history: historyKey({
    doc: 'Which ledgers the node keeps: `full`, those of a time such as `30d` or `6 months`, or a number from 16. It always keeps the newest 192, for peers that return.'
  }),
  recoveries: hashesKey({
    max: LIMITS.recoveries,
    doc: 'The hashes of the recoveries that this node accepts. `hp-p2p recover` writes them.'
  }),
  historystate: bytesKey({
    min: 0,
    max: 2 ** 48,
    fallback: 64 * MIB,
    doc: 'Bytes of disk space for copies of earlier states, from which `hp-p2p replay` starts. The undo log of recent ledgers takes up to a quarter more.'
  }),
  shareresults: switchKey({
    fallback: true,
    doc: 'Let validators and the nodes in `observers` read this node’s recent results, to find out why theirs differ.'
  }),
  adminport: portKey({ fallback: null, doc: 'The HTTP port for health checks, metrics and the console.' }),
  adminip: addressKey({
    fallback: '127.0.0.1',
    doc: 'The address on which `adminport` listens. That port is not encrypted.'
  }),
  loglevel: wordKey({
    words: LOG_LEVELS,
    fallback: 'info',
    doc: 'The lowest level that is logged: `trace`, `debug`, `info`, `warn`, `error` or `fatal`. `silent` logs nothing.'
  }),
  hpport: portKey({
    fallback: null,
    doc: `The port for HotPocket 0.6 clients, over wss and ws. Under the interface hotpocket the default is ${DEFAULT_HP_PORT}. 0 disables it.`
  }),
  pubcert: pathKey({
    fallback: null,
    doc: 'A PEM file with a certificate chain, which turns on wss and https. The node loads a renewed file within a minute.'
  }),
  pubkeyfile: pathKey({
    fallback: null,
    doc: 'A PEM file with the private key of `pubcert`.'
  }),
  pubproxies: networksKey({
    max: 256,
    doc: 'Addresses or networks of your reverse proxies. From these, the node takes a user’s address out of `X-Forwarded-For`.'
  }),
  pubhttp: switchKey({ fallback: true, doc: 'Serve the HTTP API and the program’s page on `pubport`.' }),
  puborigins: originsKey({
    max: 256,
    doc: 'The origins whose web pages may use the users’ ports. If the list is empty, all may, but only local pages may call a node as localhost.'
  }),
  pubmaxrefused: integerKey({
    min: 0,
    max: 2 ** 40,
    fallback: 32 * 1024 * 1024,
    unit: 'a number of bytes',
    doc: 'Maximum bytes a day that strangers’ refused requests add to the history through this node. 0 means no limit.'
  }),
  pubmaxconns: connectionsKey({
    min: 1,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.connections,
    doc: 'Maximum user connections.'
  }),
  pubmaxaddrconns: connectionsKey({
    min: 1,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.connectionsPerAddress,
    doc: 'Maximum user connections from one address.'
  }),
  pubmaxconnrate: connectionsKey({
    min: 0,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.connectionsPerSecond,
    doc: 'Maximum new connections per second. Bursts of up to `pubmaxconns` are allowed. 0 means no limit.'
  }),
  pubmaxaddrconnrate: connectionsKey({
    min: 0,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.addressConnectionsPerSecond,
    doc: 'Maximum new connections per second from one address. Bursts of up to `pubmaxaddrconns` are allowed. 0 means no limit.'
  }),
  pubmaxhandshakes: connectionsKey({
    min: 1,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.pendingHandshakes,
    doc: 'Maximum unauthenticated connections. Beyond that, the oldest is closed.'
  }),
  pubmaxuserconns: connectionsKey({
    min: 1,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.connectionsPerUser,
    doc: 'Maximum connections per user key.'
  }),
  pubmaxbuffer: bytesKey({
    min: 1,
    max: 1024 * MIB,
    fallback: DEFAULT_USER_LIMITS.bufferedBytes,
    doc: 'Maximum bytes buffered for a slow reader. Beyond that, the node disconnects the user.'
  }),
  pubmaxallbuffers: bytesKey({
    min: 1,
    max: 64 * 1024 * MIB,
    fallback: DEFAULT_USER_LIMITS.totalBufferedBytes,
    doc: 'Bytes that the node buffers for all users, in both directions. Beyond that, it closes the connections that hold the most. The default is at most an eighth of the memory.'
  })
}

/** Every key of hp.cfg. */
export const CONFIG_KEYS = {
  ...prototypeKeys,
  ...networkKeys,
  ...nodeKeys,
  binsettings,
  ...contractKeys,
  ...readKeys,
  ...hotpocketKeys
}

export type ConfigKey = keyof typeof CONFIG_KEYS
/** hp.cfg as it is read: each key with its value or its default. */
export type RawConfig = { [K in ConfigKey]: (typeof CONFIG_KEYS)[K] extends KeySpec<infer T> ? T : never }

export const CONFIG_KEY_NAMES = Object.keys(CONFIG_KEYS) as ConfigKey[]
