/**
 * `check` sends the hidden fields of a page's forms back, as a browser would. A sample cannot hold a CSRF token, because
 * the server draws a new one for each session.
 */
import { Parser } from 'htmlparser2'
import { headerOf } from '../../../../../adapters/http/headers.ts'
import type { HttpRequest, HttpResponse } from '../../../../../adapters/http/message.ts'

const SITE = 'http://site'

const pathOf = (link: string, page = '/'): string =>
  URL.canParse(link, SITE + page) ? new URL(link, SITE + page).pathname : link

export class HiddenFields {
  /** The fields of the forms that were last seen, by the path that they post to. */
  readonly #forms = new Map<string, Map<string, string>>()
  /** Those of a page's first form, by the page's path. */
  readonly #ofPages = new Map<string, Map<string, string>>()

  /** @param page the target of the request that got this response */
  take(page: string, { headers, body }: HttpResponse): void {
    if (!headerOf(headers, 'content-type')?.includes('html')) return
    const forms = new Map<string, Map<string, string>>()
    let fields: Map<string, string> | null = null
    new Parser({
      onopentag: (tag, { action = '', method, name, type, value = '' }) => {
        if (tag === 'input' && name && type?.toLowerCase() === 'hidden') fields?.set(name, value)
        if (tag !== 'form') return
        // Of several forms for one path, the sample may mean any. The first is taken.
        const path = pathOf(action, page)
        fields = method?.toLowerCase() === 'post' && !forms.has(path) ? new Map() : null
        if (fields !== null) forms.set(path, fields)
      },
      onclosetag: (tag) => {
        if (tag === 'form') fields = null
      }
    }).end(body.toString())
    // A sample may post to the page itself, although its form names another address of the same handler.
    const [first] = forms.values()
    if (first !== undefined) this.#ofPages.set(pathOf(page), first)
    for (const [path, found] of forms) this.#forms.set(path, found)
  }

  /** Adds the fields that a posted form lacks. Any other request is returned as it is. */
  addTo(request: HttpRequest): HttpRequest {
    const type = headerOf(request.headers, 'content-type')
    if (request.method !== 'POST' || !type?.startsWith('application/x-www-form-urlencoded')) return request
    const given = new URLSearchParams(request.body.toString())
    const path = pathOf(request.target)
    const missing = [...(this.#forms.get(path) ?? this.#ofPages.get(path) ?? [])].filter(([name]) => !given.has(name))
    if (missing.length === 0) return request
    return { ...request, body: Buffer.concat([request.body, Buffer.from(`&${new URLSearchParams(missing)}`)]) }
  }
}
