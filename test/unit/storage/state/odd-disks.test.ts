import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { measureDisk } from '../../../../src/base/system/disk-room.ts'
import { isOnLocalDisk } from '../../../../src/base/system/file-system-kind.ts'
import { zeroThroughMapping } from '../../../../src/base/system/mapped-write.ts'
import { isOnNoexec } from '../../../../src/base/util/executable.ts'
import { createContractDir, loadConfig } from '../../../../src/config/index.ts'
import { resolveBinary } from '../../../../src/contract/binary.ts'
import { examineLinks } from '../../../../src/operator/diagnosis/files.ts'
import { explainNoRoom, hashState } from '../../../../src/storage/state/index.ts'
import { tryFileTimes } from '../../../../src/storage/state/scan/file-times.ts'
import { callCli } from '../../../helpers/call-cli.ts'
import { NEEDS_LINUX, needs } from '../../../helpers/needs.ts'
import { canMountDisks, fillDisk, releaseDisk } from '../../../helpers/small-disk.ts'
import { DISK_DIR, Sandbox } from './helpers.ts'

const NEEDS_ROOT = needs('root, to mount a file system', canMountDisks())

function makeDir(base = tmpdir()): string {
  const dir = fs.mkdtempSync(join(base, 'hp-disk-'))
  onTestFinished(() => fs.rmSync(dir, { recursive: true, force: true }))
  return dir
}

function mount(type: string, options = 'rw', dir = makeDir()): string {
  execFileSync('mount', ['-t', type, '-o', options, 'none', dir], { stdio: 'pipe' })
  onTestFinished(() => releaseDisk(dir))
  return dir
}

function mountOverlay(base: string): string {
  const layers = ['lower', 'upper', 'work'].map((name) => `${name}dir=${makeDir(base)}`)
  return mount('overlay', layers.join(','))
}

function makeBox(base?: string): Sandbox {
  const box = new Sandbox(base)
  onTestFinished(() => box.destroy())
  return box
}

/** Lets `Date.now` differ from the clock that dates files. */
function shiftClock(ms: number): void {
  const now = Date.now
  const spy = vi.spyOn(Date, 'now').mockImplementation(() => now() + ms)
  onTestFinished(() => spy.mockRestore())
}

describe('file times', NEEDS_LINUX, () => {
  const NEEDS_DISK = needs('ext4, XFS or Btrfs', isOnLocalDisk(DISK_DIR))

  it.for([
    ['tmpfs', (): string => '/dev/shm'],
    ['overlayfs over tmpfs', (): string => mountOverlay(mount('tmpfs'))],
    ['overlayfs over a disk', (): string => mountOverlay(DISK_DIR)],
    ['ramfs', (): string => mount('ramfs')]
  ] as const)('hide no write through a mapping on %s', async ([name, prepare], { skip }) => {
    const isLayered = name === 'overlayfs over a disk'
    skip(name !== 'tmpfs' && NEEDS_ROOT.skip === true, 'needs root, to mount a file system')
    skip(isLayered && NEEDS_DISK.skip === true, 'needs ext4, XFS or Btrfs')
    const box = makeBox(prepare())
    box.write('count', 'x')
    const store = await box.open()
    if (isLayered) expect(store.hasTrueTimes).toBe(true)
    expect(store.showsMappedWrites).toBe(isLayered)
    // The file must be old enough for a scan to trust its times.
    await vi.waitUntil(() => Date.now() - fs.statSync(box.path('count')).ctimeMs > 60)
    await store.scan()
    const fd = fs.openSync(box.path('count'), 'r+')
    zeroThroughMapping(fd)
    fs.closeSync(fd)
    expect(box.read('count')).toBe('\0')
    expect((await store.scan()).root).toBe((await hashState(box.stateDir)).root)
  })

  it('count on a disk, and the trial leaves nothing behind', NEEDS_DISK, () => {
    const dir = makeDir(DISK_DIR)
    expect([tryFileTimes(dir), fs.readdirSync(dir)]).toEqual([true, []])
  })

  it.each([-60_000, 60_000])('do not count if they are %d ms off, as on a file server', (ms) => {
    shiftClock(ms)
    expect(tryFileTimes(makeDir(DISK_DIR))).toBe(false)
  })
})

describe('free space', () => {
  it('is counted in blocks, whatever size the file system likes to transfer', NEEDS_LINUX, () => {
    const { totalBytes } = measureDisk(tmpdir())
    const virtiofs = { ...fs.statfsSync(tmpdir()), bsize: 2 ** 20 }
    const spy = vi.spyOn(fs, 'statfsSync').mockReturnValue(virtiofs)
    onTestFinished(() => spy.mockRestore())
    expect(measureDisk(tmpdir()).totalBytes).toBe(totalBytes)
  })

  it('is not taken to be missing where the file system states no size', NEEDS_ROOT, async () => {
    const box = makeBox(mount('ramfs'))
    const store = await box.open()
    box.write('file', 'content')
    await store.scan()
    expect(await store.checkRoomForCommit()).toBeNull()
  })

  it('is asked of the disk that is full, also if the error names no file or two', NEEDS_ROOT, async () => {
    const full = mount('tmpfs', 'size=64k')
    fillDisk(full)
    const advice = `the disk is full: make room on the file system of ${full}`
    expect((await callCli(['new', join(full, 'node')])).stderr).toContain(advice)
    const error = await fs.promises.copyFile(process.execPath, join(full, 'copy')).catch((thrown: unknown) => thrown)
    expect(explainNoRoom(error)).toContain(advice)
  })
})

it('names `noexec` as the reason why a program cannot run', NEEDS_ROOT, async () => {
  const dir = join(mount('tmpfs', 'noexec'), 'node')
  await createContractDir(dir, { binary: 'bin/run' })
  const program = join(dir, 'bin', 'run')
  fs.writeFileSync(program, '#!/bin/sh\n', { mode: 0o644 })
  expect(isOnNoexec(program)).toBe(false)
  fs.chmodSync(program, 0o755)
  await expect(loadConfig(dir)).rejects.toThrow('`noexec`')
  expect(() => resolveBinary(dir, 'bin/run', '')).toThrow('`noexec`')
  expect((await callCli(['new', join(makeDir(), 'other'), '--binary', program])).stderr).toContain('`noexec`')
})

describe('a link', () => {
  it('in the place of state/ is named as the cause', async () => {
    const box = makeBox()
    fs.symlinkSync(makeDir(), box.stateDir)
    await expect((await box.open()).scan()).rejects.toThrow('is a symbolic link')
    expect(await examineLinks(box.dir)).toMatchObject([{ state: 'problem' }])
  })

  it('is refused before a rollback could put state/ on another disk than hist/', NEEDS_ROOT, async () => {
    const box = makeBox()
    const other = mount('tmpfs')
    for (const path of [box.stateDir, box.metaDir]) fs.symlinkSync(makeDir(other), path)
    await expect(box.open()).rejects.toThrow(/same file system.*is a symbolic link/)
  })

  it.each(['state', 'hist', 'log'])('from %s/ to a disk that is not mounted is named', async (name) => {
    const dir = join(makeDir(), 'node')
    await createContractDir(dir)
    fs.rmSync(join(dir, name), { recursive: true })
    fs.symlinkSync('/nowhere/data', join(dir, name))
    await expect(loadConfig(dir)).rejects.toThrow(`${name} is a link to /nowhere/data`)
  })
})
