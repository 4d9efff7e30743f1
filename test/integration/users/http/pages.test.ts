import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { brotliDecompressSync, gunzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { prepareProgram, writeBin } from '../../../../src/cli/project/prepare.ts'
import { createPageFallbacks } from '../../../../src/users/http/pages.ts'
import { holdsLibrary } from '../../../../src/users/http/service/frames-in-program.ts'
import { PageFiles } from '../../../../src/users/http/service/page-files.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { startHttp } from '../../../unit/users/http/helpers.ts'

/** A text that begins with `->` makes a link. */
async function folderWith(files: Record<string, string>): Promise<string> {
  const dir = await makeTempDir()
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(dir, path)), { recursive: true })
    await (text.startsWith('->') ? symlink(text.slice(2), join(dir, path)) : writeFile(join(dir, path), text))
  }
  return dir
}

async function serve(files: Record<string, string>) {
  const dir = await folderWith(files)
  const page = new PageFiles()
  const find = (names: string[]) => page.find(join(dir, 'bin'), names)
  return { dir, find, ...(await startHttp({}, Object.values(createPageFallbacks(find)))) }
}

describe('the page', () => {
  it('has types, and an index for each folder', async () => {
    const names = ['index.html', 'a b.JS', 'x.wasm', 'html', 'x.constructor', 'docs/index.html', 'bare/x', 'v1/x']
    const { ask } = await serve(Object.fromEntries(names.map((name) => [`bin/hp-public/${name}`, name])))
    const replies = await Promise.all(['/?a=1', '/a%20b.JS', '/x.wasm', '/html', '/x.constructor'].map((p) => ask(p)))
    expect(replies.map(({ text, headers }) => `${text}: ${headers['content-type']}`)).toEqual([
      'index.html: text/html; charset=utf-8',
      'a b.JS: text/javascript; charset=utf-8',
      'x.wasm: application/wasm',
      'html: application/octet-stream',
      'x.constructor: application/octet-stream'
    ])
    expect(replies[0]?.headers['access-control-allow-origin']).toBeUndefined()
    expect(await ask('/docs?a=1')).toMatchObject({ status: 307, headers: { location: './docs/?a=1' } })
    expect((await ask('/docs/')).text).toBe('docs/index.html')
    for (const path of ['/bare', '/bare/', '/v1/x', '//docs']) expect((await ask(path)).status, path).toBe(404)
    expect(await ask('/', { method: 'HEAD' })).toMatchObject({ text: '', headers: { 'content-length': '10' } })
  })

  it('may be framed by no foreign site, under any of its addresses', async () => {
    const { ask } = await serve({ 'bin/hp-public/index.html': 'home', 'bin/hp-public/about.html': 'about' })
    for (const path of ['/', '/index.html', '/about', '/a/deep/link']) {
      const reply = await ask(path, { headers: { Accept: 'text/html' } })
      expect(reply, path).toMatchObject({ status: 200, headers: { 'x-frame-options': 'SAMEORIGIN' } })
    }
  })

  it('shows nothing outside its folder, and nothing hidden', async () => {
    const { ask } = await serve({
      'state/upload.html': 'secret',
      'bin/contract.js': 'secret',
      'bin/public/old.html': 'secret',
      'bin/hp-public/a/.hidden': 'secret',
      'bin/hp-public/draft.html~': 'secret',
      'bin/hp-public/state': '->../../state',
      'bin/hp-public/source': '->../contract.js',
      'bin/hp-public/alias': '->a/.hidden'
    })
    const escapes = ['/../contract.js', '/%2e%2e/contract.js', '/a/..%2f..%2fcontract.js', '/a%5c..%5cx', '/%', '/%00']
    for (const path of [
      ...escapes,
      '/old.html',
      '/a/.hidden',
      '/draft.html~',
      '/state/upload.html',
      '/source',
      '/alias'
    ])
      expect((await ask(path)).status, path).toBe(404)
    const linked = await serve({ 'state/a.html': 'secret', 'bin/hp-public': '->../state' })
    expect((await linked.ask('/a.html')).status).toBe(404)
  })

  it('serves ranges, and a tag that follows the content', async () => {
    const content = '0123456789'.repeat(20_000)
    const { ask, dir, find } = await serve({ 'bin/hp-public/a': content, 'bin/hp-public/b': content })
    const { text, headers } = await ask('/a')
    expect([text === content, (await ask('/b')).headers.etag]).toEqual([true, headers.etag])
    const again = { headers: { 'If-None-Match': headers.etag } }
    expect((await ask('/a', again)).status).toBe(304)
    const part = (Range: string, tag = headers.etag) => ask('/a', { headers: { Range, 'If-Range': tag } })
    expect(await part('bytes=2-4')).toMatchObject({ text: '234', headers: { 'content-range': 'bytes 2-4/200000' } })
    const parts = ['bytes=-2', 'bytes=200000-', 'bytes=-300000', 'bytes=0-0,2-2', 'lines=1-2'].map((each) => part(each))
    const statuses = (await Promise.all([...parts, part('bytes=0-0', '"old"')])).map(({ status }) => status)
    expect(statuses).toEqual([206, 416, 200, 200, 200, 200])

    const begun = await find(['a'])
    await rm(join(dir, 'bin/hp-public/a'))
    await writeFile(join(dir, 'bin/hp-public/a'), 'deployed')
    expect(typeof begun === 'object' && (await begun?.read(0, 1))).toBeNull()
    expect((await ask('/a', again)).text).toBe('deployed')
    expect((await ask('/a', { headers: { Range: 'bytes=2-', 'If-Match': headers.etag } })).status).toBe(412)
  })
})

