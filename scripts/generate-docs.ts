/** npm run generate:docs: writes the JSON schema, the tables of folders and the references from the source. */
import { readFileSync, writeFileSync } from 'node:fs'
import { createConfigSchema } from '../src/config/json-schema.js'
import { withFolderTables } from './folder-tables.js'
import { makeReferences } from './reference/index.js'

const ARCHITECTURE = new URL('../docs/development/architecture.md', import.meta.url)
const SCHEMA = new URL('../cfg/hp.cfg.schema.json', import.meta.url)

writeFileSync(ARCHITECTURE, withFolderTables(readFileSync(ARCHITECTURE, 'utf8')))
writeFileSync(SCHEMA, `${JSON.stringify(createConfigSchema(), null, 2)}\n`)
for (const [name, text] of Object.entries(makeReferences()))
  writeFileSync(new URL(`../docs/reference/${name}.md`, import.meta.url), text)
