/**
 * The JSON API behind the operator's web console. `hp-p2p console` prints a link with a one-time token, which the page
 * exchanges here for a session. Without a session, a visitor gets at most the public overview. operations.ts lists what
 * a session may do.
 */
import type { IncomingMessage } from 'node:http'
import type { Logger } from 'pino'
import { readBody } from '../admin-api/server.ts'
import { CHANGES, findRead } from './operations.ts'
import { isFromOtherOrigin } from './origin.ts'
import { LINK_MS, SESSION_MS, Tokens } from './sessions.ts'
import type { ConsoleSource, Snapshot } from './types.ts'

export class ConsoleError extends Error {
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
    this.name = 'HttpError'
  }
}

/**
 * Answers the page's requests. The session travels in the Authorization header, which no other site can make a browser
 * send. A cookie would also go to every other port of this host.
 */
export class ConsoleApi {
  readonly links = new Tokens(LINK_MS)
  readonly sessions = new Tokens(SESSION_MS)
  readonly #source: ConsoleSource
  readonly #hasReaders: boolean
  readonly #log: Logger

  /** @param hasReaders whether the overview is shown without signing in */
  constructor(source: ConsoleSource, hasReaders: boolean, log: Logger) {
    this.#source = source
    this.#hasReaders = hasReaders
    this.#log = log
  }

  /**
   * @param path the part after /api
   * @param signal aborted when nobody waits for the answer any more
   */
  async answer(request: IncomingMessage, path: string, signal: AbortSignal): Promise<unknown> {
    if (isFromOtherOrigin(request.headers)) {
      throw new ConsoleError(
        403,
        'the console refuses requests from other sites; if it is behind your own proxy, let the proxy set X-Forwarded-Host'
      )
    }
    const token = /^Bearer (\S+)$/.exec(request.headers.authorization ?? '')?.[1] ?? ''
    const isOperator = this.sessions.has(token)
    const isPost = request.method === 'POST'
    if (isPost && path === '/sign-in') return this.#signIn(token, request)
    if (!isPost && path === '/snapshot' && (isOperator || this.#hasReaders)) return await this.#snapshot(isOperator)
    if (!isOperator) throw new ConsoleError(401, 'sign in with the link that `hp-p2p console` prints')
    if (isPost && path === '/sign-out') return this.sessions.revoke(token)
    const change = isPost ? CHANGES.get(path) : undefined
    if (change !== undefined) return await change(this.#source, await readBody(request), signal)
    const read = isPost ? undefined : findRead(path)
    if (read !== undefined) return await read(this.#source)
    throw new ConsoleError(404, 'there is no such path')
  }

  #signIn(link: string, request: IncomingMessage): { session: string } {
    if (!this.links.revoke(link)) {
      throw new ConsoleError(401, 'this link has already been used or has expired: run `hp-p2p console` for a new one')
    }
    this.#log.info(`an operator signed in from ${request.socket.remoteAddress}`)
    return { session: this.sessions.issue() }
  }

  async #snapshot(isOperator: boolean): Promise<Snapshot> {
    const overview = await this.#source.overview()
    if (isOperator) return { overview, details: await this.#source.details() }
    // Like a condition's cause, the reason for holding an approval back tells of other nodes' software and settings.
    return {
      overview: { ...overview, pending: overview.pending.map(({ heldBack, ...change }) => change) },
      details: null
    }
  }
}
