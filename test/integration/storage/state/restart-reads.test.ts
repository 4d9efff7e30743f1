import fs from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type WrittenFile, writeParts } from '../../../../src/base/system/file-writes.ts'
import { BLOCK_BYTES } from '../../../../src/storage/state/index.ts'
import { OwnWrites } from '../../../../src/storage/state/scan/own-writes.ts'
import { Scanner } from '../../../../src/storage/state/scan/scanner.ts'
import { distrust, trustAt } from '../../../../src/storage/state/scan/tracked.ts'
import { TreeWriter } from '../../../../src/storage/state/snapshot/writer.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { DISK_DIR, makeBytes, Sandbox } from '../../../unit/storage/state/helpers.ts'
import { naiveRoot } from '../../../unit/storage/state/naive-root.ts'

const BLOCKS = 40
const FILE_BYTES = BLOCKS * BLOCK_BYTES

async function open() {
  const box = new Sandbox(DISK_DIR)
  onTestFinished(() => box.destroy())
  onTestFinished(() => void vi.restoreAllMocks())
  const first = await box.open()
  box.write('db', makeBytes(FILE_BYTES, 0))
  await first.commit((await first.scan()).root)
  await first.close()
  const store = await box.open()
  const copy = `${store.snapshotDir}/db`
  let seed = 0
  const write = async (blocks: number[], size = FILE_BYTES) => {
    const parts = blocks.map((block) => ({ offset: block * BLOCK_BYTES + 100, bytes: makeBytes(64, ++seed) }))
    return [(await writeParts(box.stateDir, { name: 'db', size, parts })) as WrittenFile]
  }
  const commit = async (written: WrittenFile[] = []) => {
    const { root } = await store.scan(written)
    await store.preserve()
    await store.commit(root)
  }
  /** Opens the files again while the snapshot has this content, as after a kill. Counts the blocks that are hashed. */
  const restart = async (content: Buffer) => {
    await store.writeBack()
    fs.writeFileSync(copy, content)
    while (trustAt(Date.now(), fs.statSync(copy, { bigint: true }).ctimeNs) !== 'always') await delay(10)
    const scans = vi.spyOn(Scanner.prototype, 'run')
    const next = await box.open()
    const outcome = await next.recover(store.committedRoot)
    expect([naiveRoot(box.stateDir), naiveRoot(next.snapshotDir)]).toEqual([store.committedRoot, store.committedRoot])
    const bytes = (scans.mock.contexts as Scanner[]).reduce((sum, { stats }) => sum + stats.hashedBytes, 0)
    return { next, outcome, blocks: bytes / BLOCK_BYTES }
  }
  return { box, store, write, commit, restart, old: makeBytes(FILE_BYTES, 0) }
}

describe('a start after a kill', NEEDS_LINUX, () => {
  it('reads each copy of a large file once, and then only the replayed blocks', async () => {
    const { write, commit, restart, old } = await open()
    await commit(await write([3, 9]))
    await commit(await write([9, BLOCKS], FILE_BYTES + BLOCK_BYTES))
    expect(await restart(old)).toMatchObject({ outcome: 'clean', blocks: BLOCKS + 3 + (BLOCKS + 1) })
  })

  it('keeps none of the replayed bytes in memory, because a journal can be larger than that', async () => {
    const { write, commit, restart, old } = await open()
    await commit(await write([3, 9]))
    const noted = vi.spyOn(OwnWrites, 'of')
    const applied = vi.spyOn(TreeWriter.prototype, 'apply')
    await restart(old)
    const kept = noted.mock.calls.flatMap(([files]) => files.flatMap(({ parts }) => parts))
    const buffers = applied.mock.calls.flatMap(([each]) => (each.kind === 'block' ? each.data.buffer : []))
    expect(kept).toHaveLength(2)
    expect(kept.some(({ bytes }) => buffers.includes(bytes.buffer))).toBe(false)
  })

  it('notices that a replay has cut a file and let it grow again', async () => {
    const { write, commit, restart, old } = await open()
    await commit(await write([], FILE_BYTES / 2))
    await commit(await write([3]))
    expect((await restart(old)).outcome).toBe('clean')
  })

  it('notices that a replay has made a file anew', async () => {
    const { box, write, commit, restart, old } = await open()
    fs.rmSync(box.path('db'))
    await commit()
    box.write('db', '')
    await commit(await write([3]))
    expect((await restart(old)).outcome).toBe('clean')
  })

  it('finds and mends damage outside the replayed blocks', async () => {
    const { write, commit, restart, old } = await open()
    await commit(await write([3]))
    expect((await restart(old.fill(1, 20 * BLOCK_BYTES, 20 * BLOCK_BYTES + 8))).outcome).toBe('restored')
  })
})

describe('the scan after a rollback', NEEDS_LINUX, () => {
  it('reads only the blocks that the node has written since', async () => {
    const { box, store, write } = await open()
    await store.scan(await write([3]))
    await store.rollback()
    expect(await store.scan(await write([5]))).toMatchObject({
      hashedBytes: BLOCK_BYTES,
      root: naiveRoot(box.stateDir)
    })
  })

  it('finds what anybody else has written immediately after the rollback', async () => {
    const { box, store, write } = await open()
    await store.scan(await write([3]))
    await store.rollback()
    await write([7])
    expect((await store.scan(await write([5]))).root).toBe(naiveRoot(box.stateDir))
  })

  it.each(['before', 'after'])('finds what anybody else has written during it, %s its own writes', async (when) => {
    const { box, store, write, old } = await open()
    await store.scan(await write([3]))
    const writeOutside = () => {
      const ctimeOf = () => fs.statSync(box.path('db'), { bigint: true }).ctimeNs
      const fd = fs.openSync(box.path('db'), 'r+')
      // Within the same tick, this would be a write amid the node's own.
      for (const ctimeNs = ctimeOf(); ctimeOf() === ctimeNs;) fs.writeSync(fd, 'outside', 7 * BLOCK_BYTES)
      fs.closeSync(fd)
    }
    const { run } = Scanner.prototype
    const { close } = TreeWriter.prototype
    vi.spyOn(Scanner.prototype, 'run').mockImplementationOnce(async function (this: Scanner) {
      const found = await run.call(this)
      if (when === 'before') writeOutside()
      return found
    })
    vi.spyOn(TreeWriter.prototype, 'close').mockImplementation(function (this: TreeWriter) {
      close.call(this)
      if (when === 'after' && isRestored()) writeOutside()
    })
    const blockOf = (bytes: Buffer) => bytes.subarray(3 * BLOCK_BYTES, 4 * BLOCK_BYTES)
    const isRestored = () => blockOf(fs.readFileSync(box.path('db'))).equals(blockOf(old))
    await store.rollback()
    vi.restoreAllMocks()
    expect(fs.readFileSync(box.path('db')).includes('outside')).toBe(true)
    expect((await store.scan(await write([5]))).root).toBe(naiveRoot(box.stateDir))
  })

  it('reads the file whole if the rollback read it so soon after a write that another could hide', async () => {
    const { store, write } = await open()
    await write([3])
    const { run } = Scanner.prototype
    vi.spyOn(Scanner.prototype, 'run').mockImplementationOnce(async function (this: Scanner) {
      return await distrust(await run.call(this), ['db'])
    })
    await store.rollback()
    expect((await store.scan(await write([5]))).hashedBytes).toBe(FILE_BYTES)
  })
})
