import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname } from 'node:path'

// The manifest is resolved by package name, because this module also runs inside the bundled program.
const MANIFEST = createRequire(import.meta.url).resolve('hp-p2p/package.json')

/** The folder of this package, as installed. */
export const PACKAGE_DIR: string = dirname(MANIFEST)

/** Version of this package. */
export const VERSION: string = (JSON.parse(readFileSync(MANIFEST, 'utf8')) as { version: string }).version
