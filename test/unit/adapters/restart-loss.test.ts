import { expect, it } from 'vitest'
import { isReworded, showsFileTimes } from '../../../src/cli/debug/check/adapters/server-memory.ts'

const page = (text: string) => ({ status: 200, headers: [], body: Buffer.from(text) })

it('tells a page that is worded otherwise from one that has lost data', () => {
  const judge = (expected: string, found: string, word: string) =>
    isReworded({ expected: page(expected), found: page(found), missing: [word] })
  expect(judge('hello ada, edited by ada', 'hello ada, edited by somebody', 'ada')).toBe(true)
  expect(judge('notes: milk milk', 'notes: milk', 'milk')).toBe(false)
  expect(judge('note: milk', 'note: none', 'milk')).toBe(false)
})

it('sees the times of files only in a time of the visit that a restart has changed', () => {
  const judge = (before: string, after: string) => showsFileTimes([page(before)], [page(after)], [5000_500, 5009_000])
  expect(judge('revision 5000', 'revision 5009')).toBe(true)
  expect(judge('revision 5000', 'revision 5000')).toBe(false)
  expect(judge('revision 7', 'revision 0')).toBe(false)
})
