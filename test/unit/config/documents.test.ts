import { copyFile, mkdir, mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, describe, expect, it } from 'vitest'
import { FOLDER_PAGES, withFolderTables } from '../../../scripts/folder-tables.ts'
import { createConfigSchema } from '../../../scripts/reference/config-schema.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { CONFIG_KEY_NAMES, loadConfig, replaceKey } from '../../../src/config/index.ts'

const CFG = fileURLToPath(new URL('../../../cfg', import.meta.url))
const DOCS = fileURLToPath(new URL('../../../docs', import.meta.url))
const dirs: string[] = []

afterEach(async () => {
  for (const dir of dirs.splice(0)) await rm(dir, { recursive: true, force: true })
})

describe('documents in step with the code', () => {
  it('has the schema of the code in cfg/', async () => {
    const stored: unknown = JSON.parse(await readFile(join(CFG, 'hp.cfg.schema.json'), 'utf8'))
    expect(stored).toEqual(JSON.parse(JSON.stringify(createConfigSchema())))
  })

  it('has every key in docs/reference/configuration.md', async () => {
    const page = await readFile(join(DOCS, 'reference/configuration.md'), 'utf8')
    const rows = [...page.matchAll(/^\| `(\w+)` \|/gm)].map(([, name]) => name)
    expect(rows.sort()).toEqual([...CONFIG_KEY_NAMES].sort())
  })

  it.each(FOLDER_PAGES)('has the folders of the import rules in %s', async (page) => {
    const text = await readFile(new URL(`../../../${page}`, import.meta.url), 'utf8')
    expect(text, 'run `npm run generate:docs`').toBe(withFolderTables(page, text))
  })

  it('loads every sample of cfg/ once it has keys', async () => {
    const samples = (await readdir(CFG)).filter((name) => name.endsWith('.cfg'))
    expect(samples.length).toBeGreaterThanOrEqual(3)
    for (const sample of samples) {
      const dir = await mkdtemp(join(tmpdir(), 'hp-sample-'))
      dirs.push(dir)
      await mkdir(join(dir, 'cfg'))
      await copyFile(join(CFG, sample), join(dir, 'cfg', 'hp.cfg'))
      const { publicKey } = await replaceKey(dir)
      const config = await loadConfig(dir, { checkFiles: false })
      expect(config.consensus.unl, sample).toEqual([publicKey])
      if (sample === 'prototype.cfg') continue
      // A sample founds as safe a network as `new` does.
      expect(config.network.restrict, sample).toBe(true)
      expect(config.consensus, sample).toMatchObject({ wireVersion: WIRE.newest, strictAnswers: 1 })
    }
  })
})
