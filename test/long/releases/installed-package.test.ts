import { existsSync } from 'node:fs'
import { cp, mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { pack, run } from '../../helpers/pack.ts'
import { findFreeRow } from '../../helpers/ports.ts'
import { readSurface } from '../../helpers/surface.ts'

type Lock = { packages: Record<string, { version: string; inBundle?: boolean }> }

const readJson = async (...path: string[]) => JSON.parse(await readFile(join(...path), 'utf8'))
const root = await makeTempDir()
const app = join(root, 'app')
const manifest = await readJson(PACKAGE_DIR, 'package.json')
const tested: Lock = await readJson(PACKAGE_DIR, 'package-lock.json')

describe('the package, installed from its tarball', {
  timeout: 300_000
}, () => {
  const hp = (...args: string[]) => run(app, join(app, 'node_modules/.bin/hp-p2p'), ...args)

  beforeAll(async () => {
    await mkdir(app)
    await writeFile(join(app, 'package.json'), '{ "type": "module" }')
    await run(app, 'npm', 'install', '--engine-strict', '--no-audit', await pack(root))
  }, 600_000)

  it('has only versions that were tested', async () => {
    const versionsIn = ({ packages }: Lock) =>
      Object.entries(packages).map(([path, { version }]) => `${path.replace(/.*node_modules\//, '')}@${version}`)
    const known = new Set([...versionsIn(tested), `hp-p2p@${manifest.version}`, '@undefined'])
    expect(versionsIn(await readJson(app, 'package-lock.json')).filter((each) => !known.has(each))).toEqual([])
  })

  it('takes less than 40 MB', async () => {
    const files = await Promise.all((await readdir(app, { recursive: true })).map((path) => stat(join(app, path))))
    // The size of a folder depends on the file system.
    expect(files.reduce((sum, file) => sum + (file.isFile() ? file.size : 0), 0)).toBeLessThan(40e6)
  })

  it('has every file that its pages link to', async () => {
    const dir = join(app, 'node_modules/hp-p2p')
    const pages = (await readdir(dir, { recursive: true })).filter((path) => /^(?!node_modules).*\.md$/.test(path))
    const links: { page: string; path: string }[] = []
    for (const page of pages) {
      // Addresses in code samples are those of the reader's application.
      const text = (await readFile(join(dir, page), 'utf8')).replace(/^```.*?^```|`[^`\n]*`/gms, '')
      for (const [, path = ''] of text.matchAll(/(?:\]\(|\b(?:src|srcset|href)=")(?!\w+:)([^)#"\s]+)/g))
        links.push({ page, path })
    }
    expect(links.length).toBeGreaterThan(0)
    expect(links.filter(({ page, path }) => !existsSync(join(dir, dirname(page), path)))).toEqual([])
  })

  it('makes a project from every template, and runs one on a network', async () => {
    for (const template of ['node', 'python', 'go', 'rust', 'c'])
      await hp('init', template, '--template', template, '--with-client')
    const port = String(await findFreeRow(40))
    await hp('dev', 'node', '--once', '--nodes', '2', '--base-port', port)
  })

  it('has all exports, for import and require', async () => {
    const script = `const names = (module) => Object.keys(module).sort()
      Promise.all([require('hp-p2p'), import('hp-p2p/client'), import('hp-p2p/contract'), import('hp-p2p/testing'), import('hp-p2p/seal'), import('hp-p2p/page')])
        .then((modules) => console.log(JSON.stringify(modules.map(names))))`
    const { exports } = readSurface()
    const found = JSON.parse(await run(app, process.execPath, '--input-type=commonjs', '-e', script))
    expect(found).toEqual(
      ['.', './client', './contract', './testing', './seal', './page'].map((entry) => exports[entry])
    )
    const forBrowsers = manifest.exports['./client'].default
    const module = await import(join(app, 'node_modules/hp-p2p', forBrowsers))
    expect(Object.keys(module).sort()).toEqual(exports['./client in a browser'])
  })

  it('has complete types, and embeds a node that answers, signs with libsodium and has metrics', async () => {
    const port = await findFreeRow(3)
    await writeFile(
      join(app, 'embed.ts'),
      `import { adminRequest, createContractDir, loadConfig, startNode } from 'hp-p2p'
      import { HotPocketClient } from 'hp-p2p/client'
      import type {} from 'hp-p2p/contract'
      import type {} from 'hp-p2p/seal'

      const binary = '${app}/node_modules/hp-p2p/examples/echo-node/bin/echo.mjs'
      await createContractDir('embedded', { binary, peerport: ${port}, pubport: ${port + 1} })
      const config = await loadConfig('embedded')
      const admin = { host: '127.0.0.1', port: ${port + 2} }
      const network = { ...config.network, host: '127.0.0.1', upnp: 'off' as const }
      const node = await startNode({ dir: 'embedded', config: { ...config, admin, network, logLevel: 'error' } })
      // @ts-expect-error: the answer has a type, and is not just any.
      const seq: string = (await adminRequest('embedded', '/v1/status')).seq
      const client = await HotPocketClient.connect('ws://127.0.0.1:${port + 1}')
      const output = new Promise<{ text: string | null }>((resolve) => client.on('output', resolve))
      client.send('hello')
      console.log((await output).text, await (await fetch('http://127.0.0.1:${port + 2}/metrics')).text())
      console.log((process.report.getReport() as { sharedObjects: string[] }).sharedObjects.join())
      await client.close()
      await node.stop()`
    )
    const tools = join(PACKAGE_DIR, 'node_modules')
    await cp(join(tools, '@types/node'), join(app, 'node_modules/@types/node'), { recursive: true })
    await cp(join(tools, 'undici-types'), join(app, 'node_modules/undici-types'), { recursive: true })
    const options = '--strict --module nodenext --target es2023 --types node'.split(' ')
    const forBrowsers = join('node_modules/hp-p2p', manifest.exports['./client'].types)
    await run(app, process.execPath, join(tools, 'typescript-native/bin/tsc'), ...options, 'embed.ts', forBrowsers)
    const said = await run(app, process.execPath, 'embed.js')
    for (const words of ['HELLO', 'hp_p2p_ledgers_closed_total', 'dist/program/sodium/']) expect(said).toContain(words)
  })
})
