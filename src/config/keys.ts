import { CONFIG_RANGES, type ConfigRange, LIMITS } from '../codec/limits.js'
import { WIRE } from '../model/wire.js'
import { DEFAULT_LIMITS as DEFAULT_PEER_LIMITS, DEFAULT_REACH } from '../network/limits.js'
import { DEFAULT_USER_LIMITS } from '../users/limits.js'
import { contractKeys } from './contract-keys.js'
import { hotpocketKeys } from './hotpocket-keys.js'
import { namesKey } from './names.js'
import { binsettings } from './program-settings.js'
import { readKeys } from './read-keys.js'
import {
  addressKey,
  argumentsKey,
  hashesKey,
  hexKey,
  historyKey,
  integerKey,
  type KeySpec,
  networksKey,
  originsKey,
  peersKey,
  portKey,
  publicKeysKey,
  stunKey,
  switchKey,
  textKey,
  unlKey,
  versionKey,
  wordKey
} from './specs.js'
import type { LogLevel } from './types.js'

const MIB = 1024 * 1024
/** The largest value that the user server supports. It stands for no limit. */
export const INT32_MAX = 2 ** 31 - 1
export const LOG_LEVELS: readonly LogLevel[] = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent']

/** The contract id of a network that names none, such as a prototype's. The UNL still tells networks apart. */
const DEFAULT_CONTRACT_ID = 'hotpocket'

export const DEFAULT_HP_PORT = 8081

/** Agreed numbers have the ranges and defaults that every node checks. */
function agreed(range: ConfigRange): { min: number; max: number; fallback: number } {
  return { min: range.min, max: range.max, fallback: range.default }
}

const prototypeKeys = {
  hotpocket: versionKey({ doc: 'File format version.' }),
  pubkey: hexKey({ bytes: 32, doc: 'The node’s public key.' }),
  seckey: hexKey({
    bytes: 64,
    secret: true,
    doc: 'Secret key in hex: seed, then public key.'
  }),
  keytype: wordKey({ words: ['ed25519'], fallback: 'ed25519', doc: 'Signature algorithm.' }),
  binary: textKey({
    what: 'a path',
    max: 4096,
    fallback: undefined,
    doc: 'The executable: absolute, relative to the contract directory, or else a name on PATH. For `hotpocket` it is the first `bin_path`: agreed, and relative to state/.'
  }),
  binargs: argumentsKey({ doc: 'Arguments of `binary`: an array, or a string split on spaces.' }),
  peers: peersKey({
    max: 1024,
    doc: 'Addresses to dial. One reachable node is enough.'
  }),
  unl: unlKey({
    max: LIMITS.validators,
    scope: 'network',
    doc: 'Public keys of the initial validators, 1 to 128.'
  }),
  ip: addressKey({ fallback: '0.0.0.0', doc: 'Bind address for peers and users; `::` for IPv6 and IPv4.' }),
  peerport: portKey({ fallback: 22860, doc: 'WebSocket port for peers; 0 or null for off.' }),
  roundtime: integerKey({
    ...agreed(CONFIG_RANGES.roundtimeMs),
    unit: 'a number of milliseconds',
    scope: 'network',
    doc: 'Time between idle ledgers, ms.'
  }),
  pubport: portKey({ fallback: 8080, doc: 'Port for users, WebSocket and HTTP; 0 or null for off.' }),
  pubmaxsize: integerKey({
    min: 1,
    max: 64 * MIB,
    fallback: DEFAULT_USER_LIMITS.messageBytes,
    unit: 'a number of bytes',
    doc: 'Bytes per message.'
  }),
  pubmaxcpm: integerKey({
    min: 0,
    max: INT32_MAX,
    fallback: DEFAULT_USER_LIMITS.messagesPerMinute,
    unit: 'a number of messages',
    doc: 'Messages of one user a minute; more are slowed. 0 for no limit.'
  })
}

