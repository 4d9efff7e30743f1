import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { temporaryUse, whileSpare } from '../../../../src/base/system/disk-reserve.ts'
import { measureDisk } from '../../../../src/base/system/disk-room.ts'
import { DirectoryCopy } from '../../../../src/cli/debug/replay/copy.ts'
import { contractPaths, expireLocalBackups, loadConfig, newScratchPath } from '../../../../src/config/index.ts'
import { backUp, exportLedgers, readBackupStatus, restoreBackup } from '../../../../src/operator/backup/index.ts'
import { extractState } from '../../../../src/operator/backup/stored-state.ts'
import { examineBackups } from '../../../../src/operator/diagnosis/backups.ts'
import { type OpenNode, openNewNode } from './stopped-node.ts'

const STATE_BYTES = 1_500_000
const NO_ROOM = /does not fit on the disk .* must stay free for the node/

let root: string
let disk: string
let node: OpenNode
/** How many copies of the state fit into `disk` beside the reserve. */
let room: number
let mostUsed: number

const listed = () => fs.readdirSync(disk, { recursive: true, encoding: 'utf8' }).sort()
const health = () => examineBackups(readBackupStatus(node.dir))

async function night(keep = 14): Promise<string> {
  vi.setSystemTime(Date.now() + 86_400_000)
  return basename((await backUp(node, disk, { keep })).path)
}

beforeEach(async () => {
  root = fs.mkdtempSync(join(tmpdir(), 'hp-small-disk-'))
  disk = join(root, 'disk')
  fs.mkdirSync(disk)
  node = await openNewNode(join(root, 'node'), STATE_BYTES)

  room = 100
  mostUsed = 0
  const real = fs.statfsSync(disk)
  const unit = measureDisk(disk).totalBytes / real.blocks
  vi.spyOn(fs, 'statfsSync').mockImplementation(() => {
    const used = listed().reduce((sum, name) => sum + fs.statSync(join(disk, name)).size, 0)
    mostUsed = Math.max(mostUsed, used / STATE_BYTES)
    return { ...real, blocks: 2 ** 40 / unit, bavail: (2 ** 29 + room * STATE_BYTES - used) / unit }
  })
})

afterEach(async () => {
  vi.restoreAllMocks()
  vi.useRealTimers()
  await Promise.all([node.state.close(), node.ledgers.close()])
  fs.rmSync(root, { recursive: true })
})

it('makes a new backup every night on a disk that holds only a few', async () => {
  room = 4.5
  const made: string[] = []
  while (made.length < 16) made.push(await night())
  expect(listed()).toEqual(made.slice(-3))
  expect(mostUsed).toBeLessThanOrEqual(room)
  expect(health()).toMatchObject({ state: 'warning', found: expect.stringContaining('room for only 3 backups') })
  const restored = await restoreBackup(join(disk, made[15] as string), join(root, 'restored'))
  expect(restored.stateRoot).toBe(node.state.committedRoot)
})

it('records that its disk is filling before any backup has to give way', async () => {
  room = 4.5
  const ratios: number[] = []
  while (ratios.length < 3) ratios.push(await night().then(() => readBackupStatus(node.dir).last?.diskRatio ?? 0))
  expect(ratios).toEqual([2.1, 3.1, 4.1].map((copies) => expect.closeTo(copies / room, 1)))
  expect(listed()).toHaveLength(3)
})

it("deletes its own old and unfinished backups, and nobody else's files", async () => {
  const others = ['20000101T030000Z-00000000.hpb', '20000101T030000Z.hpb', 'monday.hpb']
  for (const name of [...others, `${await night()}.0a1b.part`]) fs.writeFileSync(join(disk, name), '')
  const made = [await night(2), await night(2)]
  expect(listed()).toEqual([...others, ...made].sort())
  expect(health().state).toBe('ok')
})

