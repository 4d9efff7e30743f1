/** Starts the users' server with the node's settings, and joins it to the queue of inputs that wait for a ledger. */

import type { Logger } from 'pino'
import type { Hash } from '../../../base/model/index.ts'
import { isServiceProxied, ownServiceName } from '../../../base/util/own-service.ts'
import type { NodeConfig } from '../../../config/index.ts'
import { DEFAULT_USER_LIMITS } from '../../../config/user-limits.ts'
import type { AgreedChain, Engine } from '../../../engine/api/engine.ts'
import type { HttpService } from '../../http/types.ts'
import {
  type CallService,
  createPrototypeProtocol,
  followCertificate,
  type HotPocketPort,
  type Reads,
  type RequestTerms,
  readCertificate
} from '../../index.ts'
import { UserConditions } from '../conditions.ts'
import { RecentCalls } from '../recent-calls.ts'
import type { UserServerOptions } from '../types.ts'
import type { UserServer } from '../user-server.ts'
import { SettledCalls } from './settled-calls.ts'

const SIGNED_ONLY =
  'this network takes only signed inputs, because it was founded with `unsignedinputs` off: sign your requests, or found a network with `--unsignedinputs on`'

export interface GatewayOptions {
  config: NodeConfig
  networkId: Hash
  chain: Pick<AgreedChain, 'agreed' | 'dates'>
  engine: Engine
  programs: { readonly refusal: string | null }
  createUserServer(options: UserServerOptions): UserServer
  log: Logger
}

/** What the server offers. */
export interface UserServices {
  submitInput: Engine['submitInput']
  reads: Reads
  hotPocket: HotPocketPort | undefined
  http: HttpService
  calls: CallService[]
}

export class Gateway {
  /** Null before `listen`, and on a node that serves no users. */
  server: UserServer | null = null
  readonly conditions = new UserConditions()
  readonly recentRequests = new RecentCalls(() => this.#options.chain.agreed.program)
  readonly settledRequests: SettledCalls
  readonly #options: GatewayOptions
  #unfollowCertificate = (): void => {}

  constructor(options: GatewayOptions) {
    this.#options = options
    this.settledRequests = new SettledCalls(options.chain)
  }

  get requestTerms(): RequestTerms {
    const { networkId, chain, config, engine } = this.#options
    const { messageBytes = DEFAULT_USER_LIMITS.messageBytes } = config.users.limits ?? {}
    return {
      networkId,
      timeMs: engine.status.nextLedgerTimeMs,
      signedOnly: chain.agreed.signedOnly === true,
      inputBytes: engine.status.inputBytes,
      messageBytes,
      fits: engine.status.batchSizeFor
    }
  }

  async listen({ submitInput, reads, hotPocket, http, calls }: UserServices): Promise<void> {
    const { config, networkId, chain, engine, programs, log } = this.#options
    const { host, port, limits, tls } = config.users
    engine.openIntake()
    if (port === null && hotPocket === undefined) return
    const server = this.#options.createUserServer({
      host,
      port,
      hotPocket,
      http: config.users.isHttpOff ? undefined : { ...http, findConditions: () => this.conditions.find() },
      origins: config.users.origins,
      proxies: config.users.proxies,
      serviceName: ownServiceName(),
      isProxied: isServiceProxied(),
      ...(tls === null ? {} : { tls: await readCertificate(tls) }),
      networkId,
      nodeKey: config.keys.publicKey,
      recoveries: config.recoveries,
      limits: { ...DEFAULT_USER_LIMITS, ...limits },
      log: log.child({ part: 'users' }),
      protocol: createPrototypeProtocol(reads, calls, this.conditions),
      onInput: (sender, content) => {
        if (chain.agreed.signedOnly) return { taken: false, reason: SIGNED_ONLY }
        if (programs.refusal !== null) return { taken: false, reason: programs.refusal }
        return submitInput(sender, content)
      },
      isCrowded: engine.status.isCrowded,
      isEarly: engine.status.isEarly,
      isBusy: () => engine.status.isBusy,
      onUsersChanged: engine.usersChanged
    })
    this.server = server
    await server.start()
    if (tls === null) return
    this.#unfollowCertificate = followCertificate({ paths: tls, use: (files) => server.useCertificate(files), log })
  }

  async stop(): Promise<void> {
    this.#options.engine.closeIntake()
    this.#unfollowCertificate()
    await this.server?.stop()
  }
}