const networkKeys = {
  contractid: textKey({
    what: 'a text',
    max: LIMITS.contractIdBytes,
    fallback: DEFAULT_CONTRACT_ID,
    scope: 'network',
    doc: 'A name that keeps otherwise identical networks from accepting each other’s ledgers.'
  }),
  interface: wordKey({
    words: ['fdlist', 'hotpocket'],
    fallback: 'fdlist',
    scope: 'network',
    doc: '`fdlist`, or `hotpocket` for HotPocket 0.6 contracts.'
  }),
  unsignedinputs: wordKey({
    words: ['auto', 'on', 'off'],
    fallback: 'auto',
    scope: 'network',
    doc: 'Accept unsigned inputs: `on`, `off`, or `auto` (only for `fdlist`). It cannot change after the first start.'
  }),
  wireversion: integerKey({
    min: WIRE.oldest,
    max: WIRE.newest,
    fallback: WIRE.oldest,
    unit: 'a wire version',
    scope: 'network',
    doc: 'Initial wire version, which rises by itself.'
  }),
  minroundtime: integerKey({
    ...agreed(CONFIG_RANGES.minRoundtimeMs),
    unit: 'a number of milliseconds',
    scope: 'network',
    doc: 'Shortest time between ledgers, ms; at most `roundtime`.'
  }),
  threshold: integerKey({
    ...agreed(CONFIG_RANGES.threshold),
    unit: 'a percentage',
    scope: 'network',
    doc: 'Percent of the UNL that closes a ledger, 67 to 100. Less would allow forks.'
  }),
  ledgerbytes: integerKey({
    ...agreed(CONFIG_RANGES.ledgerInputBytes),
    unit: 'a number of bytes',
    scope: 'network',
    doc: 'Input bytes per ledger; the rest waits.'
  }),
  useroutputbytes: integerKey({
    ...agreed(CONFIG_RANGES.userOutputBytes),
    unit: 'a number of bytes',
    scope: 'network',
    doc: 'Output bytes per user and execution.'
  }),
  outputbytes: integerKey({
    ...agreed(CONFIG_RANGES.ledgerOutputBytes),
    unit: 'a number of bytes',
    scope: 'network',
    doc: 'Total output bytes per execution.'
  }),
  nplbytes: integerKey({
    ...agreed(CONFIG_RANGES.nplBytes),
    unit: 'a number of bytes',
    scope: 'network',
    doc: 'Party line bytes per node and execution.'
  }),
  exectimeout: integerKey({
    ...agreed(CONFIG_RANGES.execTimeoutMs),
    unit: 'a number of milliseconds',
    scope: 'network',
    doc: 'Wall time limit per execution, ms.'
  }),
  listeners: integerKey({
    ...agreed(CONFIG_RANGES.listeners),
    unit: 'a number of users',
    scope: 'network',
    doc: 'Idle users that the contract can write to. Each adds work to every ledger.'
  })
}

