// The defaults that a program gets with a contract library, and without one.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { expect, it } from 'vitest'
import { findEdition, findEditionIn } from '../../../src/base/compat/edition.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { findBudget } from '../../../src/contract/run/marks.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'

const LIBRARY = readFileSync(join(PACKAGE_DIR, 'dist/sdk/contract.js'), 'utf8')

async function found(files: Record<string, string>) {
  const dir = await makeTempDir()
  const json = JSON.stringify({ name: 'shop', binary: 'node', binargs: ['bin/main.mjs'] })
  const project = writeTree(join(dir, 'project'), { 'contract.json': json, 'bin/main.mjs': '', ...files })
  const { code, stderr } = await callCli(['new', join(dir, 'node'), '--binary', project])
  expect(code, stderr).toBe(0)
  const { consensus, contractId } = await loadConfig(join(dir, 'node'))
  const budgetAt = async (wireVersion: number) =>
    (await findBudget({ ...consensus, wireVersion }, [], () => findEditionIn(join(dir, 'node/bin'))))?.ms
  // Ledgers of an earlier wire version had no default.
  expect(await budgetAt(WIRE.editionBudget - 1)).toBe(30_000)
  expect(stderr.includes('a ledger each second')).toBe(consensus.roundtimeMs === 1000)
  return [await budgetAt(WIRE.editionBudget), consensus.roundtimeMs, contractId]
}

it.each([
  ['with the library', LIBRARY, '', [2000, 45_000, 'shop']],
  ['with onLedger', LIBRARY, 'serve(handle, { onLedger })', [2000, 1000, 'shop']]
])('a project %s gets its budget, round time and id', async (_, library, main, expected) => {
  expect(await found({ 'bin/hp-contract.mjs': library, 'bin/main.mjs': main })).toEqual(expected)
})

it('a project without a library gets idle ledgers, and no budget, also with the client library in its page', async () => {
  const client = readFileSync(join(PACKAGE_DIR, 'dist/program/hp-client.js'), 'utf8')
  expect(await found({ 'public/hp-client.js': client })).toEqual([30_000, 1000, 'shop'])
})

it('an edition outlasts a minifier', async () => {
  const bundle = join(await makeTempDir(), 'bundle.js')
  writeFileSync(bundle, transformSync(LIBRARY, { minify: true, format: 'esm' }).code)
  expect(await findEdition([bundle])).toBe('0.6')
})
