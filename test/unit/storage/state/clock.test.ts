import fs from 'node:fs'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import * as fileIo from '../../../../src/base/util/file-io.ts'
import type { StateStore } from '../../../../src/storage/state/index.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { DISK_DIR, makeBytes, Sandbox } from './helpers.ts'

vi.mock('../../../../src/base/util/file-io.ts', async (original) => ({ ...(await original<object>()) }))

const FILES = 20
const HOUR_MS = 3_600_000

let box: Sandbox
beforeEach(() => {
  box = new Sandbox(DISK_DIR)
  for (let i = 0; i < FILES; i++) box.write(`f${i}`, makeBytes(1000, i))
})
afterEach(async () => {
  vi.restoreAllMocks()
  await box.destroy()
})

const realNow = Date.now

/** The files keep the times that the machine's clock gave them. */
function setClock(hours: number): void {
  vi.spyOn(Date, 'now').mockImplementation(() => realNow() + hours * HOUR_MS)
}

const countRead = async (store: StateStore) => (await store.scan()).hashedFiles

it(
  'reads files that come from the future once, and once more when the clock has passed them',
  NEEDS_LINUX,
  async () => {
    setClock(-3)
    let store = await box.open()
    expect(await countRead(store)).toBe(FILES)
    expect(await countRead(store)).toBe(0)
    box.write('f3', 'other')
    expect(await countRead(store)).toBe(1)
    await store.close()
    store = await box.open()
    expect(await countRead(store)).toBe(0)
    // A change in the moment that a file comes from would have left its times as they are.
    setClock(1)
    expect(await countRead(store)).toBe(FILES)
    expect(await countRead(store)).toBe(0)
  }
)

it('reads a file once more when the time of its last change may have come twice', NEEDS_LINUX, async () => {
  setClock(1)
  const store = await box.open()
  expect(await countRead(store)).toBe(FILES)
  expect(await countRead(store)).toBe(0)
  setClock(-1)
  expect(await countRead(store)).toBe(FILES)
  expect(await countRead(store)).toBe(0)
})

it('reads again only the part of a large file that it read too soon after a write', NEEDS_LINUX, async () => {
  const mib = 2 ** 20
  fs.rmSync(box.stateDir, { recursive: true })
  box.write('large', makeBytes(4 * mib, 1))
  const store = await box.open()
  let nowMs = Math.floor(fs.statSync(box.path('large')).ctimeMs)
  vi.spyOn(Date, 'now').mockImplementation(() => nowMs)
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  const { root } = await store.scan()
  // From here on, each read of a mebibyte takes an hour.
  const { readAt } = fileIo
  vi.spyOn(fileIo, 'readAt').mockImplementation((...values) => {
    nowMs += HOUR_MS
    return readAt(...values)
  })
  for (const hashedBytes of [4 * mib, mib, 0]) expect(await store.scan()).toMatchObject({ root, hashedBytes })

  fs.appendFileSync(box.path('large'), 'x')
  nowMs = Math.floor(fs.statSync(box.path('large')).ctimeMs)
  await store.scan()
  fs.appendFileSync(box.path('large'), 'y')
  expect(await store.scan()).toMatchObject({ hashedBytes: 4 * mib + 2 })
})
