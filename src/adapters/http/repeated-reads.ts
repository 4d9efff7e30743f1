/**
 * Finds a page that makes a session or a token, such as a form's CSRF token. A server for reads would keep that in its own
 * memory, and the next POST would go to a server that has never heard of it.
 *
 * Nothing shows that a server draws random bytes, but a repetition shows their effect. So a read's response is served only
 * if the server gives the same ids a second time. Numbers, short words and their order may differ: a page that shows its
 * duration needs no ledger, and one that lists a map in random order would make the nodes differ there.
 */
import { hash } from 'node:crypto'
import { isCredentialHeader } from './credentials.ts'
import { headerOf } from './headers.ts'
import { type HttpResponse, parseResponse, WRITES } from './message.ts'

const LONG_WORD = /[\w+/-]{12,}/g
/** The node kills a slow read, so one that has taken this long is not repeated. */
const SLOW_MS = 3000
const SEEN_MAX = 4096

/** Leaves out a binary body, and the headers that may trace a request. New cookies have their own rule (read-verdict.ts). */
function textOf({ headers, body }: HttpResponse): string {
  const kept = headers.filter(([name]) => name === 'location' || (isCredentialHeader(name) && name !== 'set-cookie'))
  return [...kept.map(([, value]) => value), body.includes(0) ? '' : body.toString('latin1')].join('\n')
}

const idsIn = (text: string): Set<string> => new Set(text.match(LONG_WORD)?.filter((word) => /[a-z]/i.test(word)))

export class RepeatedReads {
  /** The hashes of earlier responses. One that comes again needs no repetition. */
  readonly #seen = new Set<string>()

  /** Returns the response of `read`, or null if it may have made an id. */
  async serve(read: () => Promise<Buffer>): Promise<Buffer | null> {
    const beganMs = performance.now()
    const message = await read()
    const response = parseResponse(message)
    // It asks for a ledger already, or is no whole page.
    if (headerOf(response.headers, WRITES[0]) !== undefined) return message
    const text = textOf(response)
    const digest = hash('sha256', text)
    if (!this.#isNew(digest)) return message
    const ids = idsIn(text)
    if (ids.size === 0) return message
    if (performance.now() - beganMs > SLOW_MS) return null
    if (ids.isSubsetOf(idsIn(textOf(parseResponse(await read()))))) return message
    // A server that counts its ids makes this one again after a restart.
    this.#seen.delete(digest)
    return null
  }

  #isNew(digest: string): boolean {
    if (this.#seen.has(digest)) return false
    if (this.#seen.size >= SEEN_MAX) this.#seen.clear()
    this.#seen.add(digest)
    return true
  }
}
