import fs from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { StoredUpload } from '../../../../src/storage/state/index.ts'
import { DISK_DIR, makeBytes, Sandbox, uploadPath } from '../../../unit/storage/state/helpers.ts'

const MIB = 1024 * 1024
const ID = '1'.padStart(32, '0')
const BYTES = makeBytes(MIB + 100_000, 1)

async function open() {
  const box = new Sandbox(DISK_DIR)
  const state = await box.open()
  onTestFinished(() => box.destroy())
  const commit = async () => {
    await state.commit((await state.scan()).root)
    await state.writeBack()
  }
  box.write(uploadPath(1, 0), BYTES.subarray(0, MIB))
  box.write(uploadPath(1, 1), BYTES.subarray(MIB))
  box.write(uploadPath(1, 'json'), '{}')
  await commit()
  const find = (id = ID, size = BYTES.length) => StoredUpload.find(state, state.committedTree, id, size)
  const upload = find() as StoredUpload
  const isSent = (start: number, end: number) =>
    upload.lend(start, end, async (bytes) => bytes.equals(BYTES.subarray(start, end)))
  return { box, state, commit, find, isSent }
}

it('gives any range, also across its files', async () => {
  const { isSent } = await open()
  const ranges = [
    [0, MIB],
    [1, 2],
    [65_535, MIB + 65_535],
    [MIB - 1, BYTES.length]
  ] as const
  for (const [start, end] of ranges) expect(await isSent(start, end)).toBe(true)
})

it('takes a damaged block from the other copy, and gives nothing if both are damaged', async () => {
  const { state, isSent } = await open()
  const damage = (dir: string) => fs.writeFileSync(join(dir, uploadPath(1, 1)), 'rot', { flag: 'r+' })
  damage(state.snapshotDir)
  expect(await isSent(MIB, MIB + 9)).toBe(true)
  damage(state.stateDir)
  expect([await isSent(MIB + 5, MIB + 9), await isSent(0, 9)]).toEqual([null, true])
})

it('never gives a later file of the same id, nor keeps a deleted one', async () => {
  const { box, commit, isSent } = await open()
  box.write(uploadPath(1, 0), makeBytes(MIB, 2))
  fs.rmSync(box.path(uploadPath(1, 1)))
  await commit()
  expect([await isSent(0, 9), await isSent(MIB, MIB + 9)]).toEqual([null, null])
})

it('finds only a complete upload of the agreed state, whatever a contract names', async () => {
  const { box, commit, find, isSent } = await open()
  box.write(uploadPath(2, 0), 'unfinished')
  box.write(uploadPath(3, 'json'), '{}')
  fs.symlinkSync(`${ID}.1`, box.path(uploadPath(3, 0)))
  await commit()
  const idOf = (number: number) => `${number}`.padStart(32, '0')
  const found = [find(idOf(2), 10), find(idOf(3), 100_000), find(`00/../00/${ID}`), find(ID, 9), find(ID, 2 ** 52)]
  expect(found).toEqual([null, null, null, null, null])

  const outside = join(box.dir, 'outside')
  fs.mkdirSync(outside)
  fs.writeFileSync(join(outside, `${ID}.0`), makeBytes(MIB, 3))
  fs.rmSync(box.path('hp-files/00'), { recursive: true })
  await commit()
  fs.symlinkSync(outside, box.path('hp-files/00'))
  expect(await isSent(0, 9)).toBe(null)
})