const nodeKeys = {
  tcpport: portKey({ fallback: null, doc: 'Additional TCP port for peers.' }),
  announce: peersKey({
    max: 64,
    doc: 'Addresses to advertise instead of the bound ones.'
  }),
  peermaxconns: integerKey({
    min: 1,
    max: 65_536,
    fallback: DEFAULT_PEER_LIMITS.maxConnections,
    unit: 'a number of connections',
    doc: 'Total peer connections.'
  }),
  peermaxaddrconns: integerKey({
    min: 1,
    max: 65_536,
    fallback: DEFAULT_PEER_LIMITS.maxConnectionsPerAddress,
    unit: 'a number of connections',
    doc: 'Peer connections per IP address.'
  }),
  peermaxpending: integerKey({
    min: 1,
    max: 65_536,
    fallback: DEFAULT_PEER_LIMITS.maxPendingConnections,
    unit: 'a number of connections',
    doc: 'Unfinished peer handshakes.'
  }),
  restrict: switchKey({
    fallback: false,
    doc: 'Admit only validators and `observers`.'
  }),
  observers: publicKeysKey({
    max: 1024,
    doc: 'Other public keys that `restrict` admits.'
  }),
  names: namesKey,
  reachability: wordKey({
    words: ['auto', 'public', 'private'],
    fallback: DEFAULT_REACH.reachability,
    doc: '`public` (can be dialled), `private` (uses relays), or `auto` (asks peers).'
  }),
  relay: wordKey({
    words: ['auto', 'on', 'off'],
    fallback: DEFAULT_REACH.relay,
    doc: 'Relay for other nodes: `on`, `off`, or `auto` (when public).'
  }),
  relays: peersKey({
    max: 64,
    doc: 'Relays to use when private; empty for any.'
  }),
  relaycount: integerKey({
    min: 0,
    max: 8,
    fallback: DEFAULT_REACH.relayCount,
    unit: 'a number of relays',
    doc: 'Relays to use at once; 0 for none.'
  }),
  upnp: wordKey({
    words: ['auto', 'on', 'off'],
    fallback: 'auto',
    doc: 'Map peer ports by UPnP or NAT-PMP: `on`, `off`, or `auto` (when private).'
  }),
  mdns: switchKey({ fallback: false, doc: 'Discover peers on the local network.' }),
  webrtc: switchKey({
    fallback: false,
    doc: 'Connect across two NATs; needs `@libp2p/webrtc`.'
  }),
  stun: stunKey({ max: 16, doc: 'STUN servers for WebRTC, as `host:port`.' }),
  history: historyKey({
    doc: 'Ledgers to keep: `full`, or a number from 16. The newest 192 are always kept, for returning peers.'
  }),
  recoveries: hashesKey({
    max: LIMITS.recoveries,
    doc: 'Hashes of the recoveries that this node accepts. `hp-p2p recover` writes them.'
  }),
  historystate: integerKey({
    min: 0,
    max: 2 ** 48,
    fallback: 64 * MIB,
    unit: 'a number of bytes',
    doc: 'Bytes for the earlier states that `replay` needs.'
  }),
  shareresults: switchKey({
    fallback: true,
    doc: 'Let validators and `observers` compare recent results.'
  }),
  adminport: portKey({ fallback: null, doc: 'HTTP port for metrics and console.' }),
  adminip: addressKey({ fallback: '127.0.0.1', doc: 'Bind address of `adminport`, which is not encrypted.' }),
  loglevel: wordKey({ words: LOG_LEVELS, fallback: 'info', doc: 'Lowest severity that is logged.' }),
  hpport: portKey({
    fallback: null,
    doc: `Port for HotPocket 0.6 clients, wss and ws; 0 for off. The default is ${DEFAULT_HP_PORT} under the interface hotpocket.`
  }),
  pubcert: textKey({
    what: 'a path',
    max: 4096,
    fallback: null,
    doc: 'Certificate chain (PEM) that enables wss and https. Renewals are loaded within a minute.'
  }),
  pubkeyfile: textKey({ what: 'a path', max: 4096, fallback: null, doc: 'Private key (PEM) of `pubcert`.' }),
  pubproxies: networksKey({
    max: 256,
    doc: 'Addresses or networks of the proxies whose `X-Forwarded-For` names a user’s address.'
  }),
  pubhttp: switchKey({ fallback: true, doc: 'Serve the HTTP API and the program’s page on `pubport`.' }),
  puborigins: originsKey({
    max: 256,
    doc: 'The only origins whose web pages may use the users’ ports. If empty, all may, but a node on the loopback serves HTTP only to local pages.'
  }),
  pubmaxconns: integerKey({
    min: 1,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.connections,
    unit: 'a number of connections',
    doc: 'Total user connections.'
  }),
  pubmaxaddrconns: integerKey({
    min: 1,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.connectionsPerAddress,
    unit: 'a number of connections',
    doc: 'User connections per address.'
  }),
  pubmaxconnrate: integerKey({
    min: 0,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.connectionsPerSecond,
    unit: 'a number of connections',
    doc: 'New connections a second, after a burst of `pubmaxconns`; 0 for no limit.'
  }),
  pubmaxaddrconnrate: integerKey({
    min: 0,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.addressConnectionsPerSecond,
    unit: 'a number of connections',
    doc: 'New connections a second per address, after a burst of `pubmaxaddrconns`; 0 for no limit.'
  }),
  pubmaxhandshakes: integerKey({
    min: 1,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.pendingHandshakes,
    unit: 'a number of connections',
    doc: 'Unanswered challenges.'
  }),
  pubmaxuserconns: integerKey({
    min: 1,
    max: 1e6,
    fallback: DEFAULT_USER_LIMITS.connectionsPerUser,
    unit: 'a number of connections',
    doc: 'Connections per user.'
  }),
  pubmaxbuffer: integerKey({
    min: 1,
    max: 1024 * MIB,
    fallback: DEFAULT_USER_LIMITS.bufferedBytes,
    unit: 'a number of bytes',
    doc: 'Bytes queued for a slow reader before it is disconnected.'
  }),
  pubmaxallbuffers: integerKey({
    min: 1,
    max: 64 * 1024 * MIB,
    fallback: DEFAULT_USER_LIMITS.totalBufferedBytes,
    unit: 'a number of bytes',
    doc: 'Bytes buffered for all users, in both directions, before the largest holders are disconnected.'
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
