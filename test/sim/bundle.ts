import { mkdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

/** Within a bundle, `import.meta.url` is this file's URL everywhere. Other files therefore take their paths from here. */
export const ROOT = fileURLToPath(new URL('../../', import.meta.url))
/** From here a bundle finds the native packages, and vitest leaves its loading to Node.js. */
const CACHE = join(ROOT, 'node_modules/.cache/hp-p2p')

/**
 * Bundles a module with all that it imports. The simulators run much faster so, because tsx names every closure at its
 * creation, and vitest reaches every import through a getter.
 *
 * @param entry relative to the repository
 * @returns the path of the bundle
 */
export async function bundle(entry: string): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [entry],
    absWorkingDir: ROOT,
    bundle: true,
    platform: 'node',
    format: 'esm',
    external: ['@napi-rs/blake-hash', 'datastore-level', 'esbuild', 'koffi', 'vitest', 'ws'],
    define: { 'import.meta.url': JSON.stringify(import.meta.url) },
    write: false,
    logLevel: 'error'
  })
  const path = join(CACHE, `${entry.replaceAll('/', '-')}.mjs`)
  await mkdir(CACHE, { recursive: true })
  // Another process may be loading the same bundle, and must not see half of it.
  await writeFile(`${path}.${process.pid}`, outputFiles[0]?.contents ?? '')
  await rename(`${path}.${process.pid}`, path)
  return path
}

export async function importBundled<T>(entry: string): Promise<T> {
  return import(await bundle(entry))
}
