// The service worker of `hp-p2p/page` in Chromium and Firefox, before a plain server. guides/web-firms.test.ts has real nodes.
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { type Browser, NEEDS_FIREFOX, openFirefox } from '../../helpers/firefox.ts'
import { needs } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { PATIENCE_MS } from '../../helpers/wait.ts'

const entryPoints = [`${PACKAGE_DIR}/src/client/page/index.ts`]
const LIBRARY = buildSync({ entryPoints, bundle: true, write: false, globalName: 'hp' }).outputFiles[0]?.text
const SCRIPT = '/café 100%.js'
const WAIT = { timeout: 2 * PATIENCE_MS }

function siteOf(version: string): Record<string, string> {
  const script = `document.title += ' ${version}'`
  const files = { [SCRIPT]: hash('sha256', script, 'base64'), '/.hidden': 'never served' }
  return {
    '/': `<title>${version}</title><script src="${encodeURI(SCRIPT)}"></script>`,
    [SCRIPT]: script,
    '/worker.js': `${LIBRARY}; hp.runPageWorker(${JSON.stringify({ version, files })})`
  }
}

function answer(site: Record<string, string>, url: string, response: ServerResponse): unknown {
  const body = site[decodeURI(url)]
  const headers = { 'Content-Type': url === '/' ? 'text/html' : 'text/javascript', 'Cache-Control': 'no-cache' }
  return response.writeHead(body ? 200 : 404, headers).end(body)
}

type Conduct = (request: IncomingMessage, response: ServerResponse) => unknown

async function listen(conduct: Conduct) {
  const port = await findFreePort()
  const server = createServer(conduct).listen(port, '127.0.0.1')
  onCleanup(async () => server.close().closeAllConnections())
  await once(server, 'listening')
  return { server, port }
}

/** Firefox ends an idle worker after the sum of these, which is a minute by default. */
const IDLE_MS = 4000
const IDLING = { 'dom.serviceWorkers.idle_timeout': IDLE_MS, 'dom.serviceWorkers.idle_extended_timeout': IDLE_MS }

async function openChromium(downloads: string): Promise<Browser> {
  const context = (await openPage()).page.context()
  return {
    newTab: async () =>
      (await context.newPage()).on('download', (file) => file.saveAs(join(downloads, file.suggestedFilename()))),
    setPassword: (credentials) => context.setHTTPCredentials(credentials)
  }
}

describe.for([
  { name: 'Chromium', needed: needs('Chromium', HAS_BROWSER), start: openChromium },
  { name: 'Firefox', needed: NEEDS_FIREFOX, start: openFirefox }
])('in $name', ({ needed, start }) => {
  const options = { timeout: 400_000, ...needed }
  it('a kept page is whole, and gives way to its node', options, async () =>
    tryOutages(await start(await makeTempDir(), {}))
  )

  it('a download outlasts the worker', options, async () => {
    const downloads = await makeTempDir()
    const page = await (await start(downloads, IDLING)).newTab()
    const half = Buffer.alloc(50_000)
    const { port } = await listen(({ url = '' }, response) => {
      if (url !== '/report') return answer(siteOf('v1'), url, response)
      response.writeHead(200, { 'Content-Disposition': 'attachment; filename=report.bin' }).write(half)
      return setTimeout(() => response.end(half), 3 * IDLE_MS)
    })
    await page.goto(`http://localhost:${port}/`)
    const KEEP = `${LIBRARY}; hp.keepPage('/worker.js').then(() => navigator.serviceWorker.controller?.state)`
    await expect.poll(() => page.evaluate(KEEP), WAIT).toBe('activated')
    await page.evaluate("void (location.href = '/report')")
    await expect.poll(() => statSync(join(downloads, 'report.bin')).size, WAIT).toBe(2 * half.length)
  })
})

