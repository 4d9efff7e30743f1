import { setTimeout as delay } from 'node:timers/promises'

/** What a node answers if its machine is too slow. After `cancelled`, the request may have run. */
const OVERLOADED = /^\{"error":"(busy|cancelled|read_busy|read_unavailable)"/

/** Calls a node, and asks again as the node advises if it was merely too slow. No request runs twice. */
export async function fetchPatiently(url: string | URL, init: RequestInit = {}): Promise<Response> {
  const headers = new Headers(init.headers)
  for (; ; await delay(200)) {
    const response = await fetch(url, { ...init, headers })
    const error = response.status >= 503 ? OVERLOADED.exec(await response.clone().text())?.[1] : undefined
    if (error === undefined) return response
    if (error !== 'cancelled') continue
    const key = response.headers.get('idempotency-key')
    if (key === null) return response
    headers.set('idempotency-key', key)
  }
}
