import { randomUUID } from 'node:crypto'
import { mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type BuildOptions, build } from 'esbuild'

/** Within a bundle, `import.meta.url` is this file's URL everywhere. Other files therefore take their paths from here. */
export const ROOT = fileURLToPath(new URL('../../', import.meta.url))
/** From here a bundle finds the native packages, and vitest leaves its loading to Node.js. */
const CACHE = join(ROOT, 'node_modules/.cache/hp-p2p')

type Variant = Pick<BuildOptions, 'plugins' | 'inject' | 'packages'>

/**
 * Bundles a module with all that it imports. The simulators run much faster so, because vitest reaches every import
 * through a getter.
 *
 * @param entry relative to the repository
 * @param variant further options. Such a bundle gets a name of its own.
 * @returns the path of the bundle
 */
export async function bundle(entry: string, variant?: Variant): Promise<string> {
  const { outputFiles } = await build({
    ...variant,
    entryPoints: [entry],
    absWorkingDir: ROOT,
    bundle: true,
    platform: 'node',
    format: 'esm',
    external: ['@napi-rs/blake-hash', 'datastore-level', 'esbuild', 'jsonc-parser', 'koffi', 'vitest', 'which', 'ws'],
    define: { 'import.meta.url': JSON.stringify(import.meta.url) },
    write: false,
    logLevel: 'error'
  })
  const path = join(CACHE, `${entry.replaceAll('/', '-')}${variant ? randomUUID() : ''}.mjs`)
  await mkdir(CACHE, { recursive: true })
  // Another process may be loading the same bundle, and must not see half of it.
  await writeFile(`${path}.${process.pid}`, outputFiles[0]?.contents ?? '')
  await rename(`${path}.${process.pid}`, path)
  return path
}

export async function importBundled<T>(entry: string, variant?: Variant): Promise<T> {
  const path = await bundle(entry, variant)
  try {
    return await import(path)
  } finally {
    if (variant !== undefined) await rm(path)
  }
}
