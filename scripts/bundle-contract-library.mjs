// Makes one file of the contract library for Node.js, and one of its types, because `init` copies them into projects.
import { readFileSync, writeFileSync } from 'node:fs'
import { build } from 'esbuild'

const HEADING = `/**
 * The hp-p2p contract library for Node.js. This file has no dependencies and may be copied (MIT licence).
 *
 *     serve((request, ledger) => \`\${request.text} at \${ledger.time}\`)
 *
 * hp-contract.d.mts describes the calls. docs/contracts.md of hp-p2p is the manual.
 */`

await build({
  entryPoints: ['src/sdk/contract.ts'],
  outfile: 'dist/sdk/contract.js',
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node20',
  banner: { js: HEADING }
})

// The compiler writes only what has changed, so the file may hold the types of an earlier build above this line.
const DIVIDER = '// The entry point\n'
const read = (name) => readFileSync(`dist/sdk/${name}.d.ts`, 'utf8').replace(/^(import|export) .* from '\.\/.*\n/gm, '')
writeFileSync('dist/sdk/contract.d.ts', read('node/api') + DIVIDER + read('contract').split(DIVIDER).at(-1))
