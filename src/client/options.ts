import { HotPocketClientError } from './errors.js'
import { type KeyPair, type KeyTools, webKeyTools } from './keys.js'
import { isNetworkId } from './signed/terms.js'
import { type OpenWebSocket, openGlobalWebSocket } from './web-socket.js'

export interface ClientOptions {
  /** By default the client creates a new key pair. */
  keyPair?: KeyPair
  /** Ends the client when aborted. */
  signal?: AbortSignal
  /** False: the client ends with the first connection that is lost. Default true. */
  reconnect?: boolean
  /**
   * The first and the longest reconnect delay, in ms. The delay grows by half with each attempt. The defaults are 250
   * and 30,000.
   */
  minDelayMs?: number
  maxDelayMs?: number
  /** Time for a node to send its challenge, ms. Default 10,000. */
  connectTimeoutMs?: number
  /** `send` refuses when more bytes than this wait to be sent. Default 64 MiB. */
  maxUnsentBytes?: number
  /** The optional notices to request: `inputs_settled`, `input_rate`, `standstill`. None is requested by default. */
  notices?: readonly string[]
  /**
   * The recoveries to accept, each as `HASH` or `SEQ:HASH`. A node that does not name exactly these is refused. Default:
   * none.
   */
  recoveries?: readonly string[] | undefined
  /**
   * The network's id. The client then signs every request, and accepts only an answer whose receipt it has verified.
   * Reads, outputs, events and errors that say "no effect" remain the node's word.
   */
  network?: string | undefined
  /** The validators that you know. A receipt counts only if enough of them have signed it, so former validators can forge none. */
  validators?: readonly string[] | undefined
  /** True: a request fails where it cannot be signed. False: never sign. By default, sign wherever the network can. */
  sign?: boolean | undefined
  /** The client moves to the next node when a signed request has had no outcome for this long, ms. Default 10,000. */
  patienceMs?: number
  openWebSocket?: OpenWebSocket
  keyTools?: KeyTools
}

/** These options have no default. */
type Unset = 'network' | 'validators' | 'sign'
export type Settings = Required<Omit<ClientOptions, 'keyPair' | 'signal' | Unset>> & Pick<ClientOptions, Unset>

const CLIENT_DEFAULTS: Settings = {
  reconnect: true,
  minDelayMs: 250,
  maxDelayMs: 30_000,
  connectTimeoutMs: 10_000,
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
  if (settings.network === undefined) return settings
  const network = String(settings.network).toLowerCase()
  if (!isNetworkId(network)) throw new HotPocketClientError('wrong_network', 'a network id has 64 hex digits')
  if (settings.sign === false) throw new TypeError('`network` needs signed requests: leave out `sign: false`')
  return { ...settings, network, sign: true }
}

export function checkUrls(urls: string | string[]): string[] {
  const list = typeof urls === 'string' ? [urls] : [...urls]
  if (list.length === 0) throw new HotPocketClientError('connect_failed', 'no URL to connect to')
  for (const url of list) {
    if (!/^wss?:\/\/./.test(url) || !URL.canParse(url)) {
      throw new HotPocketClientError('connect_failed', `"${url}" is not a ws:// or wss:// URL`, { url })
    }
  }
  return list
}

export function checkKeyPair({ publicKey, secretKey }: KeyPair): void {
  if (!/^[0-9a-f]{64}$/.test(publicKey)) {
    throw new HotPocketClientError('bad_key', 'publicKey must be 64 lower-case hex digits')
  }
  if (secretKey.length !== 64) {
    throw new HotPocketClientError('bad_key', 'secretKey must be 64 bytes: the seed and the public key')
  }
}
