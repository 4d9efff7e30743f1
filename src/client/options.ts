/** The options of a client, with their defaults and their validation. */
import { BARE_ID_PROVES_NOTHING, NETWORK_ID_RULE, parseNetworkId } from '../base/model/network-id.ts'
import { HotPocketClientError } from './errors.ts'
import { type KeyPair, type KeyTools, webKeyTools } from './keys.ts'
import { type OpenWebSocket, openGlobalWebSocket } from './web-socket.ts'

/** The options of `HotPocketClient.connect`. */
export interface ClientOptions {
  /** The user's keys. By default, the client makes new ones. */
  keyPair?: KeyPair
  /**
   * The network's full id, as `hp-p2p status` shows it. The client then signs every request, and verifies the receipt of every answer.
   * The error `no_effect` needs validators' signatures too. Reads and events are verified only with `trust`.
   */
  network?: string | undefined
  /**
   * The URLs of your own nodes. The client prefers them, and believes them without receipts. At any other node, it
   * delivers only the answers, reads and events that validators have signed. `[]` verifies everywhere. It needs `network`.
   */
  trust?: readonly string[] | undefined
  /**
   * Public keys of validators that you know. A receipt then needs enough of their signatures, so former validators
   * cannot forge one.
   */
  validators?: readonly string[] | undefined
  /**
   * The recoveries that you accept, each as `SEQ:HASH`. The client refuses a node that names other ones. The default is
   * none.
   */
  recoveries?: readonly string[] | undefined
  /**
   * With true, a request expires by your own clock, and not by the node's. With false, requests go unsigned, so a node
   * can alter or repeat them.
   */
  sign?: boolean | undefined
  /**
   * An input from `send` waits for the answers to earlier requests, so that it cannot overtake them. With false, it
   * leaves at once. The default is true.
   */
  keepOrder?: boolean
  /** Closes the client when it is aborted. */
  signal?: AbortSignal
  /** With false, the client ends when it loses its connection. The default is true. */
  reconnect?: boolean
  /**
   * How long a signed request or a read waits for one node before the client tries the next. The default is 10,000. Time in
   * which a large message moves does not count.
   */
  patienceMs?: number
  /** How long a node may take to answer a new connection. The default is 10,000, or 30,000 if no other URL is left to try. */
  connectTimeoutMs?: number
  /** The first pause before a reconnect. It grows by half with each attempt. The default is 250. */
  minDelayMs?: number
  /** The longest pause before a reconnect. The default is 30,000. */
  maxDelayMs?: number
  /** `send` throws while more bytes than this wait to be sent. The default is 64 MiB. */
  maxUnsentBytes?: number
  /** Further notices to ask for: `inputs_settled`, `input_rate`, `standstill`, `jobs_running`. The default is none. */
  notices?: readonly string[]
  /** Opens the sockets, for example with your own TLS options. See `wsOpener`. */
  openWebSocket?: OpenWebSocket
  /** Makes keys and signatures, if you want to do that yourself. */
  keyTools?: KeyTools
}

/** These options have no default. */
type Unset = 'network' | 'trust' | 'validators' | 'sign'
export type Settings = Required<Omit<ClientOptions, 'keyPair' | 'signal' | Unset>> &
  Pick<ClientOptions, Unset> & {
    /** `connectTimeoutMs` once all other URLs have failed, when the cause may be a slow link. */
    lastConnectTimeoutMs: number
    /** A later id than `network`, from a trusted node. */
    newerId?: string
  }

const CLIENT_DEFAULTS: Settings = {
  reconnect: true,
  keepOrder: true,
  minDelayMs: 250,
  maxDelayMs: 30_000,
  connectTimeoutMs: 10_000,
  lastConnectTimeoutMs: 30_000,
  maxUnsentBytes: 64 * 1024 * 1024,
  patienceMs: 10_000,
  notices: [],
  recoveries: [],
  openWebSocket: openGlobalWebSocket,
  keyTools: webKeyTools
}

export function withDefaults(options: ClientOptions): Settings {
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  const settings: Settings = { ...CLIENT_DEFAULTS, ...Object.fromEntries(given) }
  settings.lastConnectTimeoutMs = options.connectTimeoutMs ?? settings.lastConnectTimeoutMs
  const { recoveries = [] } = settings
  // A proof names only its last recovery. Without numbers, the client cannot tell whether a later one has abandoned that.
  if (recoveries.length > 1 && !recoveries.every((each) => each.includes(':')))
    throw new HotPocketClientError('unaccepted_recovery', 'name each recovery as SEQ:HASH')
  if (settings.network === undefined) return settings
  const network = String(settings.network).trim().toLowerCase()
  const id = parseNetworkId(network)
  if (id === null) throw new HotPocketClientError('wrong_network', NETWORK_ID_RULE)
  if (id.named === null && settings.validators === undefined)
    throw new HotPocketClientError('wrong_network', BARE_ID_PROVES_NOTHING)
  if (settings.sign === false) throw new TypeError('`network` needs signed requests: leave out `sign: false`')
  return { ...settings, network, sign: true }
}

export function checkKeyPair({ publicKey, secretKey }: KeyPair): void {
  if (publicKey === undefined) {
    throw new HotPocketClientError(
      'bad_key',
      'keyPair is not a key pair: for a file, use `await loadOrCreateKeyFile(path)`'
    )
  }
  if (!/^[0-9a-f]{64}$/.test(publicKey)) {
    throw new HotPocketClientError('bad_key', 'publicKey must be 64 lower-case hex digits')
  }
  if (secretKey.length !== 64) {
    throw new HotPocketClientError('bad_key', 'secretKey must be 64 bytes: the seed and the public key')
  }
}
