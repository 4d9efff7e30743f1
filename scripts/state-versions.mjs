// Programs carry their own copies of the libraries and the adapter, so each copy states its version in its last line.
// The node reads the adapter's (src/adapters/release.ts). Bundlers keep a comment that begins with `//!`.
import { appendFileSync, readFileSync } from 'node:fs'

const FILES = [
  ['dist/program/hp-adapter.mjs', '//!', 'adapter'],
  ['dist/sdk/contract.js', '//!', 'contract library'],
  ['dist/sdk/hp_contract.py', '\n\n#', 'contract library'],
  ['dist/sdk/hp.go', '\n//', 'contract library']
]

/** Call it once, after all these files have been written anew. */
export function stateVersions() {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'))
  for (const [file, comment, kind] of FILES) appendFileSync(file, `${comment} hp-p2p ${kind}, version ${version}\n`)
}
