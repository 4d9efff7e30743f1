import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { proposePlaces } from '../../../src/cli/debug/check/adapters/profile.ts'
import { parseContractJson } from '../../../src/cli/project/contract-json.ts'
import { prepareProgram } from '../../../src/cli/project/prepare.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

const JSON_KEYS = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'] }

async function projectOf(json: object, files: Tree): Promise<string> {
  const text = JSON.stringify({ ...JSON_KEYS, ...json })
  return writeTree(await makeTempDir(), { 'contract.json': text, 'bin/app.js': '', ...files })
}

const prepare = async (path: string, options = {}) =>
  (await prepareProgram(path, { workDir: await makeTempDir(), ...options })).manifest

describe('the option local', () => {
  const prepareWith = async (local: unknown, data: string[] = []) =>
    prepare(await projectOf({ data, adapteroptions: { local } }, {}))

  it.each([['state/'], ['log'], ['bin/../cfg/'], ['state/*.log'], ['state/.hp-first-data']])(
    'is refused as %j',
    async (path) => {
      await expect(prepareWith([path])).rejects.toThrow('local must list')
    }
  )

  it.each([['bin/var/'], ['state/var/db']])('may not keep data from being replicated, as %j would', async (path) => {
    await expect(prepareWith([path], ['bin/var/db'])).rejects.toThrow('keeps from being replicated')
  })
})

describe('the key data', () => {
  it.each([
    ['bin/db', 'must be an array'],
    [['db.sqlite3'], 'below bin/'],
    [['bin/../cfg/hp.cfg'], 'below bin/'],
    [['bin/'], 'below bin/'],
    [['bin/hp-adapter.mjs'], 'below bin/'],
    [['bin/a\nb'], 'below bin/'],
    [['bin/*.db'], 'does not accept patterns'],
    [['bin/a/', './bin/a/b'], '"bin/a/" covers']
  ])('is refused as %j', (data, words) => {
    expect(() => parseContractJson(JSON.stringify({ ...JSON_KEYS, data }), 'contract.json')).toThrow(words)
  })

  it('moves the first contents out of the code, and holds in a deploy of a plain folder', async () => {
    const files = { 'bin/db': 'x', 'bin/db-wal': '', 'bin/db-shm': 'x', 'bin/my files/a': '' }
    const replaces = await prepare(await projectOf({ data: ['./bin/my files', 'bin/db'] }, files))
    expect(replaces.args.slice(1, 6)).toEqual(['http', 'data=bin/db', 'data=bin/my files/', 'hashkeys=true', '--'])
    const first = ['bin/hp-first-data/db', 'bin/hp-first-data/my files/a']
    expect(replaces.files.map(({ path }) => path)).toEqual(['bin/app.js', 'bin/hp-adapter.mjs', ...first])
    const next = await prepare(writeTree(await makeTempDir(), { 'app.js': '', db: 'y' }), { replaces })
    expect([next.args, next.files.at(-1)?.path]).toEqual([replaces.args, first[0]])
  })

  it('is refused where data would be lost or misplaced', async () => {
    const refusalOf = async (json: object, files: Tree) => expect(prepare(await projectOf(json, files))).rejects
    await (await refusalOf({ data: ['bin/db'] }, { 'bin/db': '', 'bin/db-wal': 'x' })).toThrow('may hold writes')
    await (await refusalOf({ data: ['bin/db/'] }, { 'bin/db': '' })).toThrow('remove the slash')
    await (await refusalOf({ data: ['bin/db'], adapter: 'none' }, {})).toThrow('needs an adapter')
    const project = await projectOf({ data: ['bin/link/db'] }, { 'bin/real/db': '' })
    symlinkSync('real', join(project, 'bin/link'))
    await expect(prepare(project)).rejects.toThrow('name bin/real/db')
  })
})

describe('a survey', () => {
  it('proposes the whole list, without what other paths cover', () => {
    const beside = ['bin/db-journal', 'bin/db', 'bin/media/', 'bin/media/a/']
    expect(proposePlaces(beside, { data: ['bin/old'] }, true).map(({ remedy }) => remedy)).toEqual([
      'put "data": ["bin/db","bin/media/","bin/old"] into contract.json'
    ])
  })
})
