import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, it, onTestFinished, vi } from 'vitest'
import { isAlive, listThreads } from '../../../src/adapters/machine.js'
import { NEEDS_LINUX } from '../../helpers/needs.js'

it('shows that a sleeping thread has run between two looks, and that it has ended', NEEDS_LINUX, async () => {
  const child = spawn('cat')
  onTestFinished(() => void child.kill())
  const pid = Number(child.pid)
  const echoAndSleep = async (): Promise<string | undefined> => {
    child.stdin.write('x')
    await once(child.stdout, 'data')
    const asleep = [{ id: String(pid), name: 'cat', isBusy: false, isStopped: false }]
    await vi.waitFor(() => expect(listThreads([pid])).toMatchObject(asleep), 10_000)
    return listThreads([pid])[0]?.runs
  }
  const first = await echoAndSleep()
  expect(await echoAndSleep()).not.toBe(first)
  expect(isAlive(pid)).toBe(true)
  child.stdin.end()
  await once(child, 'exit')
  expect([listThreads([pid]), isAlive(pid)]).toEqual([[], false])
})
