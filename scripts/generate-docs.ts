/** npm run generate:docs: writes the JSON schema, the tables of folders and the references from the source. */

import { readFileSync, writeFileSync } from 'node:fs'
import { TROUBLESHOOTING, withConditionTables } from './condition-tables.ts'
import { FOLDER_PAGES, withFolderTables } from './folder-tables.ts'
import { createConfigSchema } from './reference/config-schema.ts'
import { makeReferences } from './reference/index.ts'

const SCHEMA = new URL('../cfg/hp.cfg.schema.json', import.meta.url)

for (const page of FOLDER_PAGES) {
  const url = new URL(`../${page}`, import.meta.url)
  writeFileSync(url, withFolderTables(page, readFileSync(url, 'utf8')))
}
writeFileSync(TROUBLESHOOTING, withConditionTables(readFileSync(TROUBLESHOOTING, 'utf8')))
writeFileSync(SCHEMA, `${JSON.stringify(createConfigSchema(), null, 2)}\n`)
for (const [path, text] of Object.entries(makeReferences())) writeFileSync(new URL(`../${path}`, import.meta.url), text)
