import { join, relative } from 'node:path'
import type { Plugin } from 'esbuild'
import { importBundled, ROOT } from '../bundle.ts'
import { applyReplacements, type Replacement } from '../replacements.ts'

export type Plotter = typeof import('./search.ts')

const SOURCES = join(ROOT, 'src')
const TIME = join(ROOT, 'test/sim/plots/time.ts')
const QUICK_KEYS = `import { SIM_KEYS } from '${join(ROOT, 'test/sim/whole/quick-keys.ts')}'
  export const { createKeyPair, isKeyPair, PUBLIC_KEY_BYTES, SIGNATURE_BYTES, Signer, verifySignature } = SIM_KEYS`

/**
 * Bundles the search with the node's sources, virtual time and cheap signatures. No plot forges a signature.
 *
 * @param replacements faults, in files relative to src
 * @param sources another version's src folder
 */
export function loadPlotter(replacements: readonly Replacement[] = [], sources = SOURCES): Promise<Plotter> {
  const mutated = applyReplacements('src', replacements)
  const plugin: Plugin = {
    name: 'plots',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^\.\/time\.[jt]s$/ }, ({ importer }) =>
        importer.includes('scenes') ? { path: TIME } : null
      )
      onResolve({ filter: /^\.\/keys\.[jt]s$/ }, ({ importer }) =>
        importer.endsWith('base/crypto/index.ts') ? { path: 'keys', namespace: 'quick' } : null
      )
      onResolve({ filter: /^(\.\.\/)+src\// }, ({ path }) => ({
        path: join(sources, path.replace(/^(\.\.\/)+src\/(.*)$/, '$2'))
      }))
      onLoad({ filter: /^keys$/, namespace: 'quick' }, () => ({ contents: QUICK_KEYS, resolveDir: ROOT }))
      onLoad({ filter: /\/src\// }, ({ path }) => {
        const contents = mutated.get(relative(sources, path))
        return contents === undefined ? null : { contents, loader: 'ts' }
      })
    }
  }
  return importBundled('test/sim/plots/search.ts', { plugins: [plugin], inject: [TIME], packages: 'external' })
}
