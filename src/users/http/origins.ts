import type { IncomingHttpHeaders } from 'node:http'
import { HttpError } from './errors.js'

const LOCAL_HOST = /^(127(\.\d{1,3}){3}|\[::1\]|([\w-]+\.)*localhost\.?)(:\d+)?$/i
const LOOPBACK = /^(127(\.\d{1,3}){3}|::1|localhost)$/i

export interface OriginOptions {
  /** The address on which the port listens. */
  host: string
  proxies?: readonly string[] | undefined
  /** `puborigins` */
  origins?: readonly string[] | undefined
}

/**
 * Checks the `Origin` and `Host` headers, which decides which web pages may use the port. The operator may list the
 * allowed origins. Without a list, a node that listens only on loopback accepts only local origins and hosts: any site
 * open in a local browser could otherwise post to it (CSRF), or reach it by DNS rebinding.
 */
export class Origins {
  readonly #listed: readonly string[]
  readonly #isLocal: boolean

  constructor({ host, proxies = [], origins = [] }: OriginOptions) {
    this.#listed = origins
    this.#isLocal = origins.length === 0 && proxies.length === 0 && LOOPBACK.test(host)
  }

  /** WebSockets obey only the operator's list, because pages of any origin could always open them. */
  allowsWebSocket(origin: string | undefined): boolean {
    return origin === undefined || this.#listed.length === 0 || this.#listed.some((one) => [origin, '*'].includes(one))
  }

  /** @throws HttpError */
  check({ origin, host, 'sec-fetch-site': site }: IncomingHttpHeaders): void {
    if (this.#isLocal && host !== undefined && !LOCAL_HOST.test(host)) {
      const remedy = 'call it as localhost, or name the proxy in pubproxies of its hp.cfg'
      throw new HttpError(403, 'foreign_host', `this node serves only its own machine: ${remedy}`)
    }
    // Under "Referrer-Policy: no-referrer", a browser hides the origin of a page's own form. No page can set the second header.
    const isOwn = origin === 'null' && site === 'same-origin' && host !== undefined
    if (!(isOwn ? [`https://${host}`, `http://${host}`] : [origin]).some((each) => this.#allows(each))) {
      const remedy = 'its operator can add the origin to puborigins in hp.cfg'
      throw new HttpError(403, 'foreign_origin', `this node does not serve pages of this origin: ${remedy}`)
    }
  }

  #allows(origin: string | undefined): boolean {
    const isForeign = this.#isLocal && origin !== undefined && !LOCAL_HOST.test(origin.replace(/^https?:\/\//, ''))
    return !isForeign && this.allowsWebSocket(origin)
  }
}
