/**
 * `check` sends the hidden fields of a page's forms back, as a browser would. A sample cannot hold a CSRF token, because
 * the server draws a new one for each session.
 */
import { headerOf } from '../../../../../adapters/http/headers.js'
import type { HttpRequest, HttpResponse } from '../../../../../adapters/http/message.js'

/** The lengths are bounded, so that no page makes a search slow. */
const TAG = /<(form|input|\/form)\b([^<>]{0,4096})>/gi
const ATTRIBUTE = /\s([\w-]{1,32})\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s"']+))/g
const ENTITIES: Record<string, string> = { amp: '&', lt: '<', gt: '>', quot: '"' }
const SITE = 'http://site'

function decodeEntities(text: string): string {
  return text.replace(/&(?:#(\d{1,5})|#[xX]([\da-fA-F]{1,4})|(amp|lt|gt|quot));/g, (_, decimal, hex, name) =>
    name ? (ENTITIES[name] as string) : String.fromCodePoint(decimal ? Number(decimal) : Number.parseInt(hex, 16))
  )
}

function readAttributes(text: string): Map<string, string> {
  const found = [...text.matchAll(ATTRIBUTE)]
  return new Map(found.map(([, name = '', ...values]) => [name.toLowerCase(), decodeEntities(values.join(''))]))
}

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
    for (const [, tag = '', text = ''] of body.toString().matchAll(TAG)) {
      const attributes = readAttributes(text)
      const name = attributes.get('name')
      if (tag.toLowerCase() !== 'input') {
        // Of several forms for one path, the sample may mean any. The first is taken.
        const path = pathOf(attributes.get('action') ?? '', page)
        fields = attributes.get('method')?.toLowerCase() === 'post' && !forms.has(path) ? new Map() : null
        if (fields !== null) forms.set(path, fields)
      } else if (name && attributes.get('type')?.toLowerCase() === 'hidden')
        fields?.set(name, attributes.get('value') ?? '')
    }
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
