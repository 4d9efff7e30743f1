/** Four validators follow docs/change-nodejs.md, one after the other. */
import { cpSync, readFileSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { buildPrevious, withNetwork } from '../../helpers/nodejs-change.ts'
import { abiOf, installBetterSqlite, installNode, NEEDS_CONDA, NEEDS_CXX } from '../../helpers/sqlite-builds.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

/** The first run compiles better-sqlite3 twice. */
const TIMEOUT = { timeout: 1_200_000 }
/** The earliest release that runs a node and that conda-forge has. */
const EARLY_VERSION = '26.1'
/** The last that is compiled for one version of Node.js. */
const BETTER_SQLITE = '12.11.1'
const ADDON = 'better-sqlite3/build/Release/better_sqlite3.node'

const libraryProject = (source: string): Tree => ({
  'contract.json': JSON.stringify({
    binary: 'node',
    binargs: ['bin/contract.mjs'],
    resident: true,
    frames: true,
    onetimeusers: true
  }),
  'bin/contract.mjs': `import { serve } from './hp-contract.mjs'\n${source}`,
  'bin/hp-contract.mjs': readFileSync(join(PACKAGE_DIR, 'dist/sdk/contract.js'), 'utf8')
})

/** Each program answers with the number of its writes. For a text that is not JSON, this one stores what depends on Node.js. */
const WITH_STATE = libraryProject(`serve((request, ledger) => {
  const count = ledger.state.get('count', 0) + 1
  ledger.state.set('count', count)
  try {
    ledger.state.set('note/' + count, [JSON.parse(request.text), ledger.time, ledger.random(), 2n ** 70n, count / 7])
  } catch (error) {
    ledger.state.set('error', error.message + process.version)
  }
  return { count }
})`)

/** Its rows split, free and overflow pages. */
const WITH_DB = libraryProject(`serve((request, { db }) => {
  const { count } = db.prepare('update counter set count = count + 1 returning count').get()
  const insert = db.prepare('insert into note(text, share) values (?, ?)')
  for (let row = 0; row < 40; row++) insert.run(request.text.repeat((row * row * count) % 700), row / 7)
  db.prepare('delete from note where id % 5 = ?').run(count % 5)
  return { count }
}, { migrations: [\`create table counter(count); insert into counter values (0);
  create table note(id integer primary key, text, share, written default current_timestamp);
  create index by_text on note(text)\`] })`)

describe('a network of the previous release changes its Node.js node by node', { ...NEEDS_CONDA, ...TIMEOUT }, () => {
  it.each([
    ['ledger.state, from 20', WITH_STATE, 20],
    ['ledger.db on node:sqlite, from 24', WITH_DB, 24]
  ])('with %s, and is then upgraded', async (_, project, version) => {
    const { main, library } = await buildPrevious()
    const files = { ...project, 'bin/hp-contract.mjs': library }
    await withNetwork({ files, nodejs: await installNode(version), main }, async (operators) => {
      await operators.changeAll(process.execPath)
      await operators.upgradeAll()
    })
  })

  it('with ledger.db on better-sqlite3 12, from 24, once the program has both builds', NEEDS_CXX, async () => {
    const [old, next] = [await installNode(24), process.execPath]
    const { main, library } = await buildPrevious()
    const project = writeTree(await makeTempDir(), { ...WITH_DB, 'bin/hp-contract.mjs': library })
    const modules = join(project, 'bin/node_modules')
    const filter = (path: string) => !/^(deps|obj|obj\.target|\.deps|.*\.a)$/.test(basename(path))
    for (const name of ['better-sqlite3', 'bindings', 'file-uri-to-path'])
      cpSync(join(await installBetterSqlite(old, BETTER_SQLITE), name), join(modules, name), {
        recursive: true,
        filter
      })
    await withNetwork({ files: project, nodejs: old, main }, async (operators) => {
      const { first, network } = operators
      await operators.write(0)
      const refused = await operators.replay(next)
      expect(refused.ok).toBe(false)
      const args = ['replay', first.dir, '--seq', String(refused.findings[0]?.seq)]
      expect((await operators.run(next, ...args)).stdout).toContain('version of Node.js')

      for (const nodejs of [old, next]) {
        const folder = `better-sqlite3/lib/binding/node-v${await abiOf(nodejs)}-${process.platform}-${process.arch}`
        cpSync(join(await installBetterSqlite(nodejs, BETTER_SQLITE), ADDON), join(modules, folder, basename(ADDON)))
      }
      rmSync(join(modules, 'better-sqlite3/build'), { recursive: true })
      const deployed = await operators.run(
        old,
        'deploy',
        ...network.nodes.map(({ dir }) => dir),
        project,
        '--wait',
        '110'
      )
      expect(deployed.code, deployed.stderr).toBe(0)

      // Only the old Node.js can execute the ledgers of the old program.
      await network.settle()
      const { seq } = await first.waitFor('an answer', () => true)
      const kept = join(await makeTempDir(), 'kept')
      expect(await operators.replay(old, '--to', `${seq - 1}`, '--keep', kept)).toMatchObject({ ok: true })
      await operators.changeAll(next, '--from', `${seq}`, '--state', join(kept, 'state'))
    })
  })
})

describe('an operator learns', { ...NEEDS_CONDA, ...TIMEOUT }, () => {
  it('of a result that differs, before any node is changed and after the first', async () => {
    const [old, next] = [await installNode(EARLY_VERSION), process.execPath]
    await withNetwork({ files: WITH_STATE, nodejs: old }, async (operators) => {
      const { first, network } = operators
      await first.waitFor('idle ledgers', ({ seq }) => seq > 3)
      expect((await operators.replay(next)).notes).toEqual([expect.stringContaining('say little')])
      await operators.write(0, '{broken')
      expect(await operators.replay(old)).toMatchObject({ ok: true, notes: [] })
      expect(await operators.replay(next)).toMatchObject({ ok: false, findings: [{ verdict: 'differs' }] })

      await operators.restart(0, { nodejs: next })
      await operators.write(1, '{ broken')
      await first.waitFor('the report', ({ lastDifference }) => lastDifference?.isVoid === false)
      // The node has copied the agreed state by then, and looks healthy.
      await operators.write(1)
      expect(await operators.examine('contract')).toMatchObject({ state: 'ok' })
      expect(await operators.examine('results')).toMatchObject({ state: 'warning' })

      await operators.restart(0, { nodejs: old })
      await operators.write(0, '{  broken')
      expect(await operators.examine('results')).toBeUndefined()
      expect(await network.hasOneState()).toBe(true)
    })
  })

  it('that the program stays on the old Node.js', async () => {
    const [old, next] = [await installNode(EARLY_VERSION), process.execPath]
    const settings = { ...JSON.parse(WITH_STATE['contract.json'] as string), binary: 'bin/contract.mjs', binargs: [] }
    const script = `#!${old}\n${WITH_STATE['bin/contract.mjs']}`
    const files = { ...WITH_STATE, 'contract.json': JSON.stringify(settings), 'bin/contract.mjs': script }
    await withNetwork({ files, nodejs: next }, async (operators) => {
      await operators.write(0, '{broken')
      expect(await operators.replay(next)).toMatchObject({ ok: true, notes: [expect.stringContaining(old)] })
      expect(await operators.examine('interpreter')).toMatchObject({ found: expect.stringContaining(old) })
    })
  })
})