async function tryOutages(browser: Browser): Promise<void> {
  const page = await browser.newTab()
  let site = siteOf('v1')
  const serve: Conduct = ({ url = '' }, response) => answer(site, url, response)
  const failing =
    (status: number): Conduct =>
    (_, response) =>
      response.writeHead(status).end(`<title>${status}</title>`)
  const slow: Conduct = (...exchange) => setTimeout(serve, 5000, ...exchange)
  let conduct = serve
  /** The path and the mode of each request since the last `open`. */
  const requests: string[] = []
  const waitForRequest = (...words: string[]) => expect.poll(() => requests, WAIT).toContain(words.join(' '))
  const { server, port } = await listen((request, response) => {
    requests.push(`${request.url} ${request.headers['sec-fetch-mode']}`)
    conduct(request, response)
  })
  async function open(next: Conduct): Promise<unknown> {
    conduct = next
    requests.length = 0
    await page.goto(`http://localhost:${port}/`)
    return await page.evaluate('document.title')
  }
  const IS_SETTLED = `navigator.serviceWorker.ready.then((it) => !it.installing && !it.waiting && it.active.state === 'activated')`
  async function keep(): Promise<void> {
    await page.evaluate(`${LIBRARY}; hp.keepPage('/worker.js')`)
    await expect.poll(() => page.evaluate(IS_SETTLED), WAIT).toBe(true)
  }
  async function visitUntilWhole(): Promise<void> {
    await open(serve)
    await keep()
    for (const path of [encodeURI(SCRIPT), '/'])
      await expect.poll(() => page.evaluate(`caches.match('${path}').then(Boolean)`), WAIT).toBe(true)
  }
  const waitUntilRemoved = () => expect.poll(() => page.evaluate('caches.keys()'), WAIT).toEqual([])

  await open(serve)
  await keep()
  expect(await open(failing(504))).toBe('v1 v1')
  expect(await open((_, response) => response.write('<title>half'))).toBe('v1 v1')
  server.close().closeAllConnections()
  expect(await open(serve)).toBe('v1 v1')
  await once(server.listen(port, '127.0.0.1'), 'listening')

  expect(await open(failing(403))).toBe('403')
  expect(
    await open((request, response) =>
      request.url === '/' ? response.writeHead(302, { Location: '/login' }).end() : response.end('<title>login</title>')
    )
  ).toBe('login')

  // The node fails just after it has sent a new version's HTML, or changes its version during the installation.
  site = siteOf('v2')
  expect(await open((request, response) => (request.url === '/' ? serve : failing(502))(request, response))).toBe('v2')
  site = { ...siteOf('v2'), [SCRIPT]: siteOf('v3')[SCRIPT]! }
  await open(serve)
  await keep()
  expect(await open(failing(502))).toBe('v1 v1')

  // A node that is always too slow still replaces the kept page.
  site = siteOf('v3')
  expect(await open(slow)).toBe('v1 v1')
  await keep()
  expect(await open(failing(502))).toBe('v3 v3')
  expect(await page.evaluate('caches.keys()')).toEqual(['hp-p2p/page/v3'])

  // Some proxies give 404 for everything while the node is down.
  expect(await open(failing(404))).toBe('v3 v3')
  await page.evaluate(`${LIBRARY}; hp.keepPage('/worker.js')`)
  await waitForRequest('/', 'cors')
  expect(await open(failing(502))).toBe('v3 v3')

  // A login proxy redirects only a navigation. Its callback works once.
  const login: Conduct = (request, response) => {
    const { url, headers } = request
    if (url !== '/' && url !== '/worker.js') return response.end(`<title>${url}</title>`)
    const kind = ['mode', 'dest', 'site'].map((name) => headers[`sec-fetch-${name}`]).join()
    return kind === 'navigate,document,none'
      ? response.writeHead(302, { Location: '/login' }).end()
      : failing(401)(request, response)
  }
  const countCallbacks = async () => {
    await page.goto(`http://localhost:${port}/callback`)
    return requests.filter((each) => each.startsWith('/callback')).length
  }
  expect([await open(login), await countCallbacks()]).toEqual(['/login', 1])
  // Its 401 opens no dialog, so a silent node behind it is still an outage.
  expect(await open((request, response) => request.method === 'HEAD' && failing(401)(request, response))).toBe('v3 v3')
  // Firefox's own check for a new worker would wait on, and hold up the next.
  server.closeAllConnections()

  // The worker of release 0.12 leaves navigation preload on.
  site = {
    ...siteOf('v3'),
    '/worker.js': `skipWaiting(); onactivate = (event) => event.waitUntil(registration.navigationPreload.enable())`
  }
  await open(serve)
  await keep()
  site = siteOf('v3')
  await visitUntilWhole()
  expect([await open(login), await countCallbacks()]).toEqual(['/login', 1])
  await open(serve)

  // The worker is removed while a tab holds on to it. The same version then returns.
  const other = await browser.newTab()
  await other.goto(`http://localhost:${port}/`)
  site = { '/': '<title>plain</title>' }
  expect(await open(serve)).toBe('plain')
  await waitUntilRemoved()
  site = siteOf('v3')
  await visitUntilWhole()
  expect(await open(failing(502))).toBe('v3 v3')
  await other.close()

  // The node is gone for a moment in the middle of an installation.
  site = siteOf('v4')
  await open((request, response) => (request.url === encodeURI(SCRIPT) ? failing(404) : serve)(request, response))
  await keep()
  await visitUntilWhole()
  expect(await open(failing(502))).toBe('v4 v4')

  // The next application at this address answers every path with its HTML, as Vite's server does.
  await open((_, response) => response.setHeader('Content-Type', 'text/html').end('<title>next</title>'))
  await waitUntilRemoved()
  await visitUntilWhole()

  // A node that is always too slow rolls back to a page without a worker.
  site = { '/': '<title>older</title>' }
  expect(await open(slow)).toBe('v4 v4')
  await page.evaluate(`${LIBRARY}; hp.keepPage('/worker.js')`)
  await waitUntilRemoved()
  expect(await open(slow)).toBe('older')
  site = siteOf('v4')
  await visitUntilWhole()

  // The user takes a while to type a proxy's password. The page behind it has no worker any more.
  site = { '/': '<title>plain</title>' }
  const askForPassword: Conduct = (_, response) =>
    response.writeHead(401, { 'WWW-Authenticate': 'Basic realm="a"' }).end('401')
  expect(
    await open((request, response) => (request.method === 'HEAD' ? askForPassword : slow)(request, response))
  ).toBe('plain')
  await waitUntilRemoved()
  expect(await open(failing(502))).toBe('502')

  // The browser asks for the password.
  site = siteOf('v5')
  await visitUntilWhole()
  await browser.setPassword({ username: 'nora', password: 'secret' })
  expect(await open((...exchange) => (exchange[0].headers.authorization ? serve : askForPassword)(...exchange))).toBe(
    'v5 v5'
  )
}
