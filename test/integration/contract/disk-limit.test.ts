import {
  chmodSync,
  chownSync,
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readlinkSync,
  unlinkSync,
  writeFileSync,
  writeSync
} from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { DiskUsage } from '../../../src/contract/process/disk-usage.ts'
import { closeQuietly } from '../../../src/contract/temp-files.ts'
import { NEEDS_LINUX, needs } from '../../helpers/needs.ts'
import { canMountDisks, mountSmallDisk, releaseDisk } from '../../helpers/small-disk.ts'
import { makeDir, onCleanup } from '../../unit/contract/helpers.ts'
import { becomeOtherUser, OTHER_USER } from './other-user.ts'

describe('DiskUsage', () => {
  it('reads a large directory bit by bit', NEEDS_LINUX, () => {
    const dir = makeDir()
    for (let index = 0; index < 10_000; index++) closeSync(openSync(join(dir, String(index)), 'w'))
    const isOpen = () =>
      readdirSync('/proc/self/fd').some((fd) => {
        try {
          return readlinkSync(`/proc/self/fd/${fd}`) === dir
        } catch {
          return false
        }
      })
    const usage = new DiskUsage(dir)
    // Fewer bytes than anything has.
    expect(usage.poll(-1, [])).toBeNull()
    expect(isOpen()).toBe(true)
    while (usage.poll(-1, []) === null);
    expect(isOpen()).toBe(false)
  })

  it('finds at the end what was written where a count had been already', async () => {
    const dir = makeDir()
    const many = join(dir, 'many')
    mkdirSync(many)
    for (let index = 0; index < 10_000; index++) closeSync(openSync(join(many, String(index)), 'w'))
    const usage = new DiskUsage(dir)
    const limit = 48 * 1024 * 1024
    expect(usage.poll(limit, [])).toBeNull()
    writeFileSync(join(dir, 'large'), Buffer.alloc(limit / 2))
    expect(await usage.finish(limit)).toBe(`disk limit of ${limit} bytes`)
  })

  // On a shared disk, space that other tests free can hide growth.
  describe('on a disk of its own', needs('root, to mount a file system', canMountDisks()), () => {
    const limit = 1024 * 1024
    const reason = `disk limit of ${limit} bytes`
    function mount() {
      const disk = makeDir()
      mountSmallDisk(disk, 8, 2000)
      onCleanup(() => releaseDisk(disk))
      const dir = join(disk, 'contract')
      mkdirSync(dir)
      writeFileSync(join(disk, 'other'), Buffer.alloc(3 * limit))
      const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
      onCleanup(() => clock.mockRestore())
      const growUnseen = () => {
        unlinkSync(join(disk, 'other'))
        writeFileSync(join(dir, 'large'), Buffer.alloc(2 * limit))
      }
      return { dir, clock, growUnseen, usage: new DiskUsage(dir) }
    }

    it('counts files without content, of which a file system has only so many', async () => {
      const { dir, usage } = mount()
      expect(await usage.finish(limit)).toBeNull()
      for (let index = 0; index < 1000; index++) closeSync(openSync(join(dir, String(index)), 'w'))
      expect(await usage.finish(limit)).toBe(reason)
    })

    it('does not end an execution on a count that was made during it', async () => {
      const { usage, growUnseen } = mount()
      expect(usage.poll(limit, [])).toBeNull()
      growUnseen()
      expect(await usage.finish(limit)).toBe(reason)
    })

    it('counts a few files again after a second, since freed space can hide their growth', async () => {
      const { usage, growUnseen, clock } = mount()
      expect(await usage.finish(limit)).toBeNull()
      growUnseen()
      clock.mockReturnValue(1001)
      expect(usage.poll(limit, [])).toBe(reason)
    })
  })

  it.each(['000', '300', '400'])('counts what lies in a directory of mode %s', async (mode) => {
    const dir = makeDir()
    const closed = join(dir, 'closed')
    mkdirSync(closed)
    writeFileSync(join(closed, 'file'), Buffer.alloc(1024 * 1024))
    for (const path of [dir, closed, join(closed, 'file')]) chownSync(path, OTHER_USER, -1)
    chmodSync(closed, Number.parseInt(mode, 8))
    becomeOtherUser()
    expect(await new DiskUsage(dir).finish(512 * 1024)).toBe('disk limit of 524288 bytes')
  })

  it('counts what only descriptors lead to, bit by bit too', NEEDS_LINUX, () => {
    const dir = makeDir()
    const file = openSync(join(dir, 'file'), 'w')
    const others = Array.from({ length: 500 }, () => openSync('/dev/null', 'r'))
    onCleanup(() => [file, ...others].forEach(closeQuietly))
    writeSync(file, Buffer.alloc(1024 * 1024))
    unlinkSync(join(dir, 'file'))
    const usage = new DiskUsage(dir)
    const pids = Array<number>(200).fill(process.pid)
    expect(usage.poll(512 * 1024, pids)).toBeNull()
    let reason: string | null = null
    while (reason === null) reason = usage.poll(512 * 1024, pids)
    expect(reason).toBe('disk limit of 524288 bytes')
  })

  it(
    'takes what has come for what a process holds that hides its descriptors',
    needs('root, to mount a file system', canMountDisks()),
    () => {
      const dir = makeDir()
      mountSmallDisk(dir, 8)
      onCleanup(() => releaseDisk(dir))
      becomeOtherUser()
      const usage = new DiskUsage(dir)
      const limit = 1024 * 1024
      // With the clock stopped, one poll completes a count however busy the machine is.
      const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
      onCleanup(() => clock.mockRestore())
      // Root's, which shows nothing to others.
      const poll = () => usage.poll(limit, [1])
      expect(poll()).toBeNull()
      const file = openSync(join(dir, 'file'), 'w+')
      onCleanup(() => closeQuietly(file))
      unlinkSync(join(dir, 'file'))
      writeSync(file, Buffer.alloc(2 * limit))
      expect(poll()).toBe(`disk limit of ${limit} bytes`)
    }
  )
})
