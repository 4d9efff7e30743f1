import { describe, expect, it } from 'vitest'
import { KeyedSemaphore, Semaphore } from '../../../../src/base/util/semaphore.ts'

const signal = new AbortController().signal

describe('turns', () => {
  it('are handed on in the order of arrival, no more at a time than allowed', async () => {
    const turns = new Semaphore(1)
    const order: number[] = []
    const end = await turns.take(signal)
    const waiting = [1, 2].map(async (name) => {
      const endOwn = await turns.take(signal)
      order.push(name)
      endOwn()
      endOwn()
    })
    expect(order).toEqual([])
    end()
    await Promise.all(waiting)
    expect(order).toEqual([1, 2])
    expect(turns.isIdle).toBe(true)
  })

  it('are left by who gives up, without being lost', async () => {
    const turns = new Semaphore(1)
    const end = await turns.take(signal)
    const controller = new AbortController()
    const given = turns.take(controller.signal)
    controller.abort(new Error('gave up'))
    await expect(given).rejects.toThrow('gave up')
    end()
    expect(turns.isIdle).toBe(true)
    ;(await turns.take(signal))()
  })
  it('of each key are forgotten once idle, also when nobody had one', async () => {
    const turns = new KeyedSemaphore<string>(1)
    await expect(turns.take('a', AbortSignal.abort(new Error('gone')))).rejects.toThrow('gone')
    expect(turns.size).toBe(0)
    const end = await turns.take('a', signal)
    const controller = new AbortController()
    const given = turns.take('a', controller.signal)
    controller.abort(new Error('gave up'))
    await expect(given).rejects.toThrow('gave up')
    expect(turns.size).toBe(1)
    ;(await turns.take('b', signal))()
    expect(turns.size).toBe(1)
    end()
    expect(turns.size).toBe(0)
  })
})
