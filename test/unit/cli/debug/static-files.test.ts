import { expect, it } from 'vitest'
import { listLinkedFiles, toExceptions } from '../../../../src/cli/debug/check/adapters/static-files.ts'

it('finds the files of its own host that a page links to', () => {
  const html = `<link href="/static/a.css?v=1&amp;w=2"><img src='b.png'><script src=../c.js></script><a href="/logout">
    <script src="//cdn.example/d.js"></script><img src="/a*.png"><img src="http://[">`
  const pageOf = (type: string) => ({
    status: 200,
    headers: [['content-type', type] as [string, string]],
    body: Buffer.from(html)
  })
  expect(listLinkedFiles('/notes/7', pageOf('text/html'))).toEqual(['/static/a.css?v=1&w=2', '/notes/b.png', '/c.js'])
  expect(listLinkedFiles('/', pageOf('text/plain'))).toEqual([])
})

it("excepts a program's folder by kind, and any other file by name", () => {
  const shown = [
    '/static/a.css?v=1',
    '/static/b.css',
    '/static/logo.png',
    '/uploads/a.png',
    '/app.js',
    '/js/a.js',
    '/x.js?a'
  ]
  expect(toExceptions(shown, ['/js/user.js', '/x.js?b'])).toEqual([
    '!/static/*.css',
    '!/static/*.png',
    '!/uploads/a.png',
    '!/app.js',
    '!/js/a.js'
  ])
})
