import { mkdtempSync, readdirSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { emptyRoom } from '../../../src/contract/run/read-room.ts'
import { writeTree } from '../../helpers/trees.ts'

it("a read's spooled response outlasts its program for a while", async () => {
  const dir = writeTree(mkdtempSync(join(tmpdir(), 'hp-spool-')), { 'spool/a': '', 'spool/b/c': '', 'room/d': '' })
  const remove = (entry: string | Buffer) => rm(entry, { recursive: true })
  onTestFinished(() => remove(dir))
  onTestFinished(() => void vi.useRealTimers())
  vi.useFakeTimers({ toFake: ['setTimeout'] })
  await emptyRoom({ dir, remove, showsMappedWrites: true, stateBytes: () => 0 })
  expect([readdirSync(join(dir, 'spool')), readdirSync(join(dir, 'room'))]).toEqual([['a'], []])
  vi.runAllTimers().useRealTimers()
  await expect.poll(() => readdirSync(join(dir, 'spool'))).toEqual([])
})
