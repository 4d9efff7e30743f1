import { expect, it, onTestFinished, vi } from 'vitest'
import { startWorkTimer } from '../../../../../src/base/util/rates/work-timer.ts'
import { Random } from '../../../../sim/random.ts'

it('counts all work, and little of any pause or of earlier work', () => {
  const random = new Random(1)
  let [nowMs, cpuMs] = [0, 0]
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  vi.spyOn(process, 'cpuUsage').mockImplementation(() => ({ user: 750 * cpuMs, system: 250 * cpuMs }))
  onTestFinished(() => void vi.restoreAllMocks())
  const drawMs = (): number => Math.floor(2 ** random.between(-4, 12))
  const work = (ms: number): void => {
    nowMs += ms
    cpuMs += ms
  }
  for (let count = 0; count < 1000; count++) {
    work(drawMs())
    const [workMs, pauseMs] = [drawMs(), drawMs()]
    const read = startWorkTimer()
    work(workMs)
    nowMs += pauseMs
    expect(read()).toBeGreaterThanOrEqual(workMs)
    expect(read()).toBeLessThanOrEqual(workMs + Math.min(pauseMs, 25))
  }
})
