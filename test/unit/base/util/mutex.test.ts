import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { Mutex } from '../../../../src/base/util/mutex.ts'

test('tasks run one at a time and in order, and a failure reaches only its caller', async () => {
  const mutex = new Mutex()
  const steps: string[] = []
  const results = ['a', 'b', 'c'].map((name) =>
    mutex.run(async () => {
      steps.push(`start ${name}`)
      await nextTurn()
      steps.push(`end ${name}`)
      if (name === 'b') throw new Error(name)
      return name
    })
  )
  expect(steps).toEqual([])
  await mutex.settled()
  expect(steps).toEqual(['start a', 'end a', 'start b', 'end b', 'start c', 'end c'])
  expect(await Promise.all(results.map((result) => result.catch(String)))).toEqual(['a', 'Error: b', 'c'])
})

test('it is idle as soon as the last caller resumes, also after a failure', async () => {
  const mutex = new Mutex()
  const first = mutex.run(() => {})
  const last = mutex.run(() => {
    throw new Error('failed')
  })
  expect(await Promise.all([first.then(() => mutex.isIdle), last.catch(() => mutex.isIdle)])).toEqual([false, true])
})

test('settled does not wait for later tasks', async () => {
  const mutex = new Mutex()
  void mutex.run(() => Promise.reject(new Error('failed')))
  const settled = mutex.settled()
  void mutex.run(() => new Promise(() => {}))
  await expect(settled).resolves.toBeUndefined()
})
