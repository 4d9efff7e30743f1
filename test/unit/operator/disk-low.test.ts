import fs from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { reserveOf } from '../../../src/base/system/disk-reserve.ts'
import { examineSpace } from '../../../src/operator/diagnosis/machine.ts'
import { quickDir } from '../../helpers/quick-dir.ts'

/** Returns how bad each finding is. The path does not exist, so the system cannot correct the block size. */
function examine(bytes: number, freeBytes: number, files = 0, ffree = 0): string[] {
  const facts = { type: 0, bsize: 1, blocks: bytes, bfree: freeBytes, bavail: freeBytes, files, ffree }
  const statfs = vi.spyOn(fs, 'statfsSync').mockReturnValue(facts as fs.StatsFs)
  onTestFinished(() => statfs.mockRestore())
  return examineSpace('/no/such/disk').flatMap(({ code, state }) => (code === 'disk-low' ? [state] : []))
}

it.each([3e7, 5e8, 1e9, 2e10, 1e13])('disk-low judges a disk of %d bytes by how full it is', (size) => {
  expect(examine(size, size * 0.8)).toEqual([])
  expect(examine(size, size * 0.04)).toHaveLength(1)
  expect(examine(size, reserveOf(size) * 1.9)).toEqual(['warning'])
  expect(examine(size, 1e6)).toEqual(['problem'])
})

it.each([90, 5000, 1e7])('disk-low judges %d inodes by how many are taken', (all) => {
  expect(examine(1e11, 1e11, all, all * 0.8)).toEqual([])
  expect(examine(1e11, 1e11, all, all * 0.04)).toHaveLength(1)
  expect(examine(1e11, 1e11, all, 5)).toEqual(['problem'])
})

it('disk-low names what was set aside before it advises deleting history', () => {
  const hist = fs.mkdtempSync(join(quickDir(), 'hist-'))
  onTestFinished(() => fs.rmSync(hist, { recursive: true }))
  const facts = { ...fs.statfsSync(hist), blocks: 1000, bfree: 10, bavail: 10 }
  const statfs = vi.spyOn(fs, 'statfsSync').mockReturnValue(facts)
  onTestFinished(() => statfs.mockRestore())
  expect(JSON.stringify(examineSpace(hist))).not.toContain('set-aside')
  fs.mkdirSync(join(hist, 'set-aside/state-added-1'), { recursive: true })
  fs.writeFileSync(join(hist, 'set-aside/state-added-1/export'), Buffer.alloc(1_000_000))
  const [low] = examineSpace(hist)
  expect(low?.found).toContain(`${hist}/set-aside takes at least`)
  expect(low?.advice).toMatch(/set-aside.*`history`/)
})