describe('a page from a bundler', () => {
  const opened = { headers: { Accept: 'text/html,application/xhtml+xml,*/*;q=0.8' } }
  const servePage = (...names: string[]) =>
    serve(Object.fromEntries(names.map((name) => [`bin/hp-public/${name}`, name])))

  it('answers a deep link, but no missing asset and no call of a script', async () => {
    const { ask } = await servePage('index.html', 'assets/a.js')
    for (const path of ['/tenders/1', '/tenders/1/?a=b', '/users/ann.lee', '/assets'])
      expect(await ask(path, opened), path).toMatchObject({
        status: 200,
        text: 'index.html',
        headers: { 'cache-control': 'no-cache', vary: 'Accept, Accept-Encoding' }
      })
    for (const path of ['/assets/b.js', '/logo.PNG', '/old.html', '/v1/other', '/.env'])
      expect((await ask(path, opened)).status, path).toBe(404)
    expect((await ask('/tenders/1', { headers: { Accept: '*/*' } })).status).toBe(404)
    expect((await ask('/tenders/1', { ...opened, body: 'x' })).status).toBe(404)
  })

  it("answers a route that holds a user's text, unless it lies in a folder of the page", async () => {
    const { ask } = await servePage('index.html', 'assets/a.js')
    for (const name of ['report.pdf', '.bashrc', 'a%2Fb', 'a%5Cb', 'x/y.png']) {
      expect(await ask(`/files/${name}`, opened), name).toMatchObject({ status: 200, text: 'index.html' })
      expect((await ask(`/files/${name}`, { headers: { Accept: 'image/*,*/*' } })).status, name).toBe(404)
      for (const folder of ['assets', '.git']) expect((await ask(`/${folder}/${name}`, opened)).status, name).toBe(404)
    }
  })

  it('prefers the pages that generators make for a path, for all others, and for none', async () => {
    const site = await servePage('index.html', '404.html', 'blog/one.html')
    expect(await site.ask('/blog/one', opened)).toMatchObject({ status: 200, text: 'blog/one.html' })
    const again = { headers: { ...opened.headers, 'If-None-Match': '*', Range: 'bytes=0-1' } }
    expect(await site.ask('/blog/two', again)).toMatchObject({ status: 404, text: '404.html' })
    const application = await servePage('index.html', '404.html', '200.html')
    expect(await application.ask('/blog/two', opened)).toMatchObject({ status: 200, text: '200.html' })
  })

  it('finds a prerendered page without Accept, with a slash, and under a route that ends like a file', async () => {
    const { ask } = await servePage('index.html', 'about.html', 'about/team.html', 'docs/node.js.html')
    expect(await ask('/about')).toMatchObject({ status: 200, text: 'about.html' })
    expect(await ask('/about/?a=b', opened)).toMatchObject({ status: 307, headers: { location: '../about?a=b' } })
    expect(await ask('/docs/node.js', opened)).toMatchObject({ status: 200, text: 'docs/node.js.html' })
    for (const path of ['/about//', '/docs/other.js']) expect((await ask(path, opened)).status, path).toBe(404)
    expect((await ask('/about', { body: 'x' })).status).toBe(404)
  })

  it('is compressed as the caller prefers, except in ranges and images', async () => {
    const content = Array.from({ length: 200_000 }, (_, index) => index).join()
    const { ask, dir } = await serve({ 'bin/hp-public/a.js': content, 'bin/hp-public/a.png': content })
    const get = (coding: string, more = {}, path = '/a.js') =>
      ask(path, { headers: { 'Accept-Encoding': coding, ...more } })
    const [br, gzip] = await Promise.all([get('gzip, deflate, br'), get('GZIP, br;q=0.5')])
    expect([brotliDecompressSync(br.bytes), gunzipSync(gzip.bytes)].map((each) => String(each) === content)).toEqual([
      true,
      true
    ])
    expect(br.headers).toMatchObject({
      'content-encoding': 'br',
      'accept-ranges': 'none',
      vary: 'Accept-Encoding',
      etag: expect.stringMatching(/^W/)
    })
    expect((await get('br', { 'If-None-Match': br.headers.etag })).status).toBe(304)
    for (const plain of [get(''), get('gzip;q=0'), get('zstd'), get('identity, *;q=0.1'), get('br', {}, '/a.png')])
      expect((await plain).text === content).toBe(true)
    expect((await get('br', { Range: 'bytes=0-2' })).text).toBe('0,1')
    await rm(join(dir, 'bin/hp-public/a.js'))
    await writeFile(join(dir, 'bin/hp-public/a.js'), 'b'.repeat(2000))
    expect(String(gunzipSync((await get('gzip')).bytes))).toBe('b'.repeat(2000))
  })

  it('is cached for good only under a hashed name', async () => {
    const { ask } = await servePage('assets/index-BxK3fa_9.js', 'assets/app-settings.js')
    const cacheOf = async (path: string) => (await ask(path)).headers['cache-control']
    expect(await cacheOf('/assets/index-BxK3fa_9.js')).toBe('public, max-age=31536000, immutable')
    expect(await cacheOf('/assets/app-settings.js')).toBe('no-cache')
    expect(await cacheOf('/assets/index-CyL4gb_0.js')).toBe('no-store')
  })
})

