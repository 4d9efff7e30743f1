// The service worker of `hp-p2p/page` in Chromium, before a plain server. guides/web-firms.test.ts has real nodes.
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { buildSync } from 'esbuild'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.js'
import { HAS_BROWSER, openPage } from '../../helpers/browser.js'
import { onCleanup } from '../../helpers/cluster.js'
import { needs } from '../../helpers/needs.js'
import { findFreePort } from '../../helpers/ports.js'
import { PATIENCE_MS } from '../../helpers/wait.js'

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

it('a kept page is whole, and gives way to its node', {
  timeout: 300_000,
  ...needs('Chromium', HAS_BROWSER)
}, async () => {
  let site = siteOf('v1')
  const serve = ({ url = '' }: IncomingMessage, response: ServerResponse): unknown => {
    const body = site[decodeURI(url)]
    const headers = { 'Content-Type': url === '/' ? 'text/html' : 'text/javascript', 'Cache-Control': 'no-cache' }
    return response.writeHead(body ? 200 : 404, headers).end(body)
  }
  const failing =
    (status: number): typeof serve =>
    (_, response) =>
      response.writeHead(status).end(`<title>${status}</title>`)
  const slow: typeof serve = (...exchange) => setTimeout(serve, 5000, ...exchange)
  let conduct = serve
  const port = await findFreePort()
  /** The path and the mode of each request since the last `open`. */
  const requests: string[] = []
  const waitForRequest = (...words: string[]) => expect.poll(() => requests, WAIT).toContain(words.join(' '))
  const server = createServer((request, response) => {
    requests.push(`${request.url} ${request.headers['sec-fetch-mode']}`)
    conduct(request, response)
  }).listen(port, '127.0.0.1')
  onCleanup(async () => server.close().closeAllConnections())
  await once(server, 'listening')
  const { page } = await openPage()
  async function open(next: typeof serve): Promise<string> {
    conduct = next
    requests.length = 0
    await page.goto(`http://localhost:${port}/`)
    return await page.title()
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
  const login: typeof serve = (request, response) => {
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

  // A rollback brings a worker that leaves other navigations to the browser.
  site = { ...siteOf('v3'), '/worker.js': `skipWaiting(); onfetch = (event) => event.request.url` }
  await open(serve)
  await keep()
  expect([await open(login), await countCallbacks()]).toEqual(['/login', 1])
  site = siteOf('v3')
  await visitUntilWhole()

  // The worker is removed while a tab holds on to it. The same version then returns.
  const other = await page.context().newPage()
  await other.goto(page.url())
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
  const askForPassword: typeof serve = (_, response) =>
    response.writeHead(401, { 'WWW-Authenticate': 'Basic realm="a"' }).end('401')
  expect(
    await open((request, response) => (request.method === 'HEAD' ? askForPassword : slow)(request, response))
  ).toBe('plain')
  await waitUntilRemoved()
  expect(await open(failing(502))).toBe('502')

  // The browser asks for the password, although a preloaded navigation cannot.
  site = siteOf('v5')
  await visitUntilWhole()
  await page.context().setHTTPCredentials({ username: 'nora', password: 'secret' })
  expect(await open((...exchange) => (exchange[0].headers.authorization ? serve : askForPassword)(...exchange))).toBe(
    'v5 v5'
  )
})
