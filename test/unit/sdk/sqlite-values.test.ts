import { expect, it } from 'vitest'
import { toParameters } from '../../../src/sdk/node/db/values.ts'

const bind = (...values: unknown[]) => toParameters('select ?, ?', values, { isBuiltin: false })

it('an array is a list of parameters only if it is the sole argument, whatever the driver would take', () => {
  expect(bind([1, 'x'])).toEqual([1, 'x'])
  expect(() => bind(1, ['x'])).toThrow('cannot hold an array')
  expect(() => bind([], [1, 'x'])).toThrow('cannot hold an array')
  expect(() => bind([1, ['x']])).toThrow('cannot hold an array')
})
