/**
 * A service worker that lets a page open while its node is down. The page holds its user's key, so it must not be loaded
 * from another node instead.
 *
 * - The node is asked first for every page, and any answer wins, except a server error or a 404. Traefik, for one,
 *   answers 404 while its container is down.
 * - The worker answers only for the page and its files. Firefox ends a worker after a minute, and with it every download
 *   that it has answered. Navigation preload is off, because the browser would then send all other navigations twice.
 * - A login proxy redirects only what looks like a navigation, and a worker's `fetch` changes the `Sec-Fetch-*` headers.
 *   So after a refusal, the browser repeats the navigation without the worker.
 * - File names need not change with a deploy, so versions must not mix. Each version has its own worker and cache, and
 *   replaces the one before only once it has all its files. HTML of another version gets no kept file.
 * - A browser holds on to a worker whose script is gone, so the worker removes itself once another page answers.
 * - A version is installed only once: Chromium even revives a removed worker without an installation. So each visit
 *   fetches the files that the cache lacks.
 */

/** One version of a page. */
export interface KeptPage {
  /** Text that is in the HTML at `/`, and changes with any of the files. */
  version: string
  /** The other files: each one's path, such as `/assets/index.js`, with its SHA-256 in base64. */
  files: Record<string, string>
}

/** TypeScript's own types for workers cannot be loaded beside those of the DOM. */
interface WorkerScope {
  registration: ServiceWorkerRegistration
  clients: { claim(): Promise<void> }
  skipWaiting(): Promise<void>
  addEventListener(name: string, listener: (event: WorkerEvent) => void): void
}

interface WorkerEvent {
  data: unknown
  request: Request
  clientId: string
  resultingClientId: string
  waitUntil(work: Promise<unknown>): void
  respondWith(response: Promise<Response>): void
}

const CACHE_PREFIX = 'hp-p2p/page/'
/** The page tells its worker how the check for a new version has ended. */
const UPDATE = { unchanged: 'hp-p2p/unchanged', failed: 'hp-p2p/failed' }
/** A slow node loses nothing by this, because the next version is installed without a time limit. */
const SILENCE_MS = 4000

/**
 * Makes the browser keep the page that its node serves now. Call it at the start, and when the page learns of a deploy.
 * It never rejects: without the node, or in a browser without service workers, things stay as they are.
 */
export async function keepPage(workerUrl: string): Promise<void> {
  let workers: ServiceWorkerContainer | undefined
  try {
    workers = navigator.serviceWorker
    const registration = await workers.register(workerUrl)
    await registration.update()
    if (!registration.installing && !registration.waiting) registration.active?.postMessage(UPDATE.unchanged)
  } catch (error) {
    workers?.controller?.postMessage(UPDATE.failed)
    console.warn(`The copy of this page for outages was not updated: ${error}`)
  }
}

