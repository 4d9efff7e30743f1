import { expect, it } from 'vitest'
import type { Header } from '../../../src/adapters/http/message.ts'
import { fingerprintOfRequest } from '../../../src/users/http/service/adapters/request-fingerprint.ts'

function form(boundary: string, parts: string[], { target = '/orders', headers = [] as Header[] } = {}): string {
  const line = `--${boundary.replaceAll('"', '')}`
  const body = Buffer.from(`${parts.map((part) => `${line}\r\n\r\n${part}\r\n`).join('')}${line}--\r\n`, 'latin1')
  const type: Header = ['content-type', `multipart/form-data; charset=utf-8; Boundary=${boundary}`]
  return Buffer.from(fingerprintOfRequest({ method: 'POST', target, headers: [type, ...headers], body })).toString(
    'hex'
  )
}

it('is the same for a form with another boundary, way or order of headers', () => {
  const own: Header[] = [
    ['accept', '*/*'],
    ['cookie', 'a=1']
  ]
  const first = form('----curl1', ['chair', '\xff'], { headers: [['host', 'one'], ...own] })
  expect(form('"with: blank"', ['chair', '\xff'], { headers: [...own.toReversed(), ['origin', 'two']] })).toBe(first)
})

it('differs with any field, target or credential', () => {
  const all = [
    form('b', ['chair', '\xff']),
    form('b', ['chair', '\xfe']),
    form('b', ['chair\xff']),
    form('b', ['chair', '\xff'], { target: '/orders?again' }),
    form('b', ['chair', '\xff'], { headers: [['x-api-key', 'other']] })
  ]
  expect(new Set(all).size).toBe(all.length)
})
