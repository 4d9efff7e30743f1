/** What a browser carries from a server's responses into its next requests. `check` needs it to get past a login. */

import { headerOf, hostOf, OVER_TLS } from '../../../../../adapters/http/headers.ts'
import type { HttpRequest, HttpResponse } from '../../../../../adapters/http/message.ts'
import type { ProfilingVisitor } from '../../../../../adapters/profile.ts'
import { CookieJar } from './cookie-jar.ts'
import { HiddenFields } from './hidden-fields.ts'

/** Frameworks such as SvelteKit refuse a form without this header. */
function withOrigin(request: HttpRequest): HttpRequest {
  const { method, headers } = request
  const isForm = /^(application\/x-www-form-urlencoded|multipart\/form-data)/i.test(
    headerOf(headers, 'content-type') ?? ''
  )
  if (method === 'GET' || !isForm || headerOf(headers, 'origin') !== undefined) return request
  const scheme = headerOf(headers, OVER_TLS[0]) === OVER_TLS[1] ? 'https' : 'http'
  return { ...request, headers: [...headers, ['origin', `${scheme}://${hostOf(headers)}`]] }
}

export class Visitor implements ProfilingVisitor {
  readonly #jar = new CookieJar()
  readonly #fields = new HiddenFields()

  take(page: string, response: HttpResponse): void {
    this.#jar.take(response)
    this.#fields.take(page, response)
  }

  /** Returns the same object if there is nothing to add. */
  addTo(request: HttpRequest): HttpRequest {
    return this.#jar.addTo(this.#fields.addTo(withOrigin(request)))
  }
}
