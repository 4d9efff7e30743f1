import { cpSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../../src/base/util/package.js'
import { examineBin } from '../../../../src/governance/deploy/fault-watch.js'
import { makeTempDir } from '../../../helpers/cluster.js'
import { unpackRelease } from '../../../helpers/release.js'
import { type Tree, writeTree } from '../../../helpers/trees.js'

const base = await makeTempDir()
for (const release of ['2', '3', '4']) await unpackRelease(release, join(base, release))
const stored = (path: string) => readFileSync(join(base, path), 'utf8')
const NODE_3 = stored('3/project/bin/hp-contract.mjs')
const rootOf = (format: string) => ({ 'state/kv.tree/root': `${format} 1\n0\n` })

/** Returns the start of each fault's effect, with a mark if it bars a deploy. */
async function faultsOf(tree: Tree): Promise<string[]> {
  const reports = await examineBin(writeTree(await makeTempDir(), tree))
  return reports.map(({ found, isDestructive }) => `${isDestructive ? '! ' : ''}${/0\.\d, which \w+ \w+/.exec(found)}`)
}

describe('a library of an older release', () => {
  it.each([
    ['Node.js', NODE_3],
    ['Node.js, minified', transformSync(NODE_3, { minify: true }).code],
    ['Python', stored('3/sqlite-network/node1/bin/hp_contract.py')]
  ])('is known as that of 0.3 for %s, under any name', async (_, text) => {
    const program = { 'bin/lib/app': text }
    expect(await faultsOf({ ...program, ...rootOf('kv1') })).toEqual(['0.3, which can lose'])
    expect(await faultsOf({ ...program, ...rootOf('kv2') })).toEqual([
      '0.3, which can lose',
      '! 0.3, which cannot read'
    ])
  })

  it.each(['project/bin/hp-contract.mjs', 'pyproject/bin/hp_contract.py'])(
    'of 0.2 is barred only by a store that it cannot read: %s',
    async (path) => {
      const program = { 'bin/app': stored(`2/${path}`) }
      expect(await faultsOf({ ...program, 'state/kv/a.json': '1' })).toEqual([])
      for (const format of ['kv1', 'kv2'])
        expect(await faultsOf({ ...program, ...rootOf(format) })).toEqual(['! 0.2, which cannot read'])
    }
  )

  it('is found where a mark lies across two pieces of a large file', async () => {
    const text = `${'.'.repeat(1024 * 1024 - 5)}wal_autocheckpoint hp_request`
    expect(await faultsOf({ 'bin/app': text })).toEqual(['0.3, which can lose'])
  })

  it('is not taken for harmless if the store cannot be read', async () => {
    const dir = writeTree(await makeTempDir(), { 'bin/app': NODE_3, 'state/kv.tree/1': '' })
    symlinkSync('root', join(dir, 'state/kv.tree/root'))
    expect(await examineBin(dir)).toMatchObject([{ found: expect.stringContaining('could not be checked') }])
  })
})

describe('the adapter', () => {
  it('of release 0.4 is named, with the way to check a database', async () => {
    const adapter = stored('4/adapted-network/node1/bin/hp-adapter.mjs')
    const reports = await examineBin(writeTree(await makeTempDir(), { 'bin/hp-adapter.mjs': adapter }))
    expect(reports).toMatchObject([
      { found: expect.stringContaining('adapter of release 0.4'), remedy: expect.stringContaining('integrity_check') }
    ])
    expect(await faultsOf({ 'bin/node_modules/hp-p2p/dist/program/hp-adapter.mjs': adapter })).toEqual([])
  })

  it('of today is not taken for it', async () => {
    const adapter = readFileSync(join(PACKAGE_DIR, 'dist/program/hp-adapter.mjs'), 'utf8')
    expect(await faultsOf({ 'bin/hp-adapter.mjs': adapter })).toEqual([])
  })
})

it.each(['dist/sdk/contract.js', 'dist/sdk/hp_contract.py', 'dist/sdk/hp.go', 'dist/program/hp-adapter.mjs'])(
  "today's %s states its version, and has no known fault",
  async (path) => {
    const text = readFileSync(join(PACKAGE_DIR, path), 'utf8')
    const { version } = JSON.parse(readFileSync(join(PACKAGE_DIR, 'package.json'), 'utf8'))
    expect(/ hp-p2p (?:adapter|contract library), version (.*)\n$/.exec(text)?.[1]).toBe(version)
    expect(await faultsOf({ 'bin/app': text, ...rootOf('kv2') })).toEqual([])
  }
)

it("a program that depends on today's package has no known fault, although that holds the libraries' modules", async () => {
  const dir = writeTree(await makeTempDir(), rootOf('kv2'))
  cpSync(join(PACKAGE_DIR, 'src/sdk'), join(dir, 'bin/node_modules/hp-p2p/src/sdk'), { recursive: true })
  expect(await examineBin(dir)).toEqual([])
})
