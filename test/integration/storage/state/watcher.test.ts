import { execFileSync, spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import * as fc from 'fast-check'
import koffi from 'koffi'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { Inotify, isNotifying } from '../../../../src/base/system/inotify.ts'
import { hashState, listFiles, type StateStore } from '../../../../src/storage/state/index.ts'
import { RETRY_SCANS } from '../../../../src/storage/state/scan/dir-watch.ts'
import { WATCHED_ENTRIES_MIN } from '../../../../src/storage/state/scan/watcher.ts'
import { needs } from '../../../helpers/needs.ts'
import { DISK_DIR, listTree, Sandbox } from '../../../unit/storage/state/helpers.ts'

const isPossible = isNotifying(DISK_DIR)

const libc = koffi.load(null)
const mmap = libc.func('intptr_t mmap(intptr_t at, size_t length, int protection, int flags, int fd, long offset)')
const msync = libc.func('int msync(intptr_t at, size_t length, int flags)')
const munmap = libc.func('int munmap(intptr_t at, size_t length)')
const memset = libc.func('intptr_t memset(intptr_t at, int value, size_t length)')
const [PROT_READ_WRITE, MAP_SHARED, MS_SYNC] = [3, 1, 4]
const LIMITS = { entries: 500, bytes: 1_000_000 }

let box: Sandbox
let store: StateStore
let writers: { write(value: number): void; close(): void }[] = []

async function setUp(): Promise<void> {
  box = new Sandbox(DISK_DIR)
  for (let i = 0; i < WATCHED_ENTRIES_MIN; i++) box.write(`${['', 'a/', 'a/b/', 'c/'][i % 4]}f${i}`, `file ${i}`)
  store = await box.open({ limits: LIMITS })
  await store.commit((await store.scan()).root)
  await settle()
}

async function tearDown(): Promise<void> {
  closeWriters()
  await box.destroy()
}

function closeWriters(): void {
  for (const writer of writers) writer.close()
  writers = []
}

/** These tests make the store trust all timestamps immediately. The next change must therefore get a later timestamp. */
function awaitClockTick(): void {
  const stamp = () => {
    fs.chmodSync(box.dir, 0o700)
    return fs.statSync(box.dir, { bigint: true }).ctimeNs
  }
  for (const first = stamp(); stamp() === first;);
}

/** Scans until everything that can be watched is watched. Returns the number of entries that are still checked. */
async function settle(): Promise<number> {
  let checked = Number.POSITIVE_INFINITY
  for (let i = 0; i < RETRY_SCANS + 3 && checked > 0; i++) checked = (await store.scan()).checkedEntries
  awaitClockTick()
  return checked
}

/** The scan comes first, because reading the files for the comparison ends their watches. */
async function expectTrueScan(): Promise<boolean> {
  const found = await store.scan()
  const { root, entries, bytes } = await hashState(box.stateDir)
  expect(found).toMatchObject({ root, entries, bytes })
  awaitClockTick()
  return found.changed
}

const watchAll = () => store.watch([...listFiles(store.scannedTree ?? store.committedTree)])

function holdOpen(file: string): void {
  const fd = fs.openSync(file, 'r+')
  writers.push({ write: (value) => fs.writeSync(fd, `${value}`, 0), close: () => fs.closeSync(fd) })
}

/** Maps a file and closes it, so that only the mapping can write. */
function holdMapped(file: string): void {
  const fd = fs.openSync(file, 'r+')
  const at: number = mmap(0, 1, PROT_READ_WRITE, MAP_SHARED, fd, 0)
  fs.closeSync(fd)
  expect(at).not.toBe(-1)
  const write = (value: number) => {
    memset(at, value, 1)
    // Only the first write to a clean page updates the timestamps. In a node, `preserve` cleans the page.
    msync(at, 1, MS_SYNC)
  }
  writers.push({ write, close: () => munmap(at, 1) })
}

function writeThroughLink(file: string, link: string): void {
  fs.linkSync(file, link)
  fs.appendFileSync(link, 'linked')
  fs.unlinkSync(link)
}

/** Existing entries, an unused name inside the state and an unused name outside it. */
type Places = Record<'file' | 'other' | 'dir' | 'fresh' | 'outside', string>

/** No action empties a file, because a write to its mapping would then crash. */
const ACTIONS = {
  create: ({ fresh }, value) => fs.writeFileSync(fresh, `${value}`),
  overwrite: ({ file }, value) => fs.writeFileSync(file, `${value}`, { flag: 'r+' }),
  read: ({ file }) => fs.readFileSync(file),
  resize: ({ file }, value) => fs.truncateSync(file, 1 + value),
  chmod: ({ file }) => fs.chmodSync(file, fs.statSync(file).mode ^ 0o100),
  remove: ({ file }) => fs.unlinkSync(file),
  rename: ({ file, fresh }) => fs.renameSync(file, fresh),
  replace: ({ file, other }) => fs.renameSync(other, file),
  symlink: ({ fresh }) => fs.symlinkSync('nowhere', fresh),
  link: ({ file, fresh }) => fs.linkSync(file, fresh),
  writeThroughInnerLink: ({ file, fresh }) => writeThroughLink(file, fresh),
  writeThroughOuterLink: ({ file, outside }) => writeThroughLink(file, outside),
  holdOpen: ({ file }) => holdOpen(file),
  holdMapped: ({ file }) => holdMapped(file),
  closeWriters,
  makeDirs: ({ fresh }) => {
    fs.mkdirSync(`${fresh}/inner`, { recursive: true })
    fs.writeFileSync(`${fresh}/inner/file`, 'new')
  },
  moveDir: ({ dir, fresh }) => fresh.startsWith(`${dir}/`) || fs.renameSync(dir, fresh),
  removeDir: ({ dir }) => dir === box.stateDir || fs.rmSync(dir, { recursive: true }),
  changeDirOutside: ({ dir, outside }) => {
    fs.renameSync(dir, outside)
    fs.writeFileSync(path.join(outside, path.basename(outside)), 'added')
    fs.renameSync(outside, dir)
  },
  replaceDir: ({ dir, outside }) => {
    fs.renameSync(dir, outside)
    fs.cpSync(outside, dir, { recursive: true, verbatimSymlinks: true })
  }
} satisfies Record<string, (places: Places, value: number) => unknown>

let nextName = 0

function act(action: keyof typeof ACTIONS, first: number, second: number): void {
  const names = fs.readdirSync(box.stateDir, { recursive: true, encoding: 'utf8' })
  const all = ['', ...names.sort()].map((name) => box.path(name))
  const files = all.filter((entry) => fs.lstatSync(entry).isFile())
  const dirs = all.filter((entry) => fs.lstatSync(entry).isDirectory())
  if (files.length === 0) return
  const pick = (from: string[], index: number) => from[index % from.length]!
  const name = `new ${nextName++}`
  const existing = { file: pick(files, first), other: pick(files, second), dir: pick(dirs, first) }
  ACTIONS[action]({ ...existing, fresh: `${pick(dirs, second)}/${name}`, outside: `${box.dir}/${name}` }, second)
}

describe('a watched state', needs('ext4, XFS or Btrfs', isPossible), () => {
  beforeEach(async () => {
    // Both clocks stand still a day ahead. Every file then looks old, and no pause looks like a rewind.
    vi.useFakeTimers({ now: Date.now() + 86_400_000, toFake: ['Date', 'performance'] })
    await setUp()
  })
  afterEach(async () => {
    vi.useRealTimers()
    vi.restoreAllMocks()
    await tearDown()
  })

  it('has the root of a full read after any changes, commits and rollbacks', async () => {
    const kinds = Object.keys(ACTIONS) as (keyof typeof ACTIONS)[]
    const step = fc.record({
      actions: fc.array(fc.tuple(fc.constantFrom(...kinds), fc.nat(255), fc.nat(255)), { maxLength: 4 }),
      end: fc.constantFrom('scan', 'commit', 'rollback'),
      ahead: fc.constantFrom('nothing', 'watch', 'scrub', 'restart'),
      isSettled: fc.nat(3).map((value) => value > 0)
    })
    const property = fc.property(fc.array(step, { minLength: 8, maxLength: 16 }), async (steps) => {
      await tearDown()
      await setUp()
      nextName = 0
      for (const [index, { actions, end, ahead, isSettled }] of steps.entries()) {
        // This drops all watches.
        if (ahead === 'restart') await store.examine().then(awaitClockTick)
        for (const action of actions) {
          act(...action)
          if (ahead === 'scrub') await store.findDamage(store.beginVerifying('state'), 1000)
          else if (ahead !== 'nothing') await watchAll()
        }
        for (const writer of writers) writer.write(index)
        if (end === 'rollback') await store.rollback()
        const isChanged = await expectTrueScan()
        if (end === 'rollback') expect(isChanged).toBe(false)
        if (end === 'commit') await store.commit((await store.scan()).root)
        if (end !== 'scan') expect(listTree(store.snapshotDir)).toEqual(listTree(box.stateDir))
        if (isSettled) await settle()
      }
    })
    await fc.assert(property, { seed: 1, numRuns: Number(process.env.HP_WATCH_RUNS ?? 8) })
  }, 600_000)

  it('checks only the path to a changed file, in a scan and in a rollback', async () => {
    expect(await store.scan()).toMatchObject({ checkedEntries: 0, entries: WATCHED_ENTRIES_MIN + 3 })
    box.write('a/b/f2', 'changed')
    expect(await store.scan()).toMatchObject({ checkedEntries: 3, hashedFiles: 1, changed: true })
    const lstat = vi.spyOn(fs, 'lstatSync')
    await store.rollback()
    expect(lstat.mock.calls.map(([file]) => file)).not.toContain(box.path('f0'))
    expect(box.read('a/b/f2')).toBe('file 2')
    expect(await settle()).toBe(0)
  })

  it('leaves a ledger nothing to check after a start, or after the scrub has read every file', async () => {
    await store.close()
    store = await box.open()
    await store.recover(store.committedRoot)
    await watchAll()
    expect(await store.scan()).toMatchObject({ checkedEntries: 0 })
    await store.findDamage(store.beginVerifying('state'), 1000)
    expect(await store.scan()).toMatchObject({ checkedEntries: 0 })
  })

  it('restores the mode of a directory whose files were watched between two scans', async () => {
    fs.chmodSync(box.path('a/b'), 0o555)
    await watchAll()
    await store.scan()
    expect(fs.statSync(box.path('a/b')).mode & 0o700).toBe(0o700)
  })

  it('keeps checking a file while it is mapped', async () => {
    holdMapped(box.path('f0'))
    expect(await settle()).toBe(1)
    writers[0]!.write(0)
    expect(await expectTrueScan()).toBe(true)
    closeWriters()
    expect(await settle()).toBe(0)
  })

  it('splits a hard link that was made from outside', async () => {
    fs.linkSync(box.path('a/f1'), `${box.dir}/link`)
    await store.scan()
    expect(fs.statSync(box.path('a/f1')).nlink).toBe(1)
  })

  it('finds a write between the check of a file and the start of its watch', async () => {
    box.read('f0')
    vi.spyOn(Inotify.prototype, 'add').mockImplementationOnce(function (this: Inotify, file, mask) {
      fs.appendFileSync(file, 'late')
      return this.add(file, mask)
    })
    await settle()
    expect(await expectTrueScan()).toBe(true)
  })

  it('finds a change whose event was lost in an overflow', async ({ skip }) => {
    const queueLength = Number(fs.readFileSync('/proc/sys/fs/inotify/max_queued_events', 'utf8'))
    if (queueLength > 100_000) skip('the queue of inotify is too long to overflow')
    // The kernel merges equal events in a row, so two files take turns.
    for (let i = 0; i <= queueLength; i++) fs.chmodSync(box.path(i % 2 === 0 ? 'f0' : 'f4'), 0o644)
    box.write('c/f3', 'changed')
    expect(await expectTrueScan()).toBe(true)
    expect(await settle()).toBe(0)
  })

  it('gives watches back when the user has none left, and checks the other entries', async () => {
    vi.spyOn(Inotify.prototype, 'add').mockImplementationOnce(() => {
      throw Object.assign(new Error('no watches'), { code: 'ENOSPC' })
    })
    box.write('new/file', 'new')
    const checked = await settle()
    expect(checked).toBeGreaterThan(0)
    expect(checked).toBeLessThan(WATCHED_ENTRIES_MIN)
    for (let i = 0; i <= WATCHED_ENTRIES_MIN; i++) act('overwrite', i, i)
    expect(await expectTrueScan()).toBe(true)
  })

  it('checks every entry on a file system that does not notify', async () => {
    const nfs = { ...fs.statfsSync(box.dir), type: 0x6969 }
    vi.spyOn(fs, 'statfsSync').mockReturnValue(nfs)
    await store.examine()
    expect(await settle()).toBe(WATCHED_ENTRIES_MIN + 3)
  })

  it('lists a changed directory that folds case', async () => {
    vi.spyOn(Inotify.prototype, 'hasExactNames').mockReturnValue(false)
    box.write('c/new', 'new')
    expect((await store.scan()).checkedEntries).toBe(1 + fs.readdirSync(box.path('c')).length)
  })

  it('does not rely on events when it looks for damage', async () => {
    vi.spyOn(Inotify.prototype, 'drain').mockReturnValue(true)
    box.write('f0', 'unreported')
    expect(await store.recover(store.committedRoot)).toBe('restored')
  })

  it('follows its path when a parent directory is replaced', async ({ onTestFinished }) => {
    const moved = `${box.dir}-moved`
    fs.renameSync(box.dir, moved)
    onTestFinished(() => fs.rmSync(moved, { recursive: true }))
    box.write('only', 'file')
    expect(await expectTrueScan()).toBe(true)
  })

  it('finds a file system that is mounted inside it', async ({ skip }) => {
    if (spawnSync('mount', ['-t', 'tmpfs', 'tmpfs', box.path('a/b')]).status !== 0)
      skip('needs root, to mount a file system')
    try {
      expect(await expectTrueScan()).toBe(true)
    } finally {
      execFileSync('umount', ['-l', box.path('a/b')])
    }
    expect(await expectTrueScan()).toBe(false)
  })

  it('restores the permissions of a directory', async () => {
    fs.chmodSync(box.path('a/b'), 0)
    await store.scan()
    expect(fs.statSync(box.path('a/b')).mode & 0o700).toBe(0o700)
  })

  it.each([
    ['unsupported-entry', () => fs.writeFileSync(Buffer.concat([Buffer.from(box.path('c/')), Buffer.of(0xff)]), '')],
    ['limit', () => box.write('c/large', Buffer.alloc(LIMITS.bytes - 50))]
  ])('fails with %s, and the rollback undoes what the failed scan saw', async (code, spoil) => {
    fs.unlinkSync(box.path('a/f1'))
    spoil()
    await expect(store.scan()).rejects.toMatchObject({ code })
    await store.rollback()
    expect(await expectTrueScan()).toBe(false)
  })
})
