import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { watchPath } from '../../../src/base/system/path-watch.ts'
import { HostFiles } from '../../../src/contract/sandbox/host-files.ts'
import { needs } from '../../helpers/needs.ts'
import { makeDir } from './helpers.ts'

const WATCHES = needs(
  'readable directories of ext4, XFS or Btrfs on the way to TMPDIR',
  watchPath(join(tmpdir(), 'any name'))
)

it('where paths cannot be watched, only a change of the system may be noticed late', () => {
  const dir = join(makeDir(), 'not \ufffd watched')
  fs.mkdirSync(dir)
  const [system, own] = [join(dir, 'system'), join(dir, 'own')]
  const host = new HostFiles()
  host.watchSystem(system)
  host.watch(own)
  expect(host.findChange()).toBeNull()
  fs.writeFileSync(system, '')
  expect(host.findChange(Number.POSITIVE_INFINITY)).toBeNull()
  expect(host.findChange()).toBe(system)
  fs.writeFileSync(own, '')
  expect(host.findChange(Number.POSITIVE_INFINITY)).toBe(own)
})

describe('a watched path', WATCHES, () => {
  /** The path leads through a relative symlink that steps back, and through an absolute one. */
  function makeWay() {
    const dir = makeDir()
    const at = (name: string): string => join(dir, name)
    for (const name of ['a', 'b', 'c/cfg', 'other/cfg']) fs.mkdirSync(at(name), { recursive: true })
    fs.symlinkSync('../b/link', at('a/link'))
    fs.symlinkSync(at('c'), at('b/link'))
    const path = at('a/link/cfg')
    const host = new HostFiles()
    host.watch(path)
    expect(host.findChange()).toBeNull()
    return { at, path, host }
  }

  // A mount anywhere on the machine at this moment rightly causes a recheck.
  it('is not looked at while only its neighbours and its content change', { retry: 3 }, () => {
    const { at, host } = makeWay()
    for (const name of ['a/new', 'c/new', 'c/cfg/new']) fs.writeFileSync(at(name), '')
    const looks = [vi.spyOn(fs, 'statSync'), vi.spyOn(fs, 'lstatSync')]
    syncBuiltinESMExports()
    onTestFinished(() => {
      vi.restoreAllMocks()
      syncBuiltinESMExports()
    })
    expect(host.findChange()).toBeNull()
    for (const look of looks) expect(look).not.toHaveBeenCalled()
  })

  it.each(['a', 'a/link', 'b', 'b/link', 'c', 'c/cfg'])('has changed, and stays so, once %s is moved', (name) => {
    const { at, path, host } = makeWay()
    fs.renameSync(at(name), at('moved'))
    expect([host.findChange(), host.findChange()]).toEqual([path, path])
  })

  it('has changed when a link is replaced in one step, also for a second layout', () => {
    const { at, path, host } = makeWay()
    const second = new HostFiles()
    second.realPathOf(path)
    expect(second.findChange()).toBeNull()
    fs.symlinkSync(at('other'), at('next'))
    fs.renameSync(at('next'), at('b/link'))
    expect([host.findChange(), second.findChange()]).toEqual([path, path])
  })

  it('is watched on its new way after a change that kept its target', () => {
    const { at, path, host } = makeWay()
    fs.symlinkSync(at('c'), at('other/link'))
    fs.rmSync(at('a/link'))
    fs.symlinkSync('../other/link', at('a/link'))
    expect(host.findChange()).toBeNull()
    fs.rmSync(at('other/link'))
    expect(host.findChange()).toBe(path)
  })

  it('has changed when it comes into being, or its listing gains a name', () => {
    const { at, host } = makeWay()
    host.kindOf(at('b/deep/hist'))
    const listing = new HostFiles()
    listing.list(at('other'))
    expect([host.findChange(), listing.findChange()]).toEqual([null, null])
    fs.writeFileSync(at('other/new'), '')
    expect(listing.findChange()).toBe(at('other'))
    fs.mkdirSync(at('b/deep/hist'), { recursive: true })
    expect(host.findChange()).toBe(at('b/deep/hist'))
  })

  it('has changed although the event was lost', (context) => {
    const queued = Number(fs.readFileSync('/proc/sys/fs/inotify/max_queued_events', 'utf8'))
    context.skip(queued > 100_000, 'needs a short queue of inotify')
    const { at, path, host } = makeWay()
    // The kernel merges equal events that follow each other.
    const neighbours = [at('c/one'), at('c/two')]
    for (const file of neighbours) fs.writeFileSync(file, '')
    for (let count = 0; count < queued; count++) fs.chmodSync(neighbours[count % 2] as string, 0o600)
    fs.renameSync(at('c/cfg'), at('moved'))
    expect(host.findChange()).toBe(path)
  })

  it('has changed under a new mount', (context) => {
    const { at, path, host } = makeWay()
    context.skip(spawnSync('mount', ['--bind', at('other'), at('c')]).status !== 0, 'needs the right to mount')
    try {
      expect(host.findChange()).toBe(path)
    } finally {
      spawnSync('umount', [at('c')])
    }
  })
})
