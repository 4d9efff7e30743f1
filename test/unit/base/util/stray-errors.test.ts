import { setImmediate as turn } from 'node:timers/promises'
import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { StrayErrors } from '../../../../src/base/util/stray-errors.ts'

function createRig({ isStrict = false, isStarted = true } = {}) {
  const lines: string[] = []
  const errors = new StrayErrors(pino({}, { write: (line) => void lines.push(line) }), isStrict)
  const onFlood = vi.fn()
  if (isStarted) errors.tolerate({ isFatal: (error) => error instanceof RangeError, onFlood })
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())
  const error = new Error('stray')
  const report = (perSecond: number, seconds: number): void => {
    for (let second = 0; second < seconds; second++, nowMs += 1000) {
      for (let count = 0; count < perSecond; count++) errors.report(error)
    }
  }
  const hasStopped = () => Promise.race([errors.fatal.then(() => true), turn(false)])
  return { errors, lines, onFlood, report, hasStopped }
}

it('a steady trickle of stray errors never stops the node, and does not fill its log', async () => {
  const { errors, lines, onFlood, report, hasStopped } = createRig()
  report(9, 600)
  expect([await hasStopped(), errors.count, lines.length]).toEqual([false, 5400, 300])
  expect(onFlood).not.toHaveBeenCalled()
})

it('a flood first shuts out untrusted peers, and stops the node only if it outlasts that', async () => {
  const { onFlood, report, hasStopped } = createRig()
  // Strangers can start a flood again each time that they are let in. Their connections may take a while to end.
  for (let round = 0; round < 10; round++) {
    report(200, 30)
    report(0, 50)
  }
  report(20, 50)
  expect(await hasStopped()).toBe(false)
  expect(onFlood).toHaveBeenCalledWith(60_000)
  report(20, 10)
  expect(await hasStopped()).toBe(true)
})

it.each([
  ['of a vital part', {}, new RangeError('vital')],
  ['before any port is open', { isStarted: false }, new Error('early')],
  ['in a test', { isStrict: true }, 'no error at all']
])('one stray error %s stops the node', async (_, setting, thrown) => {
  const { errors, hasStopped } = createRig(setting)
  errors.report(thrown)
  expect(await hasStopped()).toBe(true)
})

it('a thrown value without a text is survived too', async () => {
  const { errors, hasStopped } = createRig()
  errors.report(Object.create(null))
  expect([await hasStopped(), errors.count]).toEqual([false, 1])
})
