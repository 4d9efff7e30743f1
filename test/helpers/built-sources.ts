import { existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Plugin } from 'vitest/config'

const SOURCES = fileURLToPath(new URL('../../src/', import.meta.url))
const BUILT = fileURLToPath(new URL('../../dist/', import.meta.url))

/**
 * Resolves the tests' imports of src/ to the compiled modules in dist/, which Node.js then loads itself.
 * Vitest would otherwise transform every module once per project, and turn each use of an import into a getter call.
 */
export const builtSources: Plugin = {
  name: 'built-sources',
  enforce: 'pre',
  resolveId(specifier, importer) {
    if (importer === undefined || !specifier.startsWith('.')) return null
    const source = resolve(dirname(importer), specifier)
    if (!source.startsWith(SOURCES)) return null
    const built = BUILT + source.slice(SOURCES.length).replace(/\.ts$/, '.js')
    // The console's page is built only as a bundle.
    return existsSync(built) ? built : null
  }
}
