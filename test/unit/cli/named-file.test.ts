import { mkdirSync, mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { STDIO, withOutputFile } from '../../../src/cli/named-file.js'
import { removeAbandonedScratch } from '../../../src/engine/config/index.js'
import { quickDir } from '../../helpers/quick-dir.js'

test('a node erases what an interrupted backup to the standard output has left', async () => {
  const dir = mkdtempSync(join(quickDir(), 'hp-named-file-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  const hist = join(dir, 'hist')
  mkdirSync(hist)
  const copy = await new Promise<string>((resolve) => {
    // Like a killed command, this one never cleans up.
    void withOutputFile(STDIO, { nodeDir: dir }, (path) => new Promise<never>(() => resolve(path)))
  })
  const anHourAgo = new Date(Date.now() - 3_600_000)
  for (const path of [copy, `${copy}.0123456789ab.part`, join(hist, 'stdout-notes.tmp')]) {
    writeFileSync(path, 'personal data')
    utimesSync(path, anHourAgo, anHourAgo)
  }

  await removeAbandonedScratch(dir)

  expect(readdirSync(hist)).toEqual(['stdout-notes.tmp'])
})
