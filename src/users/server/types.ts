/** The options and the status of `UserServer`. */
import type { Logger } from 'pino'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import type { UserLimits } from '../../config/user-limits.ts'
import type { HttpService, HttpStatus } from '../http/types.ts'
import type { TlsFiles } from './port.ts'
import type { InputHandler, UserProtocol } from './user-protocol.ts'

export interface HotPocketPort {
  port: number
  tls: TlsFiles
  protocol: UserProtocol
}

export interface UserServerOptions {
  host: string
  /** 0 takes a free port. With null, only `hotPocket` listens. */
  port: number | null
  /** If given, the server speaks wss://. */
  tls?: TlsFiles
  /** The second port, which speaks wss:// and ws://. All limits count the users of both ports together. */
  hotPocket?: HotPocketPort
  /** The addresses and networks of the proxies that may name their clients. */
  proxies?: readonly string[] | undefined
  /** The name of the node's service. Requests that a proxy has meant for another service are refused. */
  serviceName?: string | undefined
  /** A local proxy adds TLS. `port` then listens on the loopback, and `hotPocket` speaks only wss://. */
  isProxied?: boolean | undefined
  /** The origins of the web pages that may use the ports. */
  origins?: readonly string[] | undefined
  /** What `port` serves beside WebSockets. */
  http?: HttpService | undefined
  networkId: Hash
  nodeKey: PublicKey
  /** The recoveries that the node accepts. Each challenge names them. */
  recoveries?: readonly Hash[] | undefined
  limits: UserLimits
  log: Logger
  onInput: InputHandler
  /** Backpressure: if this returns true, the user's connections are not read until `readOn` releases them. */
  isCrowded?: (user: PublicKey) => boolean
  /** True if the user sends a stream of inputs, of which no more can be proposed before the next `readOn`. */
  isEarly?: (user: PublicKey) => boolean
  /** True while users wait for answers from this node. Defaults to false. */
  isBusy?: () => boolean
  /** The list of `users()` changed. */
  onUsersChanged?: () => void
  /** Clock, ms since the epoch. */
  now?: () => number
  /** The wire protocol of `port`. It defaults to the main protocol in websocket/protocol.ts. */
  protocol?: UserProtocol
}

export interface UserServerStatus {
  protocol: string
  listening: boolean
  address: string | null
  /** The URL of the second port, while it listens. */
  hotPocketAddress?: string
  /** Connections of known users. */
  connections: number
  users: number
  /** Users whose connections are paused by backpressure. */
  heldUsers: number
  pendingHandshakes: number
  /** Unsent bytes, and bytes of incomplete messages. */
  bufferedBytes: number
  /** This counter and the following ones run from the server's start. */
  inputsTaken: number
  inputsRefused: number
  outputsSent: number
  /** Connections refused by the rate limits. */
  connectionsRefused: number
  /** Connections closed by the server since the start, by close code. */
  closedByCode: Record<string, number>
  /** Absent if the port serves no HTTP. */
  http?: HttpStatus
}