/** Call this in the script of `keepPage`. It serves the kept page if the node is unreachable, gives a 404 or 5xx status, or is silent for 4 seconds. */
export function runPageWorker({ version, files }: KeptPage): void {
  const scope = globalThis as unknown as WorkerScope
  const cacheName = CACHE_PREFIX + version
  const hashes = new Map(Object.entries(files).map(([path, hash]) => [urlOf(path), hash]))
  const home = urlOf('/')
  /** Where a tab's HTML came from. This is forgotten when the worker idles, by which time the tab has loaded. */
  const tabs = new Map<string, 'kept' | 'same version' | 'other version'>()
  /** The addresses whose next navigation is left to the browser. */
  const refused = new Set<string>()
  const findKept = (url: string) => caches.match(url, { cacheName, ignoreVary: true }).catch(() => undefined)
  const hasVersion = async (html: Response) => html.ok && (await html.clone().text()).includes(version)

  async function fillCache(): Promise<void> {
    const cache = await caches.open(cacheName)
    for (const [url, hash] of [...hashes, [home, null] as const]) {
      if (await findKept(url)) continue
      const response = await fetch(url, { cache: 'no-cache', redirect: 'error' })
      // A deploy leaves some files out, such as hidden ones. If a later deploy is the cause, the HTML shows that.
      if (hash !== null && response.status === 404) continue
      const isRight = hash === null ? await hasVersion(response) : hash === (await hashOf(response))
      if (!isRight) throw new Error(`${url} is not from version ${version}, so the page is not kept`)
      await cache.put(url, response)
    }
  }

  async function removeIfGone(): Promise<void> {
    const { ok, status, headers } = await fetch(location.href, { cache: 'no-store', redirect: 'error' })
    // The server of a single-page application answers unknown paths with its HTML.
    const isGone = status === 404 || (ok && headers.get('content-type')?.startsWith('text/html'))
    if (!isGone) return
    const page = await fetch(home, { cache: 'no-store', redirect: 'manual' })
    if (isOutage(page) || (await hasVersion(page))) return
    await scope.registration.unregister()
    await deleteCaches((names) => names)
  }

  async function serveHtml(event: WorkerEvent): Promise<Response> {
    const kept = await findKept(home)
    const response = await askNode(event.request, kept)
    if (event.request.mode === 'navigate' && response.status >= 400 && !isOutage(response)) {
      refused.add(withoutHash(event.request.url))
      return Response.redirect(event.request.url, 307)
    }
    const source = response === kept ? 'kept' : (await hasVersion(response)) ? 'same version' : 'other version'
    if (event.resultingClientId) tabs.set(event.resultingClientId, source)
    if (source === 'other version') event.waitUntil(removeIfGone().catch(() => {}))
    return response
  }

  async function serveFile(event: WorkerEvent, url: string): Promise<Response> {
    const kept = await findKept(url)
    return kept && tabs.get(event.clientId) === 'kept' ? kept : await askNode(event.request, kept)
  }

  scope.addEventListener('install', (event) => event.waitUntil(fillCache().then(() => scope.skipWaiting())))
  scope.addEventListener('message', (event) => {
    if (event.data === UPDATE.unchanged) event.waitUntil(fillCache().catch(() => {}))
    if (event.data === UPDATE.failed) event.waitUntil(removeIfGone().catch(() => {}))
  })
  scope.addEventListener('activate', (event) => {
    // The next version may be filling its cache already.
    const older = (names: string[]) => (scope.registration.installing ? [] : names.filter((name) => name !== cacheName))
    // This setting outlives the worker that has made it.
    const preload = scope.registration.navigationPreload?.disable()
    event.waitUntil(Promise.all([preload, deleteCaches(older), scope.clients.claim()]))
  })
  scope.addEventListener('fetch', (event) => {
    const { request, clientId } = event
    if (request.method !== 'GET' || (request.mode === 'navigate' && refused.delete(withoutHash(request.url)))) return
    const url = request.headers.has('range') ? '' : request.url.replace(/[?#].*/, '')
    if (url === home || url === `${home}index.html`) event.respondWith(serveHtml(event))
    else if (hashes.has(url) && tabs.get(clientId) !== 'other version') event.respondWith(serveFile(event, url))
  })
}

const withoutHash = (url: string): string => url.replace(/#.*/, '')
const urlOf = (path: string): string => new URL(path.replace(/[%?#]/g, encodeURIComponent), location.origin).href

async function hashOf(response: Response): Promise<string> {
  const digest = await crypto.subtle.digest('SHA-256', await response.clone().arrayBuffer())
  return btoa(String.fromCharCode(...new Uint8Array(digest)))
}

async function deleteCaches(pick: (names: string[]) => string[]): Promise<void> {
  const names = (await caches.keys()).filter((name) => name.startsWith(CACHE_PREFIX))
  await Promise.all(pick(names).map((name) => caches.delete(name)))
}

const isOutage = ({ status }: Response): boolean => status === 404 || status >= 500

/** A proxy with a login page answers 401 too, but the browser shows no dialog for it. */
const isPasswordChallenge = ({ status, headers }: Response): boolean =>
  status === 401 && /\b(basic|digest|ntlm|negotiate)\b/i.test(headers.get('www-authenticate') ?? '')

/** Resolves once the whole body has arrived, because a node may also fall silent in the middle of a file. */
async function receive(request: Request, signal: AbortSignal): Promise<Response> {
  // Any option would make a navigation an ordinary request, for which the browser asks for no password or certificate.
  const response = await (request.mode === 'navigate' ? fetch(request) : fetch(request, { signal }))
  const copy = response.clone()
  // The connection closes only once both copies are cancelled.
  signal.addEventListener('abort', () => response.body?.cancel().catch(() => {}))
  await copy.body?.pipeTo(new WritableStream(), { signal })
  return response
}

/** While the browser asks for a proxy's password, the node only seems silent. A request without credentials tells. */
async function asksForPassword(url: string, signal: AbortSignal): Promise<boolean> {
  const response = await fetch(url, { method: 'HEAD', credentials: 'omit', cache: 'no-store', signal }).catch(
    () => null
  )
  return response !== null && isPasswordChallenge(response)
}

/** Returns the node's answer, or `kept` in place of a failure. */
async function askNode(request: Request, kept: Response | undefined): Promise<Response> {
  if (kept === undefined) return await fetch(request)
  const silence = new AbortController()
  const timer = setTimeout(() => silence.abort(), SILENCE_MS)
  const probe = setTimeout(async () => {
    if (await asksForPassword(request.url, silence.signal)) clearTimeout(timer)
  }, SILENCE_MS / 2)
  // No signal can end a navigation.
  const isSilent = new Promise<Response>((done) => silence.signal.addEventListener('abort', () => done(kept)))
  try {
    const response = await Promise.race([receive(request, silence.signal), isSilent])
    return isOutage(response) ? kept : response
  } catch {
    return kept
  } finally {
    clearTimeout(timer)
    clearTimeout(probe)
  }
}
