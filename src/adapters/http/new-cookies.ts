/**
 * Finds the cookies by which a read's response may refer to something that only this server knows: a session in its
 * memory, or a key that it has drawn at its start. The server for ledgers would reject them, so the read asks for one.
 *
 * Other servers keep a whole session in its cookie, and set that anew in every response. These pages must stay reads.
 * The two kinds are told apart by repeating the request with the new cookies: only the second kind sets them again.
 * But so does a logout of the first kind, and to believe that of all pages would end everybody's session. So a name is
 * spared the test only if several tests have agreed, and none has ever shown it to be an id.
 */
import type { Header, HttpRequest, HttpResponse } from './message.ts'

/** A shorter value is a preference or a counter, and no id. */
const ID_LENGTH_MIN = 8
const NAMES_MAX = 256
const TESTS = 4
const PAIR = /^\s*([\w!#$%&'*+.^`|~-]+)\s*=\s*([^;]*)/

type Cookies = Map<string, string>

function toCookies(texts: string[]): Cookies {
  return new Map(
    texts.flatMap((text): [string, string][] => {
      const [, name, value = ''] = PAIR.exec(text) ?? []
      return name === undefined ? [] : [[name, value.trim()]]
    })
  )
}

const valuesOf = (headers: Header[], wanted: string): string[] =>
  headers.flatMap(([name, value]) => (name === wanted ? value : []))

const isDeletion = (cookie: string): boolean =>
  /;\s*max-age=(0|-\d+)\s*(;|$)/i.test(cookie) ||
  Date.parse(/;\s*expires=([^;]*)/i.exec(cookie)?.[1] ?? '') < Date.now()

const sentBy = ({ headers }: HttpRequest): Cookies => toCookies(valuesOf(headers, 'cookie').join(';').split(';'))
const setBy = ({ headers }: HttpResponse): Cookies =>
  toCookies(valuesOf(headers, 'set-cookie').filter((cookie) => !isDeletion(cookie)))

const lengthOf = (value: string): number => value.replace(/%[\da-f]{2}/gi, '%').length

export class NewCookies {
  /** How often the server has set a cookie of this name again although it had just got it. An id has -Infinity. */
  readonly #renewals = new Map<string, number>()
  /** The names that the repetition of this response's request has set again. */
  readonly #renewed = new WeakMap<HttpResponse, Cookies>()

  /** Lists the cookies of a response that are new to the caller, and not known to be set in every response. */
  find(request: HttpRequest, response: HttpResponse): string[] {
    const sent = sentBy(request)
    const isRenewed = (name: string) =>
      this.#renewed.get(response)?.has(name) || (this.#renewals.get(name) ?? 0) >= TESTS
    const isNew = ([name, value]: [string, string]) =>
      value.length >= ID_LENGTH_MIN && value !== sent.get(name) && !isRenewed(name)
    return [...setBy(response)].filter(isNew).map(([name]) => name)
  }

  /** Lists those that take the place of another id. A cookie that has got more data is longer than before. */
  findReplaced(request: HttpRequest, response: HttpResponse): string[] {
    const [sent, set] = [sentBy(request), setBy(response)]
    return this.find(request, response).filter(
      (name) => lengthOf(sent.get(name) ?? '') === lengthOf(set.get(name) ?? '')
    )
  }

  /** Repeats the request as a browser would after this response, and notes which cookies are set again. */
  async learn(
    request: HttpRequest,
    response: HttpResponse,
    send: (request: HttpRequest) => Promise<HttpResponse | null>
  ): Promise<void> {
    const set = setBy(response)
    const cookie = [...new Map([...sentBy(request), ...set])].map((pair) => pair.join('=')).join('; ')
    const others = request.headers.filter(([name]) => name !== 'cookie')
    const again = await send({ ...request, headers: [...others, ['cookie', cookie]] })
    if (again === null) return
    const renewed = setBy(again)
    this.#renewed.set(response, renewed)
    if (this.#renewals.size > NAMES_MAX) this.#renewals.clear()
    for (const name of set.keys())
      this.#renewals.set(name, renewed.has(name) ? (this.#renewals.get(name) ?? 0) + 1 : Number.NEGATIVE_INFINITY)
  }
}
