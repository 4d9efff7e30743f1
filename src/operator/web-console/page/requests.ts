/** The console page's client for the node's API (../api.ts). Views do not call it to read: see loading.tsx. */
import { QueryError, type QueryReader, type QueryRequest, readQueryAnswer } from '../../admin-api/query.ts'

export const SESSION = 'session'
const QUERY_PATH = 'v1/state/query'

/** The status is 0 when the node did not answer. */
export class CallError extends Error {
  readonly status: number
  /** True if the same call may succeed in a moment. */
  readonly isTransient

  constructor(status: number, message: string, isTransient = status === 0 || status >= 500) {
    super(message)
    this.status = status
    this.isTransient = isTransient
  }
}

interface RequestOptions {
  body?: object
  token?: string
  timeoutMs?: number
  signal?: AbortSignal | undefined
}

/** Sends a GET request, or a POST request if there is a body. */
export function request<T>(path: string, options: RequestOptions = {}): Promise<T> {
  return call(path, options, (response) => response.json())
}

/** Runs a query on the state. Returns whether its `limit` has left rows out. */
export function query(body: QueryRequest, reader: QueryReader, signal?: AbortSignal): Promise<boolean> {
  return call(QUERY_PATH, { body, signal }, (response) => readQueryAnswer(chunksOf(response), reader))
}

/** Safari cannot iterate over a stream. */
async function* chunksOf(response: Response): AsyncGenerator<Uint8Array> {
  const stream = (response.body as ReadableStream<Uint8Array>).getReader()
  for (let next = await stream.read(); !next.done; next = await stream.read()) yield next.value
}

async function call<T>(path: string, options: RequestOptions, read: (response: Response) => Promise<T>): Promise<T> {
  const { body, token = sessionStorage.getItem(SESSION), timeoutMs = 60_000 } = options
  const headers = { 'content-type': 'application/json', ...(token ? { authorization: `Bearer ${token}` } : {}) }
  const post = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }
  const ending = new AbortController()
  const timer = setTimeout(() => ending.abort(), timeoutMs)
  options.signal?.addEventListener('abort', () => ending.abort())
  try {
    // Under the page's policy of no referrer, some browsers would send `Origin: null`, which the node refuses.
    const response = await fetch(`api/${path}`, {
      headers,
      referrerPolicy: 'same-origin',
      signal: ending.signal,
      ...post
    })
    if (response.ok) return await read(response)
    // The node runs few queries at once, and a cancelled one takes a moment to end.
    const isBusy = path === QUERY_PATH && response.status === 409
    throw new CallError(response.status, (await response.json()).error, isBusy || undefined)
  } catch (error) {
    throw error instanceof CallError || error instanceof QueryError
      ? error
      : new CallError(0, 'the node does not answer')
  } finally {
    clearTimeout(timer)
  }
}

/** Exchanges the one-time link in the address, if there is one, for a session of this tab. */
export async function signIn(): Promise<void> {
  const token = /^#link=([\w-]+)/.exec(location.hash)?.[1]
  if (token === undefined) return
  history.replaceState(null, '', location.pathname)
  const { session } = await request<{ session: string }>('sign-in', { body: {}, token })
  sessionStorage.setItem(SESSION, session)
}

/** The tab forgets its session at once, whether or not the node answers. */
export function signOut(): Promise<unknown> {
  const revoked = request('sign-out', { body: {} })
  sessionStorage.removeItem(SESSION)
  return revoked
}
