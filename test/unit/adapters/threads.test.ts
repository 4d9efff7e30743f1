import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, it, onTestFinished, vi } from 'vitest'
import { isAlive, listThreads } from '../../../src/adapters/machine.ts'
import { Quiet } from '../../../src/adapters/quiet.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'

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

it('excuses a thread that stays busy only until it has come to rest', NEEDS_LINUX, async () => {
  const child = spawn('sh', ['-c', 'trap "on=" USR1; while read on; do echo; while [ -n "$on" ]; do :; done; done'])
  onTestFinished(() => void child.kill())
  const pids = () => [Number(child.pid)]
  const quiet = new Quiet(pids)
  for (let round = 0; round < 2; round++) {
    child.stdin.write('on\n')
    await once(child.stdout, 'data')
    expect(await quiet.wait(50)).toBe(false)
    await vi.waitFor(async () => expect(await quiet.wait(50)).toBe(true), 30_000)
    child.kill('SIGUSR1')
    await new Quiet(pids).wait(30_000)
    for (let look = 0; look < 2; look++) await quiet.wait(50)
  }
})
