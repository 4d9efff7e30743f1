import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { basename, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { transform } from 'esbuild'
import type { Browser } from 'playwright-core'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { findNewerApis, OLDEST_BROWSERS } from '../../helpers/browser-support.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { pack, run } from '../../helpers/pack.ts'
import { findFreeRow } from '../../helpers/ports.ts'
import { PATIENCE_MS, waitUntil } from '../../helpers/wait.ts'
import { PaperNodes } from '../../unit/client/paper-nodes.ts'

const TOOLS = ['esbuild@0.28.2', 'vite@8.4.6', 'webpack@5.114.4', '@mdn/browser-compat-data@8.1.9']
const NEXT = ['next@16.5.3', 'react@19.2.9', 'react-dom@19.2.9']
const NEEDS_BROWSER = needs('Chromium', HAS_BROWSER)

const root = await makeTempDir()
const app = join(root, 'app')
const forBrowsers = join(app, 'node_modules/hp-p2p/dist/program/hp-client.js')
const tool = (name: string) => join(app, 'node_modules/.bin', name)
let browser: Browser

/** The fixtures sign a request for this node, and verify its receipt. */
async function startNode(): Promise<void> {
  const nodes = new PaperNodes()
  const node = { url: (await nodes.start()).url, network: nodes.network.firstId }
  await writeFile(join(app, 'node.mjs'), `export const node = ${JSON.stringify(node)}`)
}

/** Runs a bundle from a folder that has no packages above it. */
async function runAlone(file: string): Promise<string> {
  await cp(join(app, file), join(root, basename(file)))
  return await run(root, process.execPath, basename(file))
}

async function newContext() {
  const context = await browser.newContext()
  onTestFinished(() => context.close())
  context.setDefaultTimeout(2 * PATIENCE_MS)
  return context
}

async function expectPage(url: string, ...texts: string[]): Promise<void> {
  const page = await (await newContext()).newPage()
  const failed = new Promise((_, reject) => page.on('pageerror', reject))
  const shown = page.goto(url).then(() => Promise.all(texts.map((text) => page.getByText(text).waitFor())))
  await Promise.race([failed, shown])
}

/** Serves one script, and a page that loads it. */
async function serveScript(file: string, type = 'module'): Promise<string> {
  const script = await readFile(file)
  const server = createServer(({ url }, response) => {
    if (url === '/script.js') response.setHeader('Content-Type', 'text/javascript').end(script)
    else response.setHeader('Content-Type', 'text/html').end(`<body><script type="${type}" src="script.js"></script>`)
  })
  const port = await findFreeRow(1)
  await once(server.listen(port, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  return `http://127.0.0.1:${port}/`
}

async function startServer(name: string, ...args: string[]): Promise<string> {
  const port = await findFreeRow(1)
  const env = { ...process.env, NODE_ENV: undefined, NEXT_TELEMETRY_DISABLED: '1' }
  const child = spawn(tool(name), [...args, '--port', String(port)], { cwd: app, env, stdio: 'ignore' })
  const ended = once(child, 'close')
  onTestFinished(async () => void (await Promise.all([child.kill(), ended])))
  const url = `http://127.0.0.1:${port}/`
  await waitUntil(name, () => fetch(url).then(Boolean, () => undefined))
  return url
}

describe('the client of the packed package', { timeout: 600_000 }, () => {
  beforeAll(async () => {
    await cp(join(PACKAGE_DIR, 'test/fixtures/bundlers'), app, { recursive: true })
    await writeFile(join(app, 'package.json'), '{}')
    const packages = [await pack(root), ...TOOLS, ...NEXT]
    await run(app, 'npm', 'install', '--engine-strict', '--no-audit', '--ignore-scripts', ...packages)
    if (HAS_BROWSER) browser = (await openPage()).page.context().browser() as Browser
  }, 600_000)

  describe.each(['esbuild', 'webpack'])('bundled by %s', (bundler) => {
    async function bundle(format: string, platform: 'node' | 'browser'): Promise<string> {
      await startNode()
      const ending = format === 'esm' ? 'mjs' : 'cjs'
      const [entry, file] = [`${format}.${ending}`, `out/${bundler}-${platform}.${ending}`]
      const output = `--format=${platform === 'browser' && format === 'cjs' ? 'iife' : format}`
      if (bundler === 'webpack')
        await run(app, process.execPath, 'webpack.mjs', entry, platform === 'node' ? 'node26' : 'web', file)
      else await run(app, tool('esbuild'), entry, '--bundle', `--platform=${platform}`, output, `--outfile=${file}`)
      return file
    }

    it.each(['esm', 'cjs'])('as %s runs in Node.js', async (format) => {
      expect(await runAlone(await bundle(format, 'node'))).toBe('HELLO\n')
    })

    it.each(['esm', 'cjs'])('as %s runs in a browser', NEEDS_BROWSER, async (format) => {
      const file = join(app, await bundle(format, 'browser'))
      await expectPage(await serveScript(file, format === 'esm' ? 'module' : 'text/javascript'), 'HELLO')
    })
  })

  it("runs in Vite's own server, and in its build", NEEDS_BROWSER, async () => {
    await startNode()
    await expectPage(await startServer('vite', '--host', '127.0.0.1'), 'HELLO')
    await run(app, tool('vite'), 'build')
    await expectPage(await startServer('vite', 'preview', '--host', '127.0.0.1'), 'HELLO')
  })

  it('runs where Vite renders on the server, left outside of the bundle or within it', async () => {
    await startNode()
    await run(app, tool('vite'), 'build', '--ssr', 'esm.mjs', '--outDir', 'outside')
    expect(await run(app, process.execPath, 'outside/esm.mjs')).toBe('HELLO\n')
    await writeFile(join(app, 'within.mjs'), 'export default { ssr: { noExternal: true } }')
    await run(app, tool('vite'), 'build', '--ssr', 'esm.mjs', '--outDir', 'within', '--config', 'within.mjs')
    expect(await runAlone('within/esm.mjs')).toBe('HELLO\n')
  })

  describe('in Next.js', NEEDS_BROWSER, () => {
    it.each(['--turbopack', '--webpack'])('with %s runs on the server and in the browser', async (bundler) => {
      await startNode()
      await run(app, 'env', '-u', 'NODE_ENV', tool('next'), 'build', bundler)
      await expectPage(await startServer('next', 'start', '--hostname', '127.0.0.1'), 'server: HELLO', 'browser: HELLO')
    })
  })

  it('is small, and has no syntax that an old browser lacks', async () => {
    const code = await readFile(forBrowsers, 'utf8')
    expect(gzipSync(code).length).toBeLessThan(74_000)
    const target = Object.entries(OLDEST_BROWSERS).map((browser) => browser.join(''))
    const [lowered, kept] = await Promise.all([transform(code, { target }), transform(code)])
    expect(lowered.code === kept.code).toBe(true)
    // esbuild cannot replace a lookbehind, and only moves it into a string.
    expect(/\(\?<[=!].{0,40}/.exec(code)?.[0]).toBeUndefined()
  })

  it('uses no function that an old browser lacks', async () => {
    const data = JSON.parse(await readFile(join(app, 'node_modules/@mdn/browser-compat-data/data.json'), 'utf8'))
    const sample = join(root, 'sample.ts')
    await writeFile(
      sample,
      `URL.canParse(''); AbortSignal.any([]); Promise.withResolvers(); new Set().union(new Set()); [1].at(0)
       new Map().keys().toArray(); new Float16Array(); new Blob().bytes(); navigator.locks; navigator.gpu`
    )
    expect(findNewerApis([sample], data)).toEqual([
      'AbortSignal.any',
      'Blob.bytes',
      'Float16Array',
      'Iterator.toArray',
      'Navigator.gpu',
      'Promise.withResolvers',
      'Set.union',
      'URL.canParse'
    ])
    // The sources have more types, and the bundle has the libraries. They look for these functions before they call them.
    const files = [join(PACKAGE_DIR, 'src/client/index.ts'), forBrowsers]
    // The sources also hold the node's code, which the bundle leaves out.
    const code = await readFile(forBrowsers, 'utf8')
    const isBundled = (name: string) => code.includes(name.replace(/^\w+(?=\.)/, ''))
    expect(findNewerApis(files, data).filter(isBundled)).toEqual([
      'AuthenticatorAttestationResponse.getTransports',
      'PublicKeyCredential.signalUnknownCredential',
      'Uint8Array.fromHex',
      'Uint8Array.toHex'
    ])
  })

  it('gives tabs that ask at the same moment one key', NEEDS_BROWSER, async () => {
    const url = await serveScript(forBrowsers)
    const context = await newContext()
    const tabs = await Promise.all([1, 2, 3, 4].map(() => context.newPage()))
    await Promise.all(tabs.map((tab) => tab.goto(url)))
    for (let round = 0; round < 20; round++) {
      const load = `import('./script.js').then((library) => library.loadOrCreateStoredKey('key ${round}'))`
      const users = await Promise.all(tabs.map((tab) => tab.evaluate(`${load}.then(({ publicKey }) => publicKey)`)))
      expect(new Set(users).size).toBe(1)
    }
  })

  it('says what to do on a page that is served over plain http', NEEDS_BROWSER, async () => {
    const page = await (await newContext()).newPage()
    await page.route('**/*', (route) =>
      route.fulfill(route.request().url().endsWith('.js') ? { path: forBrowsers } : { contentType: 'text/html' })
    )
    await page.goto('http://plain.test/')
    const load = page.evaluate("import('./script.js').then((library) => library.loadOrCreateStoredKey())")
    await expect(load).rejects.toThrow(/cannot sign.*Open it over https:.*localhost/)
  })
})
