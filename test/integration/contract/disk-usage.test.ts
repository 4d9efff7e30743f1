import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { DiskUsage } from '../../../src/contract/process/disk-usage.ts'
import { fakeDiskRoom } from '../../helpers/disk-room.ts'
import { quickDir } from '../../helpers/quick-dir.ts'

const LIMIT = 8 * 1024 * 1024
const FILES = 600
const COUNTED = FILES * 4096
const REASON = `disk limit of ${LIMIT} bytes`

/** The test decides how full the disk looks, and when the clock and the timers advance. */
function open() {
  const dir = fs.mkdtempSync(join(quickDir(), 'hp-usage-'))
  for (let index = 0; index < FILES; index++) fs.writeFileSync(join(dir, `${index}`), '')
  const setDisk = fakeDiskRoom(dir)
  const fillDisk = (bytes: number) => setDisk(1e11 - bytes, 1e12)
  fillDisk(0)
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  const usage = new DiskUsage(dir)
  onTestFinished(() => {
    usage.stop()
    vi.useRealTimers()
    vi.restoreAllMocks()
    fs.rmSync(dir, { recursive: true })
  })
  usage.start(LIMIT)
  return { usage, fillDisk, write: (bytes: number) => fs.writeFileSync(join(dir, 'new'), Buffer.alloc(bytes, 1)) }
}

describe('the count of many files', () => {
  it('is renewed after an execution, and then finds growth that freed space has hidden', async () => {
    const { usage, write } = open()
    vi.advanceTimersByTime(120_000)
    write(LIMIT)
    expect([usage.poll(LIMIT, []), await usage.finish(LIMIT), usage.bytes]).toEqual([null, null, COUNTED])
    vi.advanceTimersByTime(1000)
    expect(usage.bytes).toBeGreaterThanOrEqual(COUNTED + LIMIT)
    expect(await usage.finish(LIMIT)).toBe(REASON)
  })

  it('fails the very execution that exceeds the limit, and follows its rollback', async () => {
    const { usage, write, fillDisk } = open()
    write(LIMIT)
    fillDisk(LIMIT)
    expect(await usage.finish(LIMIT)).toBe(REASON)
    write(0)
    vi.advanceTimersByTime(2000)
    expect(usage.bytes).toBe(COUNTED + 4096)
  })

  it('is not left to the next execution when a backup has filled the same disk', async () => {
    const { usage, write, fillDisk } = open()
    fillDisk(2 * LIMIT)
    vi.advanceTimersByTime(1000)
    write(1)
    expect([await usage.finish(LIMIT), usage.bytes]).toEqual([null, COUNTED])
  })

  it('is not repeated while nothing runs', () => {
    const { usage, write } = open()
    write(1)
    vi.advanceTimersByTime(120_000)
    expect(usage.bytes).toBe(COUNTED)
  })
})
