/** Four validators follow docs/change-nodejs.md, one after the other. */
import { cpSync, readFileSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { runCli } from '../../helpers/cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { withNetwork } from '../../helpers/nodejs-change.ts'
import { abiOf, installBetterSqlite, installNode, NEEDS_CONDA, NEEDS_CXX } from '../../helpers/sqlite-builds.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

/** The first run compiles better-sqlite3 twice. */
const TIMEOUT = { timeout: 1_200_000 }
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

/** Each program answers with the number of its writes. This one stores V8's words for a text that is not JSON. */
const WITH_STATE = libraryProject(`serve((request, ledger) => {
  const count = ledger.state.get('count', 0) + 1
  ledger.state.set('count', count)
  try {
    ledger.state.set('note/' + count, [JSON.parse(request.text), ledger.time, ledger.random(), 2n ** 70n, count / 7])
  } catch (error) {
    ledger.state.set('error', error.message)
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

describe('a network changes its Node.js node by node', { ...NEEDS_CONDA, ...TIMEOUT }, () => {
  it('with ledger.state, from 20 to 24', async () => {
    await withNetwork({ files: WITH_STATE, nodejs: await installNode(20) }, async (operators) => {
      expect(await operators.examine('Node.js')).toMatchObject({ state: 'note' })
      await operators.changeAll(await installNode(24))
    })
  })

  it('with ledger.db on node:sqlite, from 24 to 26', async () => {
    const next = await installNode(26)
    await withNetwork({ files: WITH_DB, nodejs: await installNode(24) }, (each) => each.changeAll(next))
  })

  it('with ledger.db on better-sqlite3, from 20 to 24, once the program has both builds', NEEDS_CXX, async () => {
    const [old, next] = [await installNode(20), await installNode(24)]
    const project = writeTree(await makeTempDir(), WITH_DB)
    const modules = join(project, 'bin/node_modules')
    const filter = (path: string) => !/^(deps|obj|obj\.target|\.deps|.*\.a)$/.test(basename(path))
    for (const name of ['better-sqlite3', 'bindings', 'file-uri-to-path'])
      cpSync(join(await installBetterSqlite(old), name), join(modules, name), { recursive: true, filter })
    await withNetwork({ files: project, nodejs: old }, async (operators) => {
      const { first, network } = operators
      await operators.write(0)
      const refused = await operators.replay(next)
      expect(refused.ok).toBe(false)
      const args = ['replay', first.dir, '--seq', String(refused.findings[0]?.seq)]
      expect((await runCli(args, undefined, '', next)).stdout).toContain('version of Node.js')

      for (const nodejs of [old, next]) {
        const folder = `better-sqlite3/lib/binding/node-v${await abiOf(nodejs)}-${process.platform}-${process.arch}`
        cpSync(join(await installBetterSqlite(nodejs), ADDON), join(modules, folder, basename(ADDON)))
      }
      rmSync(join(modules, 'better-sqlite3/build'), { recursive: true })
      const deployed = await runCli(['deploy', ...network.nodes.map(({ dir }) => dir), project, '--wait', '110'])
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
    const [old, next] = [await installNode(20), await installNode(24)]
    await withNetwork({ files: WITH_STATE, nodejs: old }, async (operators) => {
      const { first, network } = operators
      await first.waitFor('idle ledgers', ({ seq }) => seq > 3)
      expect((await operators.replay(next)).notes).toEqual([expect.stringContaining('say little')])
      await operators.write(0, '{broken')
      expect(await operators.replay(old)).toMatchObject({ ok: true, notes: [] })
      expect(await operators.replay(next)).toMatchObject({ ok: false, findings: [{ verdict: 'differs' }] })

      await operators.restart(0, next)
      await operators.write(1, '{ broken')
      await first.waitFor('the report', ({ lastDifference }) => lastDifference?.isVoid === false)
      // The node has copied the agreed state by then, and looks healthy.
      await operators.write(1)
      expect(await operators.examine('contract')).toMatchObject({ state: 'ok' })
      expect(await operators.examine('results')).toMatchObject({ state: 'warning' })

      await operators.restart(0, old)
      await operators.write(0, '{  broken')
      expect(await operators.examine('results')).toBeUndefined()
      expect(await network.hasOneState()).toBe(true)
    })
  })

  it('that the program stays on the old Node.js', async () => {
    const [old, next] = [await installNode(20), await installNode(24)]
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
