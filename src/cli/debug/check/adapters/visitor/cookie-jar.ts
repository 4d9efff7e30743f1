/** `check` sends a server's cookies back, as a browser would. Otherwise no input would get past a login. */
import type { HttpRequest, HttpResponse } from '../../../../../adapters/http/message.js'

/** Servers delete a cookie by giving it no time, or a date in the first year of Unix time. */
const DELETES = /^\s*(max-age=\s*(0|-\d+)\s*$|expires=.*\b1970\b)/i

/** A check has one site and lasts only seconds, so a cookie's domain, path and life are not kept. */
export class CookieJar {
  readonly #values = new Map<string, string>()

  take({ headers }: HttpResponse): void {
    for (const [header, text] of headers) {
      const [pair = '', ...attributes] = text.split(';')
      const at = pair.indexOf('=')
      if (header !== 'set-cookie' || at < 0) continue
      const name = pair.slice(0, at).trim()
      if (attributes.some((each) => DELETES.test(each))) this.#values.delete(name)
      else this.#values.set(name, pair.slice(at + 1).trim())
    }
  }

  /** A request that brings its own cookies is returned as it is. */
  addTo(request: HttpRequest): HttpRequest {
    if (this.#values.size === 0 || request.headers.some(([name]) => name === 'cookie')) return request
    const cookies = [...this.#values].map(([name, value]) => `${name}=${value}`).join('; ')
    return { ...request, headers: [...request.headers, ['cookie', cookies]] }
  }
}
