import { expect, it } from 'vitest'
import { encodeFdList } from '../../../src/contract/fdlist/stdin.ts'

it('a search of the standard input finds each key once, and a parser finds the stops', () => {
  const key = 'ab'.repeat(32)
  const stopped = [{ user: key, first: 1, last: 2, reason: 'the time of "lcl": $& \\ \n order readonly true é 😀' }]
  const execution = { seq: 1, lcl: key, timeMs: 0, unl: [key], users: [], order: [0] }
  const users = new Map([[key, [5, 6] as [number, number]]])
  const text = String(encodeFdList(execution, key, [3, 4], users, true, 7, { budget: 1, marks: 8, stopped }))
  const list = JSON.parse(text)
  expect(list.stopped).toEqual(stopped)
  const words = text.split(/[^a-z0-9]+/i)
  for (const name of Object.keys(list)) expect(words.filter((word) => word === name)).toEqual([name])
})