it.each([100, 2.5])('keeps the last backup with the key beside keyless ones, with room for %d', async (copies) => {
  room = copies
  const withKey = await night(1)
  for (let count = 0; count < 2; count++) {
    vi.setSystemTime(Date.now() + 86_400_000)
    const made = await backUp(node, disk, { keep: 1, keys: false })
    expect(made.notes).toContainEqual(expect.stringContaining(`${withKey} is kept`))
    expect(listed()).toEqual([withKey, expect.any(String)])
  }
  room = 100
  expect([await night(1)]).toEqual(listed())
})

it('deletes no backup with the key for one without', async () => {
  room = 100
  const withKey = [await night(2), await night(2)]
  vi.setSystemTime(Date.now() + 86_400_000)
  await backUp(node, disk, { keep: 1, keys: false })
  expect(listed()).toEqual([...withKey, expect.any(String)])
})

it('keeps the new backup although the clock has gone back', async () => {
  await night()
  vi.setSystemTime(0)
  expect([await night(1)]).toEqual(listed())
})

it('gives up backups that are dated in the future before any other', async () => {
  const nowMs = Date.now()
  vi.setSystemTime(nowMs + 9000 * 86_400_000)
  for (let count = 0; count < 2; count++) await night(2)
  vi.setSystemTime(nowMs)
  expect((await backUp(node, disk, { keep: 2 })).notes).toContainEqual(expect.stringContaining('dated in the future'))
  expect([readBackupStatus(node.dir).last?.path.slice(disk.length + 1), await night(2)]).toEqual(listed())
})

it('makes room at the cost of a damaged backup, and not of the last good one', async () => {
  const [, good, damaged] = [await night(), await night(), await night()]
  fs.appendFileSync(join(disk, damaged), 'x')
  room = 2.5
  const pin = node.state.pin.bind(node.state)
  vi.spyOn(node.state, 'pin').mockImplementationOnce(pin).mockRejectedValueOnce(new Error('the node stops'))
  await expect(night()).rejects.toThrow('the node stops')
  expect(listed()).toEqual([good])
})

it.each([-30, 30])('spares the latest backup for room after the clock was wrong by %d days', async (days) => {
  await night()
  const nowMs = Date.now()
  vi.setSystemTime(nowMs + days * 86_400_000)
  const latest = await night()
  vi.setSystemTime(nowMs)
  room = 2.5
  const pin = node.state.pin.bind(node.state)
  vi.spyOn(node.state, 'pin').mockImplementationOnce(pin).mockRejectedValueOnce(new Error('the node stops'))
  await expect(night()).rejects.toThrow('the node stops')
  expect(listed()).toEqual([latest])
})

it('warns of backups that gave way although the pruning waits for a copy', async () => {
  await night()
  await night()
  room = 2.5
  vi.setSystemTime(Date.now() + 86_400_000)
  expect((await backUp(node, disk, { keep: 14, prune: false })).notes).toContainEqual(
    expect.stringContaining('room for only 2 backups')
  )
  expect(health().state).toBe('warning')
})

it('deletes nothing for a backup that cannot fit, and says so until one succeeds', async () => {
  const made = [await night(), await night()]
  room = 1.9
  await expect(night()).rejects.toThrow(NO_ROOM)
  expect(listed()).toEqual(made)
  expect(health()).toMatchObject({ state: 'warning', found: expect.stringMatching(NO_ROOM) })
  expect(readBackupStatus(node.dir).last?.path).toContain(made[1])
  room = 2.5
  await night()
  expect(readBackupStatus(node.dir).failure).toBeNull()
})

it("does not count a dry run's copy as a backup", async () => {
  await backUp(node, newScratchPath(node.dir, 'dry-run'), {})
  expect(health().found).toBe('no backup is recorded')
})

it('still warns of a failed night after a backup by the console', async () => {
  room = 0.5
  await expect(night()).rejects.toThrow(NO_ROOM)
  room = 10
  await backUp(node, contractPaths(node.dir).backups, { keep: 3 })
  expect(health()).toMatchObject({ state: 'warning', found: expect.stringContaining('no backup is recorded') })
})

