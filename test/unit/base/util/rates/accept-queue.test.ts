import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { AcceptQueue, type Visitor } from '../../../../../src/base/util/rates/accept-queue.ts'

let isBusy: boolean
let seen: string[]
let queue: AcceptQueue

const visitor = (name: string, isGone = false): Visitor => ({
  isGone: () => isGone,
  letIn: () => seen.push(name),
  refuse: () => seen.push(`not ${name}`)
})
/** `count` of one address. */
const arrive = (address: string, count: number): void => {
  for (let index = 0; index < count; index++) queue.enter(address, visitor(`${address}${index}`))
}

beforeEach(() => {
  vi.useFakeTimers()
  isBusy = true
  seen = []
  queue = new AcceptQueue({ perSecond: 100, waitingMax: 512, waitMaxMs: 5000, isBusy: () => isBusy, now: Date.now })
})
afterEach(() => {
  queue.close()
  vi.useRealTimers()
})

describe('those who are new', () => {
  it('come in at once while nobody waits for answers', () => {
    isBusy = false
    arrive('a', 1000)
    expect(seen.length).toBe(1000)
  })

  it('wait while others do, address by address', () => {
    arrive('a', 120)
    expect(seen.length).toBe(20)
    arrive('b', 2)
    vi.advanceTimersByTime(1000)
    expect(seen.length).toBe(120)
    expect(seen.slice(20, 25)).toEqual(['a20', 'b0', 'a21', 'b1', 'a22'])
  })

  it('do so no longer when the others have their answers', () => {
    arrive('a', 300)
    isBusy = false
    vi.advanceTimersByTime(1000)
    expect(seen).toEqual(Array.from({ length: 300 }, (_, index) => `a${index}`))
    expect(queue.waiting).toBe(0)
    expect(vi.getTimerCount()).toBe(0)
  })

  it('are sent away when too many wait, those first of whose address most do', () => {
    arrive('a', 20 + 512)
    arrive('b', 1)
    expect(seen.slice(20)).toEqual(['not a531'])
    arrive('a', 1)
    expect(seen.slice(21)).toEqual(['not a0'])
    expect(queue.waiting).toBe(512)
  })

  it('are sent away when each of them has an address of its own', () => {
    for (let index = 0; index < 20 + 513; index++) arrive(`a${index}-`, 1)
    expect(seen.slice(20)).toEqual(['not a532-0'])
    vi.advanceTimersByTime(10_000)
    expect(queue.waiting).toBe(0)
    expect(seen.filter((name) => !name.startsWith('not'))).toHaveLength(20 + 500)
  })

  it('take no turn when they have left, and are closed', () => {
    arrive('a', 20)
    for (let index = 0; index < 500; index++) queue.enter('a', visitor('gone', true))
    queue.enter('a', visitor('there'))
    vi.advanceTimersByTime(20)
    expect(seen.slice(20)).toEqual([...Array(500).fill('not gone'), 'there'])
  })

  it('are closed with the queue', () => {
    arrive('a', 22)
    queue.close()
    expect(seen.slice(20)).toEqual(['not a20', 'not a21'])
  })
})
