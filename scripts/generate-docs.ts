/** npm run generate:docs: writes the configuration tables, the JSON schema, the tables of folders and the references from the source. */
import { readFileSync, writeFileSync } from 'node:fs'
import { createConfigSchema } from '../src/config/json-schema.js'
import { withConfigTables } from './config-tables.js'
import { withFolderTables } from './folder-tables.js'
import { makeReferences } from './reference/index.js'

const PAGE = new URL('../docs/configuration.md', import.meta.url)
const ARCHITECTURE = new URL('../docs/development/architecture.md', import.meta.url)
const SCHEMA = new URL('../cfg/hp.cfg.schema.json', import.meta.url)

writeFileSync(PAGE, withConfigTables(readFileSync(PAGE, 'utf8')))
writeFileSync(ARCHITECTURE, withFolderTables(readFileSync(ARCHITECTURE, 'utf8')))
writeFileSync(SCHEMA, `${JSON.stringify(createConfigSchema(), null, 2)}\n`)
for (const [name, text] of Object.entries(makeReferences()))
  writeFileSync(new URL(`../docs/reference/${name}.md`, import.meta.url), text)
