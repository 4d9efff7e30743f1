import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { parseArguments, toArguments } from '../../../src/adapters/arguments.ts'
import { isWritingPath } from '../../../src/adapters/http/writing-paths.ts'
import { checkOption, describeIdleOptions } from '../../../src/adapters/options.ts'
import { encodeFrame } from '../../../src/base/codec/frames.ts'
import { Browser } from '../../../src/cli/debug/check/adapters/browser.ts'
import { describeEmptyFolders } from '../../../src/cli/debug/check/adapters/empty-folders.ts'
import { checkServerStatus } from '../../../src/cli/debug/check/adapters/web-notes.ts'
import { describeHiddenSettings } from '../../../src/cli/project/adapters/advice.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const frameOf = (kind: 'request' | 'text', text: string) =>
  Buffer.from(encodeFrame({ id: '1', kind, payload: Buffer.from(text) }))
const outputsOf = (response: string) => [{ user: 'ann', content: frameOf('text', response) }]

describe('the option writes', () => {
  it.each([
    ['/logout', '/logout?next=/', true],
    ['/logout', '/logout/all', false],
    ['/a.php', '/a-php', false],
    ['/confirm/*', '/confirm/7/x', true],
    ['/confirm/:token', '/confirm/abc', true],
    ['/confirm/:token', '/other/abc', false],
    ['/flights/:from-:to', '/flights/LAX-SFO', true],
    ['/export/:name.:format', '/export/a.csv', true],
    ['/@:user/follow', '/@ann/follow', true],
    ['/wiki/Special:Logout', '/wiki/Special:Search', false],
    ['/notes/<int:id>/delete', '/notes/7/delete', true],
    ['/notes/{id:[0-9]+}/delete', '/notes/7/delete', true],
    ['/notes/[id]/delete', '/notes/7/delete', true],
    ['/notes/[id]/delete', '/notes/7', false],
    ['/confirm?token=:token', '/confirm?token=abc', true],
    ['/wiki/Special:Logout', '/wiki/Special:Search', false],
    ['/post-[id]', '/post-1', true],
    ['/a?filter[id]=1', '/a?filter[name]=1', false],
    ['/logout/', '/logout', true],
    ['/logout', '/logout/?next=/', true],
    ['/', '/a', false],
    ['/notes/:id', '/notes', false],
    ['/logout', '/LOG%6fUT', true],
    ['/a%2A', '/ab', false],
    ['/confirm?token=:token', '/confirm?utm=1&token=3', true],
    ['/a?do=drop&id=*', '/a/?id=7&do=drop', true],
    ['/a?do=drop&id=*', '/a?id=7&undo=drop', false],
    ['/a?do=drop', '/b?do=drop', false],
    ['/*/delete', '/notes/7/delete', true],
    ['/*/delete', '/delete', false],
    ['/*/delete', '/a?b=/delete', false],
    ['/wiki?*do=logout*', '/wiki?id=a&do=logout', true],
    ['/wiki?*do=logout*', '/wiki?do=show', false]
  ])('compares %s with %s', (pattern, target, isMatch) => {
    expect(isWritingPath([pattern], target)).toBe(isMatch)
  })

  it('has exceptions', () => {
    const writes = ['!/static/*', '/*']
    expect(['/a', '/static/a.css?1'].map((target) => isWritingPath(writes, target))).toEqual([true, false])
    const args = toArguments({ name: 'http', options: { writes }, words: ['app'] })
    expect([parseArguments(args)?.options, describeIdleOptions('http', { writes })]).toEqual([{ writes }, []])
  })

  it('warns of a pattern that may never match, which a deployed program can still hold', () => {
    for (const pattern of ['/a/(\\d+)', '/a/.*', '/(in|out)', '/a$', '/a/[0-9]+', '/a/:id?', '/a/:id(x)', '/#/out']) {
      const options = { writes: [pattern] }
      expect(describeIdleOptions('http', options), pattern).toEqual([expect.stringContaining('may never match')])
      expect(parseArguments(toArguments({ name: 'http', options, words: ['app'] }))?.options).toEqual(options)
    }
    expect(describeIdleOptions('http', { writes: ['/files/*path'] })).toEqual([expect.stringContaining('after a *')])
    expect(describeIdleOptions('http', { writes: ['/confirm/$token'] })).toEqual([expect.stringContaining('after a $')])
    const writes = ['/*', '/*logout', '/a/:id', '/a/{id:[0-9]+}', '/index.php?*action=logout*', '/a.*', '/Items(*']
    expect(describeIdleOptions('http', { writes, timeout: 2, shutdown: true })).toEqual([])
  })

  it('reaches the adapter, and takes only paths', () => {
    const command = { name: 'http' as const, options: { writes: ['/a?b=*', '/c'], timeout: 2 }, words: ['app'] }
    expect(parseArguments(toArguments(command))).toEqual(command)
    for (const wrong of ['/logout', ['logout'], ['GET /logout'], [1], Array(65).fill('/')])
      expect(checkOption('writes', wrong)).toContain('such as ["/logout"')
  })
})

describe('a check of a web server', () => {
  it('sends back the cookies that are set and not deleted, unless an input has its own', () => {
    const browser = new Browser()
    const send = (text: string) => browser.withCookies([{ key: 'ann', inputs: [frameOf('request', text)] }])[0]?.inputs
    expect(send('GET /')).toEqual([frameOf('request', 'GET /')])
    browser.take(outputsOf('HTTP 200\nset-cookie: a=1; Path=/\nset-cookie: b=2\nset-cookie: c=3\nset-cookie: d=4'))
    const gone = 'set-cookie: b=; Max-Age=0\nset-cookie: c=; Expires=Thu, 01 Jan 1970 00:00:00 GMT'
    browser.take(outputsOf(`HTTP 200\nset-cookie: a=x==; Max-Age=60\n${gone}`))
    const sent = 'POST / HTTP/1.1\ncontent-type: application/json\ncookie: a=x==; d=4\n\n{}'
    expect(send('POST / {}')).toEqual([frameOf('request', sent)])
    for (const kept of ['GET /\ncookie: own=1', 'hello']) expect(send(kept)).toEqual([frameOf('request', kept)])
  })

  it('fails for an error of the server, and not for a refusal', () => {
    expect(checkServerStatus(outputsOf('HTTP 500'))).toContain('500')
    expect(checkServerStatus(outputsOf('HTTP 403'))).toBeNull()
  })

  it('tells of the settings that the sandbox hides from PHP', async () => {
    const folder = await makeTempDir()
    expect(describeHiddenSettings('/usr/bin/php8.2', [], folder).join()).toContain(`"sandboxpaths": ["${folder}"]`)
    expect(describeHiddenSettings('php', [`sandboxpaths=${folder}`], folder)).toEqual([])
    expect(describeHiddenSettings('php', [], join(folder, 'absent'))).toEqual([])
    expect(describeHiddenSettings('node', [], folder)).toEqual([])
  })

  it('names the empty folders that nodes would lack', async () => {
    const project = await makeTempDir()
    for (const folder of ['public/uploads', 'data/cache', 'node_modules/a', '.git/refs'])
      mkdirSync(join(project, 'bin', folder), { recursive: true })
    expect((await describeEmptyFolders(project, ['bin/data'])).join()).toContain(' ["bin/public/uploads/"],')
    expect(await describeEmptyFolders(project, ['bin/data/', 'bin/public/'])).toEqual([])
  })
})
