/** A visitor's browser. It keeps cookies for all ports of the host, as real ones do, and notes each answer. */
import { setTimeout as delay } from 'node:timers/promises'

const REQUEST_TIMEOUT_MS = 120_000
/** A read may meet a server that is still starting. */
const READ_TRIES = 4
const PATIENT_TRIES = 60
/** The node's answer to a write that takes long. It names the key with which a repetition cannot run twice. */
const CANCELLED = /^\{"error":"cancelled".*Idempotency-Key: ([\w-]+)/
/** The answer for the page at which a node finds out that its server, having been killed, lacks the others' memory. */
const OUTVOTED = '{"error":"answers_missing"'
const READS = ['GET', 'PROPFIND']

export interface Sent {
  headers?: Record<string, string>
  json?: unknown
  form?: Record<string, string>
  body?: string | Buffer<ArrayBuffer> | FormData
}

export interface Answer {
  status: number
  bytes: Buffer
  text: string
  /** Returns the pattern's first group in the body. */
  find(pattern: RegExp): string
}

/** What lasts from one request of a visit to the next. */
export class Session {
  readonly isPatient: boolean
  readonly cookies = new Map<string, string>()
  /** Sent with each request, such as a token. */
  readonly headers: Record<string, string> = {}
  /** What a visit has learned, such as the address of its upload. */
  readonly known = new Map<string, string>()

  /** @param isPatient keeps asking for an answer that is slow to come, as on an overloaded machine */
  constructor(isPatient = false) {
    this.isPatient = isPatient
  }

  /** Takes over another's login. */
  copy({ cookies, headers, known }: Session): void {
    for (const [name, value] of cookies) this.cookies.set(name, value)
    for (const [name, value] of known) this.known.set(name, value)
    Object.assign(this.headers, headers)
  }
}

function encode({ json, form, body }: Sent): { body: RequestInit['body']; type: Record<string, string> } {
  if (json !== undefined) return { body: JSON.stringify(json), type: { 'content-type': 'application/json' } }
  return { body: form === undefined ? (body ?? null) : new URLSearchParams(form), type: {} }
}

export class Browser {
  readonly origin: string
  readonly session: Session
  /** The method, status and media type of each exchange. Paths are left out, because they hold random ids. */
  readonly seen: string[] = []
  /** The time from each request to the end of its answer, added up. */
  waitedMs = 0
  /** How many requests have gone through a ledger. A node gives each of those a key. */
  ledgers = 0

  constructor(origin: string, session: Session) {
    this.origin = origin
    this.session = session
  }

  /** @throws unless the answer has the expected status */
  async send(method: string, path: string, expected: number, sent: Sent = {}): Promise<Answer> {
    const startMs = performance.now()
    const { response, bytes } = await this.#ask(method, path, sent)
    this.waitedMs += performance.now() - startMs
    const [{ status, headers }, text] = [response, bytes.toString()]
    if (headers.has('idempotency-key')) this.ledgers++
    for (const cookie of headers.getSetCookie()) {
      const [, name = '', value = ''] = /^([^=]*)=([^;]*)/.exec(cookie) ?? []
      if (/max-age=0\b/i.test(cookie)) this.session.cookies.delete(name)
      else this.session.cookies.set(name, value)
    }
    // The node gives a body without a type the type that browsers would assume.
    const type = bytes.length === 0 ? 'empty' : (headers.get('content-type') ?? 'application/octet-stream')
    this.seen.push(`${method} ${status} ${type}`)
    const fail = (what: string): never => {
      throw new Error(`${method} ${path} ${what}: ${text.replace(/\s+/g, ' ').slice(0, 300)}`)
    }
    if (status !== expected) fail(`gave ${status}, not ${expected}`)
    return { status, bytes, text, find: (pattern) => pattern.exec(text)?.[1] ?? fail(`lacks ${pattern}`) }
  }

  get(path: string): Promise<Answer> {
    return this.send('GET', path, 200)
  }

  async #ask(method: string, path: string, sent: Sent, tries = 1): Promise<{ response: Response; bytes: Buffer }> {
    const { isPatient } = this.session
    const response = await this.#fetch(method, path, sent)
    const bytes = Buffer.from(await response.arrayBuffer())
    const key = isPatient && response.status === 504 ? CANCELLED.exec(bytes.toString())?.[1] : undefined
    const isReloaded = READS.includes(method) && (response.status === 503 || bytes.includes(OUTVOTED))
    if ((key === undefined && !isReloaded) || tries === (isPatient ? PATIENT_TRIES : READ_TRIES))
      return { response, bytes }
    await delay(1000)
    const headers = { ...sent.headers, ...(key !== undefined && { 'idempotency-key': key }) }
    return await this.#ask(method, path, { ...sent, headers }, tries + 1)
  }

  #fetch(method: string, path: string, sent: Sent): Promise<Response> {
    const { body, type } = encode(sent)
    const cookie = [...this.session.cookies].map((pair) => pair.join('=')).join('; ')
    return fetch(this.origin + path, {
      method,
      body: body ?? null,
      headers: {
        ...(cookie !== '' && { cookie }),
        ...(!READS.includes(method) && { origin: this.origin }),
        referer: this.origin + path,
        ...type,
        ...this.session.headers,
        ...sent.headers
      },
      redirect: 'manual',
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS)
    })
  }
}

/** Returns the value of a form's field in a page. */
export const fieldOf = (page: Answer, name: string): string =>
  page.find(new RegExp(`<input(?=[^>]*name="${name}")[^>]* value="([^"]*)"`))

/** A form with one file. */
export function formWith(
  field: string,
  name: string,
  bytes: Buffer<ArrayBuffer>,
  fields: Record<string, string> = {}
): FormData {
  const form = new FormData()
  for (const [key, value] of Object.entries(fields)) form.set(key, value)
  form.set(field, new Blob([bytes]), name)
  return form
}