it("erases the console's backups with the history", async () => {
  const { path } = await backUp(node, contractPaths(node.dir).backups, { keep: 3 })
  await expireLocalBackups(node.dir, 3_600_000)
  expect(fs.existsSync(path)).toBe(true)
  vi.setSystemTime(Date.now() + 7_200_000)
  await expireLocalBackups(node.dir, 3_600_000)
  expect(fs.existsSync(path)).toBe(false)
})

it('refuses an export, a backup, a query and a dry run before they touch the reserve', async () => {
  const { path } = await backUp(node, join(root, 'elsewhere'), {})
  room = 0
  await expect(exportLedgers(node.ledgers, join(disk, 'export'))).rejects.toThrow(NO_ROOM)
  room = 0.9
  await expect(backUp(node, join(disk, 'backup'), {})).rejects.toThrow('it needs 1.5 MB')
  expect(listed()).toEqual([])
  await expect(extractState(path, disk)).rejects.toThrow(NO_ROOM)
  const copy = new DirectoryCopy(await loadConfig(node.dir), disk, new AbortController().signal)
  await expect(copy.restore(node.state.stateDir, node.state.committedRoot)).rejects.toThrow(NO_ROOM)
  expect(mostUsed).toBeLessThanOrEqual(room)
})

/** Gives `folders` a device of their own, with less free than a reserve. */
function mount(folders: string[], { isPooled }: { isPooled: boolean }): void {
  vi.restoreAllMocks()
  const { lstatSync, statSync } = fs
  const real = fs.statfsSync(disk)
  const unit = measureDisk(disk).totalBytes / real.blocks
  const isMounted = (path: fs.PathLike) => folders.some((folder) => String(path).startsWith(folder))
  vi.spyOn(fs, 'statSync').mockImplementation((path) => Object.assign(statSync(path), { dev: Number(isMounted(path)) }))
  vi.spyOn(fs, 'lstatSync').mockImplementation((path, options) => {
    const stats = lstatSync(path, options)
    return stats && options?.bigint !== true ? Object.assign(stats, { dev: Number(isMounted(path)) }) : stats
  })
  vi.spyOn(fs, 'statfsSync').mockImplementation((path) => ({
    ...real,
    blocks: 2 ** 40 / unit,
    bavail: (isPooled || isMounted(path) ? 2 ** 24 : 2 ** 39) / unit
  }))
}

it("leaves no reserve on another disk than the node's", async () => {
  mount([disk], { isPooled: false })
  expect([await night(), await night()]).toEqual(listed())
  await exportLedgers(node.ledgers, join(disk, 'export'), { nodeDir: node.dir })
  const copy = new DirectoryCopy(await loadConfig(node.dir), disk, new AbortController().signal)
  expect(await copy.restore(node.state.stateDir, node.state.committedRoot)).toBe(true)
})

it("leaves the reserve on a volume of the node's pool, and on a disk with only its state", async () => {
  mount([disk], { isPooled: true })
  await expect(night()).rejects.toThrow(NO_ROOM)
  mount([disk, node.state.stateDir], { isPooled: false })
  await expect(night()).rejects.toThrow(NO_ROOM)
})

it('lets the query of a backup fill a separate /tmp', async () => {
  const { path } = await backUp(node, join(root, 'elsewhere'), {})
  mount([disk, '/tmp'], { isPooled: false })
  await extractState(path, disk)
  expect(listed()).toContain('state/data')
})

it('lets a program go on that is slow to make its folder', async () => {
  vi.mocked(fs.statfsSync).mockRestore()
  const work = (signal: AbortSignal) => delay(200, 'done', { signal })
  expect(await whileSpare(join(disk, 'trial'), temporaryUse('the copy'), work)).toBe('done')
})

it('ends a program that writes into the reserve', async () => {
  const running = whileSpare(disk, temporaryUse('the copy'), (signal) => delay(600_000, null, { signal }))
  room = -1
  await expect(running).rejects.toThrow(NO_ROOM)
})
