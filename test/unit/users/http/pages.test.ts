import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { prepareProgram, writeBin } from '../../../../src/cli/project/prepare.js'
import { holdsLibrary } from '../../../../src/node/http/frames-in-program.js'
import { PageFiles } from '../../../../src/node/http/page-files.js'
import { createPageFallback } from '../../../../src/users/http/pages.js'
import { makeTempDir } from '../../../helpers/cluster.js'
import { startHttp } from './helpers.js'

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
  return { dir, find, ...(await startHttp({}, [createPageFallback(find)])) }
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
