import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { afterAll, beforeAll } from 'vitest'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))

/**
 * Bundles a TypeScript program for the tests of one file: processes start much sooner from a bundle than through a loader.
 *
 * @returns a function that gives the bundle's path while the tests run
 */
export function useBundledScript(entry: URL): () => string {
  let dir: string
  const path = (): string => join(dir, 'script.mjs')
  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'hp-script-'))
    // The sources find the package's files by its manifest.
    for (const name of ['node_modules', 'package.json']) symlinkSync(join(ROOT, name), join(dir, name))
    await build({
      entryPoints: [fileURLToPath(entry)],
      outfile: path(),
      bundle: true,
      format: 'esm',
      platform: 'node',
      external: ['classic-level', '@napi-rs/blake-hash', 'jsonc-parser', 'koffi'],
      // Bundled CommonJS packages still require the modules of Node.js.
      banner: { js: "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);" },
      logLevel: 'error'
    })
  })
  afterAll(() => rmSync(dir, { recursive: true, force: true }))
  return path
}
