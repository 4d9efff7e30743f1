// Programs carry their own copies of the libraries and the adapter, so each copy states its version in its last line.
// The node reads the adapter's (src/adapters/release.ts). Bundlers keep a comment that begins with `//!`.
import { appendFileSync, readFileSync } from 'node:fs'
import { OPTION_ROWS } from '../dist/adapters/options.js'

const ADAPTER = 'dist/program/hp-adapter.mjs'
const FILES = [
  [ADAPTER, '//!', 'adapter'],
  ['dist/sdk/contract.js', '//!', 'contract library'],
  ['dist/sdk/hp_contract.py', '\n\n#', 'contract library'],
  ['dist/sdk/hp.go', '\n//', 'contract library']
]

/** Call it once, after all these files have been written anew. */
export function stateVersions() {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'))
  // A build between two releases has the version of the earlier one, but may have later defaults (src/adapters/release.ts).
  const release = Math.max(...[...OPTION_ROWS.values()].map(({ changed }) => changed?.release ?? 0))
  appendFileSync(ADAPTER, `//! defaults of release ${release}\n`)
  for (const [file, comment, kind] of FILES) appendFileSync(file, `${comment} hp-p2p ${kind}, version ${version}\n`)
}
