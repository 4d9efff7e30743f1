import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  type FetchChunks,
  hashState,
  StateError,
  type StateStore,
  syncState
} from '../../../src/storage/state/index.ts'
import { StateStore as Store } from '../../../src/storage/state/store.ts'
import { needs } from '../../helpers/needs.ts'
import { serveTree } from '../../unit/storage/state/crash/serve-tree.ts'
import { log, makeBytes, Sandbox } from '../../unit/storage/state/helpers.ts'

const DISK_KIB = 64 * 1024
/** As good as all of it. */
const ROOMY_KIB = 60 * 1024

/** Root may mount a small file system in memory; where that is not allowed these tests are skipped. */
function canMount(): boolean {
  const box = new Sandbox()
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=64k', 'tmpfs', box.dir], { stdio: 'ignore' })
    execFileSync('umount', [box.dir], { stdio: 'ignore' })
    return true
  } catch {
    return false
  } finally {
    fs.rmSync(box.dir, { recursive: true, force: true })
  }
}

const isAllowed = canMount()

describe('a full disk', { ...needs('root, to mount a file system', isAllowed), timeout: 240_000 }, () => {
  let box: Sandbox
  let disk: string
  let store: StateStore

  beforeEach(async () => {
    box = new Sandbox()
    disk = path.join(box.dir, 'disk')
    fs.mkdirSync(disk)
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_KIB}k,nr_inodes=2000`, 'tmpfs', disk])
    store = await open()
  }, 60_000)
  afterEach(async () => {
    await store.close()
    execFileSync('umount', ['-l', disk])
    await box.destroy()
  }, 60_000)

  const stateDir = () => path.join(disk, 'state')
  const open = () => Store.open({ stateDir: stateDir(), metaDir: path.join(disk, 'hist'), log })
  const reopen = async () => {
    store = await open()
  }
  const zeros = Buffer.alloc(DISK_KIB * 1024)
  const ballast = () => path.join(disk, 'ballast')

  /** Leaves that much room on the disk. */
  function leave(kib: number): void {
    fs.rmSync(ballast(), { force: true })
    const { bavail, bsize } = fs.statfsSync(disk)
    const bytes = bavail * bsize - kib * 1024
    if (bytes > 0) fs.writeFileSync(ballast(), zeros.subarray(0, bytes))
  }

  function fill(seed: number): void {
    fs.mkdirSync(path.join(stateDir(), 'dir'), { recursive: true })
    for (let i = 0; i < 40; i++) fs.writeFileSync(path.join(stateDir(), 'dir', `${i}`), makeBytes(8000, seed + i))
    fs.writeFileSync(path.join(stateDir(), 'large'), makeBytes(1_500_000, seed))
    fs.rmSync(path.join(stateDir(), 'twin'), { force: true })
    fs.linkSync(path.join(stateDir(), 'large'), path.join(stateDir(), 'twin'))
  }

  /** True when there was no room; any other error is none that may come. */
  async function isFull(work: () => Promise<unknown>): Promise<boolean> {
    try {
      await work()
      return false
    } catch (error) {
      expect(error).toBeInstanceOf(StateError)
      expect((error as StateError).code, (error as StateError).message).toBe('disk-full')
      expect((error as StateError).message).toMatch(/^no room left while /)
      return true
    }
  }

  async function expectState(root: string): Promise<void> {
    expect(store.committedRoot).toBe(root)
    expect((await hashState(stateDir())).root).toBe(root)
    expect((await hashState(store.snapshotDir)).root).toBe(root)
  }

  /** Room in KiB, from none to enough. */
  const ROOMS = [0, 4, 8, 16, 40, 100, 200, 400, 700, 1000, 1400, 1700, 2000, 2500, 3000, 3500, 4000, 5000, 6000, 8000]

  it('stops scan, commit and rollback with clear words and harms nothing, whenever the room ends', async () => {
    const full = { scan: 0, commit: 0, rollback: 0, open: 0 }
    let agreed = store.committedRoot
    for (const [turn, room] of ROOMS.entries()) {
      leave(ROOMY_KIB)
      // A commit frees the journal of earlier turns, which would add to its room. Closing the store empties it.
      if (turn % 3 !== 0) await store.close().then(reopen)
      fill(turn)
      leave(room)
      let scanned: string | undefined
      const scan = async () => {
        scanned = (await store.scan()).root
      }
      if (await isFull(scan)) full.scan++
      let isDone = false
      if (scanned !== undefined) {
        isDone = !(await isFull(() => store.commit(scanned as string)))
        if (!isDone) full.commit++
        // Whatever it was, the ledger says that this is the state.
        agreed = scanned
      }
      if (!isDone && turn % 2 === 0) {
        await store.close()
        if (await isFull(reopen)) {
          full.open++
          leave(ROOMY_KIB)
          await reopen()
        }
      }
      leave(ROOMY_KIB)
      expect(await store.recover(agreed)).not.toBe('unknown')
      await expectState(agreed)
      fs.rmSync(path.join(stateDir(), 'dir'), { recursive: true, force: true })
      fs.writeFileSync(path.join(stateDir(), 'large'), 'gone')
      leave(room / 2)
      if (await isFull(() => store.rollback())) full.rollback++
      leave(ROOMY_KIB)
      expect(await store.rollback()).toBe(agreed)
      await expectState(agreed)
      const left = fs.readdirSync(path.join(disk, 'hist/scratch'))
      expect(left.filter((name) => name.startsWith('copy-'))).toEqual([])
    }
    expect(full.scan).toBeGreaterThan(2)
    expect(full.commit).toBeGreaterThan(2)
    expect(full.rollback).toBeGreaterThan(2)
  })

  it.each(['new', 'large'])(
    'rolls back an execution that fills it with a %s file while the snapshot lags',
    async (name) => {
      vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
      onTestFinished(() => void vi.useRealTimers())
      for (const isScanned of [true, false]) {
        leave(ROOMY_KIB)
        fill(Number(isScanned))
        fs.writeFileSync(path.join(stateDir(), `added ${isScanned}`), makeBytes(100_000, 1))
        const { root } = await store.scan()
        await store.preserve()
        await store.commit(root)
        // Too little for a scan to remove the enlarged file unread, and enough for the snapshot.
        leave(2400 + (isScanned ? 1000 : 0))
        expect(() => fs.appendFileSync(path.join(stateDir(), name), zeros)).toThrow('ENOSPC')
        if (isScanned) {
          await store.scan()
          expect(await store.checkRoomForCommit()).toMatch(/^lack of disk space/)
        }
        expect(await store.rollback()).toBe(root)
        await expectState(root)
      }
    }
  )

  it('stops a copy with clear words, whenever the room ends, and finishes it when there is some', async () => {
    fill(1)
    fs.rmSync(path.join(stateDir(), 'twin'))
    let agreed = (await store.scan()).root
    await store.commit(agreed)
    let full = 0
    for (const [turn, room] of [...ROOMS, 9000, 11_000, 14_000, 17_000, 20_000, 24_000].entries()) {
      const source = path.join(box.dir, `source${turn}`)
      fs.mkdirSync(path.join(source, 'many'), { recursive: true })
      // Every other one too large for the journal alone.
      fs.writeFileSync(path.join(source, 'large'), makeBytes(turn % 2 === 0 ? 2_000_000 : 5_000_000, turn))
      if (turn % 2 === 1) fs.writeFileSync(path.join(source, 'second'), makeBytes(4_000_000, 100 + turn))
      for (let i = 0; i < 40; i++) fs.writeFileSync(path.join(source, 'many', `${i}`), makeBytes(3000, turn * 40 + i))
      const { tree, root } = await hashState(source)
      const fetchChunks = serveTree(source, tree, root)
      const copy = () => syncState({ store, target: root, log, fetchChunks, onBadSource: () => expect.unreachable() })
      leave(room)
      if (await isFull(copy)) full++
      leave(ROOMY_KIB)
      if (turn % 3 === 0) {
        await store.close()
        store = await open()
      }
      // It holds the old state or the new one, and nothing between them.
      if ((await store.recover(root)) === 'unknown') expect(await store.recover(agreed)).not.toBe('unknown')
      await expectState(store.committedRoot)
      expect([agreed, root]).toContain(store.committedRoot)
      await copy()
      await expectState(root)
      agreed = root
      fs.rmSync(source, { recursive: true })
    }
    expect(full).toBeGreaterThan(5)
  })

  it('copies a state although copies of others that were cut have filled the disk', async () => {
    let isCut = true
    const copyNext = async (turn: number) => {
      const source = path.join(box.dir, `source${turn}`)
      fs.mkdirSync(source)
      fs.writeFileSync(path.join(source, 'large'), makeBytes(12_000_000, turn))
      const { tree, root } = await hashState(source)
      const serve = serveTree(source, tree, root)
      let requests = 0
      const fetchChunks: FetchChunks = (...question) => {
        if (isCut && ++requests > 7) throw new Error('gone')
        return serve(...question)
      }
      const onBadSource = () => expect.unreachable()
      return { root, copy: () => syncState({ store, target: root, log, fetchChunks, onBadSource, attempts: 1 }) }
    }
    for (let turn = 0; turn < 8; turn++) {
      const { copy } = await copyNext(turn)
      await expect(copy()).rejects.toMatchObject({ code: expect.stringMatching(/unavailable|disk-full/) })
    }
    isCut = false
    const { root, copy } = await copyNext(8)
    if (await isFull(copy)) await copy()
    await expectState(root)
  })

  it('goes back to the agreed state although what an execution left cannot even be scanned for want of room', async () => {
    fill(1)
    fs.rmSync(path.join(stateDir(), 'twin'))
    const { root } = await store.scan()
    await store.commit(root)
    fs.writeFileSync(path.join(stateDir(), 'new'), makeBytes(4_000_000, 2))
    fs.linkSync(path.join(stateDir(), 'new'), path.join(stateDir(), 'new-twin'))
    leave(1000)
    expect(await isFull(() => store.scan())).toBe(true)
    await store.close()
    await reopen()
    expect(await store.recover(root)).toBe('restored')
    await expectState(root)
  })

  it('says so too when there is room for no more files', async () => {
    for (let i = 0; i < 1200; i++) fs.writeFileSync(path.join(stateDir(), `f${i}`), `${i}`)
    const { root } = await store.scan()
    expect(await isFull(() => store.commit(root))).toBe(true)
    for (let i = 0; i < 900; i++) fs.rmSync(path.join(stateDir(), `f${i}`))
    const next = (await store.scan()).root
    await store.commit(next)
    await expectState(next)
  })
})
