/** What a browser carries from a server's responses into its next requests. `check` needs it to get past a login. */
import { CookieJar } from './cookie-jar.js'
import { HiddenFields } from './hidden-fields.js'
import type { HttpRequest, HttpResponse } from './message.js'

export class Visitor {
  readonly #jar = new CookieJar()
  readonly #fields = new HiddenFields()

  /** @param page the target of the request that got this response */
  take(page: string, response: HttpResponse): void {
    this.#jar.take(response)
    this.#fields.take(page, response)
  }

  /** Returns the same object if there is nothing to add. */
  addTo(request: HttpRequest): HttpRequest {
    return this.#jar.addTo(this.#fields.addTo(request))
  }
}
