/**
 * Decides from the `Origin` and `Host` headers which web pages may use the users' ports, by HTTP and by WebSocket.
 *
 * A foreign page may do what any stranger may, unless the operator lists the allowed origins. But it must not use its
 * visitor's browser to reach a node on that machine or network, which a firewall may well hide. It has three ways there:
 *
 * - It calls a local name. Such a request therefore needs a local origin, wherever the node listens.
 * - It points its own name at the loopback (DNS rebinding). The browser then takes the node for the page's own site, and
 *   sends no `Origin` with a GET. A request over the loopback therefore needs a `Host` that no stranger can point there.
 * - It points its name at a private address. The same rule applies to callers from such an address, but not to an API that
 *   any page may call anyway.
 *
 * A rebound page can set `X-Forwarded-For`, so only `pubproxies` tells a proxy on this machine from it.
 */

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import { isPublicIp } from '../../base/net/ip.ts'
import { TrustedProxies } from '../../base/util/rates/proxies.ts'
import { HttpError } from './errors.ts'
import { API_PREFIX } from './types.ts'

const LOCAL_HOST = /^(127(\.\d{1,3}){3}|\[::1\]|([\w-]+\.)*localhost\.?)(:\d+)?$/i
/** Some browsers take these addresses for their own machine too. */
const OTHER_OWN_HOST = /^(0\.0\.0\.0|\[::\]|\[::ffff:(7f[\da-f]{2}:[\da-f]{1,4}|0:0)\])(:\d+)?$/i
const LOOPBACK = /^((::ffff:)?127(\.\d{1,3}){3}|::1|localhost)$/i

/** No stranger can register a name below these. */
const PRIVATE_DOMAIN = /\.(local|localdomain|internal|lan|home|home\.arpa|corp|test|svc)\.?$/

const FOREIGN_ORIGIN =
  'this node does not serve pages of this origin: its operator can add the origin to puborigins in hp.cfg'
const FOREIGN_HOST =
  'this node refuses an unknown host name from its own machine or a private network, to prevent DNS rebinding: call it as localhost or by its address, add its origin to puborigins, or list your reverse proxy in its hp.cfg, as in "pubproxies": ["127.0.0.1"]'

export interface OriginOptions {
  /** The address on which the port listens. */
  host: string
  proxies?: readonly string[] | undefined
  /** `puborigins` */
  origins?: readonly string[] | undefined
}

const isOwnMachine = (host: string): boolean => LOCAL_HOST.test(host) || OTHER_OWN_HOST.test(host)

/** Returns the name or address in a `Host` header or an origin. */
const nameIn = (host: string): string => host.replace(/^\w+:\/\/|:\d+$|[[\]]/g, '').toLowerCase()

export class Origins {
  readonly #listed: readonly string[]
  readonly #proxies: TrustedProxies | null
  /** True if nothing but this machine can call the node. */
  readonly #isLocal: boolean

  constructor({ host, proxies = [], origins = [] }: OriginOptions) {
    this.#listed = origins
    this.#proxies = proxies.length > 0 ? new TrustedProxies(proxies) : null
    this.#isLocal = proxies.length === 0 && LOOPBACK.test(host)
  }

  /** Returns the refusal of a request, or null. The opening of a WebSocket has no `path`. */
  findRefusal(request: Pick<IncomingMessage, 'headers' | 'socket'>, path = API_PREFIX): HttpError | null {
    const { headers, socket } = request
    const isProxy = this.#proxies?.has(socket.remoteAddress ?? '') === true
    if (!isProxy && this.#mayBeRebound(request, path)) return new HttpError(403, 'foreign_host', FOREIGN_HOST)
    return this.#allowsOrigin(headers, isProxy) ? null : new HttpError(403, 'foreign_origin', FOREIGN_ORIGIN)
  }

  #mayBeRebound({ headers, socket }: Pick<IncomingMessage, 'headers' | 'socket'>, path: string): boolean {
    const { host, origin, upgrade } = headers
    // Under TLS, the browser has checked the name against the node's certificate.
    if (host === undefined || 'encrypted' in socket) return false
    // A browser always names the page that opens a WebSocket.
    if (upgrade !== undefined && origin === undefined) return false
    const name = nameIn(host)
    if (LOCAL_HOST.test(host) || isIP(name) !== 0) return false
    // Public names have a dot. The machine's own name often resolves to the loopback.
    if (!this.#isLocal && !name.includes('.')) return false
    if (!LOOPBACK.test(socket.localAddress ?? '')) {
      // A list refuses the origin of a rebound page by itself.
      const isHarmless = this.#listed.length > 0 ? origin !== undefined : path.startsWith(API_PREFIX)
      if (isHarmless || PRIVATE_DOMAIN.test(name) || isPublicIp(socket.remoteAddress ?? '')) return false
    }
    return !this.#listed.some((each) => each === '*' || nameIn(each) === name)
  }

  #allowsOrigin(headers: IncomingHttpHeaders, isProxy: boolean): boolean {
    const { origin, host, 'sec-fetch-site': site, 'x-forwarded-for': caller } = headers
    if (origin === undefined) return true
    // Under "Referrer-Policy: no-referrer", a browser hides the origin of a page's own form. No page can set the second header.
    const isOwn = origin === 'null' && site === 'same-origin' && host !== undefined
    const origins = isOwn ? [`https://${host}`, `http://${host}`] : [origin]
    if (this.#listed.length > 0) return [...origins, '*'].some((each) => this.#listed.includes(each))
    // A proxy may have rewritten Host. A foreign page cannot pose as one: its preflight request would lack the header.
    const isDirect = !isProxy && caller === undefined && site !== 'same-origin'
    const isForLocalPages = this.#isLocal || (isDirect && isOwnMachine(host ?? ''))
    const isLocalPage = (each: string) => {
      const name = each.replace(/^https?:\/\//, '')
      return LOCAL_HOST.test(name) || (!this.#isLocal && name === host)
    }
    return !isForLocalPages || origins.some(isLocalPage)
  }
}
