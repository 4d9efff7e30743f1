import type { IncomingHttpHeaders } from 'node:http'
import { HttpError } from './errors.ts'

const LOCAL_HOST = /^(127(\.\d{1,3}){3}|\[::1\]|([\w-]+\.)*localhost\.?)(:\d+)?$/i
/** Some browsers take these addresses for their own machine too. */
const OTHER_OWN_HOST = /^(0\.0\.0\.0|\[::\]|\[::ffff:(7f[\da-f]{2}:[\da-f]{1,4}|0:0)\])(:\d+)?$/i
const LOOPBACK = /^(127(\.\d{1,3}){3}|::1|localhost)$/i

export const FOREIGN_ORIGIN =
  'this node does not serve pages of this origin: its operator can add the origin to puborigins in hp.cfg'

export interface OriginOptions {
  /** The address on which the port listens. */
  host: string
  proxies?: readonly string[] | undefined
  /** `puborigins` */
  origins?: readonly string[] | undefined
}

const isOwnMachine = (host: string): boolean => LOCAL_HOST.test(host) || OTHER_OWN_HOST.test(host)

/**
 * Checks the `Origin` and `Host` headers, which decides which web pages may use the port, by HTTP and by WebSocket. The
 * operator may list the allowed origins. Without a list, a foreign page may do what any stranger may, but must not use its
 * visitor's browser to reach a node on that machine, which a firewall may well hide:
 *
 * - A request to a local name needs a local origin, wherever the node listens.
 * - A node that listens only on loopback has no other names, so it refuses them. That also prevents DNS rebinding.
 */
export class Origins {
  readonly #listed: readonly string[]
  readonly #hasDefaults: boolean
  readonly #isLocal: boolean

  constructor({ host, proxies = [], origins = [] }: OriginOptions) {
    this.#listed = origins
    this.#hasDefaults = origins.length === 0 && proxies.length === 0
    this.#isLocal = this.#hasDefaults && LOOPBACK.test(host)
  }

  /** @throws HttpError */
  check(headers: IncomingHttpHeaders): void {
    if (this.#isLocal && headers.host !== undefined && !LOCAL_HOST.test(headers.host)) {
      const remedy = 'call it as localhost, or name the proxy in pubproxies of its hp.cfg'
      throw new HttpError(403, 'foreign_host', `this node serves only its own machine: ${remedy}`)
    }
    if (!this.allowsOrigin(headers)) throw new HttpError(403, 'foreign_origin', FOREIGN_ORIGIN)
  }

  /** This is enough for a WebSocket, because a browser always names the page that opens one. */
  allowsOrigin({ origin, host, 'sec-fetch-site': site, 'x-forwarded-for': caller }: IncomingHttpHeaders): boolean {
    if (origin === undefined) return true
    // Under "Referrer-Policy: no-referrer", a browser hides the origin of a page's own form. No page can set the second header.
    const isOwn = origin === 'null' && site === 'same-origin' && host !== undefined
    const origins = isOwn ? [`https://${host}`, `http://${host}`] : [origin]
    if (this.#listed.length > 0) return [...origins, '*'].some((each) => this.#listed.includes(each))
    // A proxy may have rewritten Host. A foreign page cannot pose as one: its preflight request would lack the header.
    const isDirect = caller === undefined && site !== 'same-origin'
    const isForLocalPages = this.#isLocal || (this.#hasDefaults && isDirect && isOwnMachine(host ?? ''))
    const isLocalPage = (each: string) => {
      const name = each.replace(/^https?:\/\//, '')
      return LOCAL_HOST.test(name) || (!this.#isLocal && name === host)
    }
    return !isForLocalPages || origins.some(isLocalPage)
  }
}
