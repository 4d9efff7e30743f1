import { afterEach, expect, it, vi } from 'vitest'
import { KNOCKS_MAX, Knocks } from '../../../src/network/peers/knocks.ts'

const key = (index: number) => index.toString(16).padStart(64, '0')
const from = (host: number) => `/ip4/11.0.0.${host}/tcp/4000/ws`

afterEach(() => void vi.useRealTimers())

it('a flood from one address fills only the room that others leave', () => {
  const knocks = new Knocks()
  knocks.add(key(0), 'early', from(1))
  for (let index = 2; index < 1000; index++) {
    knocks.add(key(index), 'flood', from(2))
    if (index === 500) knocks.add(key(1), 'late', from(3))
  }
  expect(knocks.list()).toHaveLength(KNOCKS_MAX)
  expect(knocks.list().flatMap(({ claimedName: name }) => (name === 'flood' ? [] : name))).toEqual(['early', 'late'])
})

it.each(['\x1b[2Jada', '<b>ada</b>', 'ada is safe', 'abcdef12', 'a'.repeat(17), ''])(
  'the name %j is dropped',
  (name) => {
    const knocks = new Knocks()
    knocks.add(key(0), name, from(1))
    expect(knocks.list()).toMatchObject([{ publicKey: key(0), claimedName: undefined }])
  }
)

it('a node is listed since its first knock, and until it stops knocking', () => {
  vi.useFakeTimers({ now: 1000 })
  const knocks = new Knocks()
  for (let count = 0; count < 3; count++) {
    knocks.add(key(0), 'ada', from(1))
    vi.advanceTimersByTime(20_000)
  }
  expect(knocks.list()).toMatchObject([{ sinceMs: 1000 }])
  vi.advanceTimersByTime(20_000)
  expect(knocks.list()).toEqual([])
})

it('tells two machines with one key from a node that has moved, until one of them stops', () => {
  vi.useFakeTimers()
  const knocks = new Knocks()
  const knockFrom = (host: number) => {
    vi.advanceTimersByTime(3000)
    knocks.add(key(0), 'clone', from(host))
    return knocks.list()[0]?.isDuplicate
  }
  expect([1, 1, 2, 2, 1, 2].map(knockFrom)).toEqual([false, false, false, false, true, true])
  expect(Array.from({ length: 11 }, () => knockFrom(2)).at(-1)).toBe(false)
})
