// Makes one file each of the contract library for Node.js, its test harness and their types, because `init` copies them.
import { readFileSync, writeFileSync } from 'node:fs'
import { build } from 'esbuild'
import { CHECK_NODEJS } from './check-nodejs.mjs'

const HEADING = `/**
 * The hp-p2p contract library for Node.js. This file has no dependencies and may be copied (MIT licence).
 *
 *     serve((request, ledger) => \`\${request.text} at \${ledger.time}\`)
 *
 * hp-contract.d.mts describes the calls. docs/contracts.md of hp-p2p is the manual.
 */`

const TESTING_HEADING = `/**
 * The hp-p2p test harness for Node.js. This file has no dependencies and may be copied (MIT licence).
 *
 *     const network = await startNetwork('bin/contract.mjs')
 *     assert.equal(await network.user('alice').request('add 2'), 2)
 *
 * hp-testing.d.mts describes the calls. docs/testing.md of hp-p2p is the manual.
 */`

for (const [name, heading] of Object.entries({ contract: HEADING, testing: TESTING_HEADING })) {
  await build({
    entryPoints: [`src/sdk/${name}.ts`],
    outfile: `dist/sdk/${name}.js`,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    banner: { js: `${heading}\n${CHECK_NODEJS}` }
  })
}

// The compiler writes only what has changed, so the file may hold the types of an earlier build above this line.
const DIVIDER = '// The entry point\n'
const read = (name) =>
  readFileSync(`dist/sdk/${name}.d.ts`, 'utf8').replace(/^(import|export) .* from '\.\.?\/.*\n/gm, '')
const apiTypes = read('node/api') + read('node/file-answer')
const listTypes = read('node/lists/select') + read('node/lists/announce')
writeFileSync('dist/sdk/contract.d.ts', apiTypes + listTypes + DIVIDER + read('contract').split(DIVIDER).at(-1))

// The harness has a ledger's types too, and does not export them.
const ledgerTypes = `${apiTypes.replace(/^export /gm, '')}export {};\n`
writeFileSync(
  'dist/sdk/testing.d.ts',
  ledgerTypes + read('testing/api') + DIVIDER + read('testing').split(DIVIDER).at(-1)
)
