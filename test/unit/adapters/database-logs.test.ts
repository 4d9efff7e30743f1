import { expect, it } from 'vitest'
import { FileChanges } from '../../../src/adapters/changes.ts'
import { findDatabaseLogs } from '../../../src/adapters/database-logs.ts'
import { describeWrites } from '../../../src/adapters/http/read-verdict.ts'
import { describeWritten, proposeDisposable } from '../../../src/cli/debug/check/adapters/disposable.ts'
import { proposeLocal } from '../../../src/cli/debug/check/adapters/needs.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'

const OWN_LIST = { disposable: [] }

/** Whether each kind of advice would throw this file's writes away. */
const offersOf = (name: string, kept: string[] = []): boolean[] => [
  proposeDisposable([name], OWN_LIST, '', [], kept).length > 0,
  proposeLocal([name], {}, kept).length > 0,
  describeWritten(0, [name], kept).includes('disposable')
]

it.each([
  'db/000003.log',
  'tmp/db/000003.log',
  'logs/topic-0/00000000000000000000.log',
  'env/log.0000000001',
  'shop.1.log.db',
  'db/log/log1.dat',
  'logs/version-2/log.1a',
  'CommitLog-7-1700000000000.log',
  'tmp/appendonly.aof',
  'wal/current.log',
  'redo.log'
])('never offers to throw away %s', (path) => {
  expect(offersOf(`state/${path}`)).toEqual([false, false, false])
  expect(describeWrites([`state/${path}`])).not.toContain('disposable')
})

it.each(['app.log', 'logs/20300131.log', 'firewall.log', 'cache/undo.png'])('still offers %s', (path) => {
  expect(offersOf(`state/${path}`)).toEqual([true, true, true])
})

it('offers neither a log that was found to hold data, nor its folder', () => {
  const kept = ['state/tmp/shop.log']
  expect(offersOf('state/tmp/shop.log', kept)).toEqual([false, false, false])
  expect(offersOf('state/tmp/page', kept).slice(0, 2)).toEqual([false, false])
})

it('knows other logs of databases by their content or their neighbours', async () => {
  const others = { 'app.log': '\x1b[32mup\n', 'logs/a.log.1.gz': '\0', 'shop.script': '', 'empty.log': '' }
  const stores = { 'env/log.0000000001': '', 'log/queue.log': 'a\0', 'shop.log': 'COMMIT\n' }
  const dir = writeTree(await makeTempDir(), { ...others, ...stores })
  expect(findDatabaseLogs(dir).sort()).toEqual(Object.keys(stores))
  expect(['app.log', 'shop.log'].map((path) => new FileChanges(dir).isLog(path))).toEqual([true, false])
})
