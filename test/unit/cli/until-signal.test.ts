import { expect, it } from 'vitest'
import { untilSignal } from '../../../src/cli/operator/long-task.ts'

it.each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)(
  '%s, however often, ends a long work no sooner than it has cleaned up',
  async (name) => {
    let cleanUp = (): void => {}
    const work = untilSignal(async (signal) => {
      await new Promise<void>((resolve) => {
        cleanUp = resolve
      })
      signal.throwIfAborted()
    })
    const before = process.listenerCount(name)
    // True: there is a listener, without which the process would have ended.
    expect([process.emit(name, name), process.emit(name, name)]).toEqual([true, true])
    expect(process.listenerCount(name)).toBe(before)
    cleanUp()
    await expect(work).rejects.toThrow('stopped')
    expect(process.listenerCount(name)).toBe(before - 1)
  }
)
