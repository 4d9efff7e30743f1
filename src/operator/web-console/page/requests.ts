/** The console page's client for the node's API (../api.ts): requests, signing in and out, and polling. */
import { useEffect, useState } from 'preact/hooks'
import { QueryError, type QueryReader, type QueryRequest, readQueryAnswer } from '../../admin-api/query.js'

const SESSION = 'session'
const POLL_MS = 1000
const POLL_TIMEOUT_MS = 5000

/** The status is 0 when the node did not answer. */
export class CallError extends Error {
  constructor(
    readonly status: number,
    message: string
  ) {
    super(message)
  }
}

interface RequestOptions {
  body?: object
  token?: string
  timeoutMs?: number
}

/** Sends a GET request, or a POST request if there is a body. */
export function request<T>(path: string, options: RequestOptions = {}): Promise<T> {
  return call(path, options, (response) => response.json())
}

/** Runs a query on the state. Returns whether its `limit` has left rows out. */
export function query(body: QueryRequest, reader: QueryReader): Promise<boolean> {
  return call('v1/state/query', { body }, (response) => readQueryAnswer(chunksOf(response), reader))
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
  const timeout = new AbortController()
  const timer = setTimeout(() => timeout.abort(), timeoutMs)
  try {
    // Under the page's policy of no referrer, some browsers would send `Origin: null`, which the node refuses.
    const response = await fetch(`api/${path}`, {
      headers,
      referrerPolicy: 'same-origin',
      signal: timeout.signal,
      ...post
    })
    if (!response.ok) throw new CallError(response.status, (await response.json()).error)
    return await read(response)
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

export async function signOut(): Promise<void> {
  await request('sign-out', { body: {} }).finally(() => sessionStorage.removeItem(SESSION))
  location.reload()
}

/** Fetches a path once a second while the tab is visible. The last value outlives an error. */
export function usePolled<T>(path: string, isPaused = false): { value?: T; error?: CallError } {
  const [state, setState] = useState<{ value?: T; error?: CallError }>({})
  useEffect(() => {
    let isActive = !isPaused
    const poll = async (): Promise<void> => {
      while (isActive) {
        if (!document.hidden) {
          await request<T>(path, { timeoutMs: POLL_TIMEOUT_MS }).then(
            (value) => isActive && setState({ value }),
            (error: CallError) => isActive && setState((last) => ({ ...last, error }))
          )
        }
        await new Promise((resolve) => setTimeout(resolve, POLL_MS))
      }
    }
    void poll()
    return () => {
      isActive = false
    }
  }, [path, isPaused])
  return state
}
