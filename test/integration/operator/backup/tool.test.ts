/** Real processes stand in for restic, and the clock is virtual. */
import { existsSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { isAlive } from '../../../../src/adapters/machine.ts'
import { STALL } from '../../../../src/operator/backup/stall.ts'
import { collect, streamTool } from '../../../../src/operator/backup/tool.ts'
import { needs } from '../../../helpers/needs.ts'

/** The script runs in a child of the tool, as under a wrapper. */
async function start(script: string, signal?: AbortSignal) {
  const program = `${script}; setInterval(() => {}, 1e6); process.stdout.write(String(process.pid))`
  const output = streamTool('sh', ['-c', '"$0" -e "$1"; exit', process.execPath, program], { explain: String, signal })
  return { output, pid: Number((await output.next()).value) }
}

describe('a copy tool', needs('/proc/self/io', existsSync('/proc/self/io')), () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'setTimeout', 'clearTimeout'] }))
  afterEach(() => void vi.useRealTimers())

  it.each([
    ['stalls', /has made no progress for 15 min/, STALL.ms],
    ['is interrupted', /aborted/, 0]
  ])('that %s is ended with its children, even if it ignores that', async (_, cause, ms) => {
    const ending = new AbortController()
    const { output, pid } = await start('', ending.signal)
    if (ms === 0) ending.abort()
    vi.advanceTimersByTime(ms + 60_000)
    await expect(collect(output)).rejects.toThrow(cause)
    await vi.waitFor(() => expect(isAlive(pid)).toBe(false), 20_000)
  })

  it.each([
    [STALL.bytes, 'finishes'],
    [100, 'stalls']
  ])('that writes %i bytes elsewhere every ten minutes %s', async (bytes, end) => {
    const { output, pid } = await start(`process.on('SIGHUP', () => process.exit()).on('SIGUSR2', () => {
      fs.writeFileSync('/dev/null', Buffer.alloc(${bytes}))
      console.log()
    })`)
    const run = async () => {
      for (let count = 0; count < 6; count++) {
        process.kill(pid, 'SIGUSR2')
        await output.next()
        vi.advanceTimersByTime(600_000)
      }
      process.kill(pid, 'SIGHUP')
    }
    if (end === 'finishes') await expect(run().then(() => collect(output))).resolves.toBe('')
    else
      await expect(
        run().catch((error) => (error.code === 'ESRCH' ? collect(output) : Promise.reject(error)))
      ).rejects.toThrow('no progress')
  })
})
