/** `check` sends a server's cookies back, as a browser would. Otherwise no input would get past a login. */
import { parseSetCookie } from 'cookie'
import type { HttpRequest, HttpResponse } from '../../../../../adapters/http/message.ts'

/** A check has one site and lasts only seconds, so a cookie's domain, path and life are not kept. */
export class CookieJar {
  readonly #values = new Map<string, string>()

  take({ headers }: HttpResponse): void {
    for (const [header, text] of headers) {
      if (header !== 'set-cookie') continue
      const { name, value = '', maxAge, expires } = parseSetCookie(text, { decode: (given) => given })
      // The server's clock is the agreed one, so only a date in the first year of Unix time is surely past.
      if (maxAge === undefined ? expires?.getUTCFullYear() === 1970 : maxAge <= 0) this.#values.delete(name)
      else if (name !== '') this.#values.set(name, value)
    }
  }

  /** A request that brings its own cookies is returned as it is. */
  addTo(request: HttpRequest): HttpRequest {
    if (this.#values.size === 0 || request.headers.some(([name]) => name === 'cookie')) return request
    const cookies = [...this.#values].map(([name, value]) => `${name}=${value}`).join('; ')
    return { ...request, headers: [...request.headers, ['cookie', cookies]] }
  }
}