describe("a project's public/", () => {
  const prepare = async (files: Record<string, string>) => {
    const json = JSON.stringify({ name: 'a', binary: '/bin/sh', binargs: ['bin/a.sh'] })
    const dir = await folderWith({ 'contract.json': json, 'bin/a.sh': 'true', ...files })
    return await prepareProgram(dir, { workDir: dir })
  }

  it('is part of the program, without its hidden files', async () => {
    const program = await prepare({
      'public/index.html': 'page',
      'public/home.html': '->index.html',
      'public/shared.sh': '->../bin/a.sh',
      'public/.env': 'secret',
      'public/a/.notes': 'secret'
    })
    expect(program.manifest.files.map(({ path, link }) => [path, link])).toEqual([
      ['bin/a.sh', undefined],
      ['bin/hp-public/home.html', 'bin/hp-public/index.html'],
      ['bin/hp-public/index.html', undefined],
      ['bin/hp-public/shared.sh', undefined]
    ])
    expect(program.notes.join()).toContain('public/.env, public/a/.notes')
    await writeBin(program, await makeTempDir())
  })

  it('brings in nothing from outside the project, and replaces nothing', async () => {
    const outside = await folderWith({ secret: 'secret' })
    await expect(prepare({ public: `->${outside}` })).rejects.toThrow('outside the project')
    await expect(prepare({ 'public/a': `->${outside}/secret` })).rejects.toThrow('outside the project')
    await expect(prepare({ 'public/a': '', 'bin/hp-public/b': '' })).rejects.toThrow('remove one of the two')
  })
})

it('a library is found anywhere in a program, but not in its page or in foreign packages', async () => {
  const across = `${' '.repeat(512 * 1024 - 3)}malformed frame`
  expect(await holdsLibrary(await folderWith({ a: '', 'lib/compiled': across }))).toBe(true)
  const mark = 'malformed frame'
  expect(await holdsLibrary(await folderWith({ 'hp-public/a.js': mark, 'node_modules/a/b.js': mark }))).toBe(false)
})
