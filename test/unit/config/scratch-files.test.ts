import { randomUUID } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { newScratchPath, removeAbandonedScratch } from '../../../src/config/index.ts'
import { quickDir } from '../../helpers/quick-dir.ts'

test('a node erases what an interrupted replay has left, or an earlier release’s backup to the standard output', async () => {
  const dir = mkdtempSync(join(quickDir(), 'hp-scratch-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  const hist = join(dir, 'hist')
  mkdirSync(hist)
  const copies = [
    newScratchPath(dir, 'replay'),
    join(hist, `stdout-${randomUUID()}`),
    join(hist, 'stdout-0123456789ab.tmp')
  ]
  const anHourAgo = new Date(Date.now() - 3_600_000)
  for (const path of [
    ...copies,
    ...copies.map((copy) => `${copy}.0123456789ab.part`),
    join(hist, 'stdout-notes.tmp')
  ]) {
    writeFileSync(path, 'personal data')
    utimesSync(path, anHourAgo, anHourAgo)
  }

  await removeAbandonedScratch(dir)

  expect(readdirSync(hist)).toEqual(['stdout-notes.tmp'])
})
