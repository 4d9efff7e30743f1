import { expect, it } from 'vitest'
import { isWithin } from '../../../../src/base/util/is-within.ts'

it.each([
  ['/', '/', true],
  ['/srv', '/', true],
  ['/', '/srv', false],
  ['/srv', '/srv', true],
  ['/srv/', '/srv', true],
  ['/srv', '/srv/', true],
  ['/srv/node/cfg', '/srv/', true],
  ['/srv', '/srv/node', false],
  ['/srv/node2', '/srv/node', false],
  ['/srv/node2', '/srv/node/', false],
  ['data/cache/', 'data', true],
  ['data', 'data/', true],
  ['database', 'data', false],
  ['data', '/', false]
])('%s within %s: %s', (path, folder, expected) => {
  expect(isWithin(path, folder)).toBe(expected)
})
