import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { parseArguments, toArguments } from '../../../src/adapters/arguments.js'
import { DEFAULT_DISPOSABLE, findEntry } from '../../../src/adapters/http/disposable.js'
import { judgeRead } from '../../../src/adapters/http/read-verdict.js'
import { type AdapterOptions, checkOption } from '../../../src/adapters/options.js'
import { describeWritten, proposeDisposable } from '../../../src/cli/debug/check/adapters/disposable.js'
import { inheritList } from '../../../src/cli/project/adapters/disposable-rule.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { deployOver } from '../../helpers/deploy-over.js'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../../helpers/needs.js'
import { writeTree } from '../../helpers/trees.js'

const argumentsOf = (options: Partial<AdapterOptions>) => toArguments({ name: 'http', options, words: ['app'] })

describe('the option disposable', () => {
  it('matches whole names only', () => {
    const list = [...DEFAULT_DISPOSABLE, 'bin/var/tmp/', 'state/seen', 'table:hits']
    const listed = ['cache/', 'a/cache/b/c', 'a/app.log', 'var/tmp/a', 'seen']
    const others = [
      'cache',
      'geo_cache/a',
      'log.json',
      'a.log/b',
      'a.log/',
      'db/000003.log',
      'a/var/tmp/b',
      'var/',
      'a/seen',
      'hits'
    ]
    expect([...listed, ...others].filter((path) => findEntry(list, { path }))).toEqual(listed)
    const tables = ['Hits', 'top_hits', 'room_temp', 'cache', 'a.log']
    expect(tables.filter((table) => findEntry(list, { path: 'db', table }))).toEqual(['Hits'])
  })

  it('travels in arguments that a node of release 0.11 can parse, also if it is empty', () => {
    for (const disposable of [[], ['state/größe 100%/', 'table:a=b']]) {
      const args = argumentsOf({ disposable, writes: ['/a'] })
      expect(args.slice(1, -2).filter((each) => !/^writes=\/[!-~]{0,255}$/.test(each))).toEqual([])
      expect(parseArguments(args)?.options).toEqual({ disposable, writes: ['/a'] })
    }
    for (const wrong of ['cache/', [''], ['/tmp/'], ['var/tmp/'], ['state/../a'], ['table: a'], ['\ud800'], [1]])
      expect(checkOption('disposable', wrong)).toContain('such as')
  })

  it('spares a read its ledger only if it covers all that the read may have written', () => {
    const facts = { changes: [{ path: 'a.log' }], stray: null, status: 500, hasReadOnlyFiles: false, isExcepted: false }
    expect(judgeRead(facts, DEFAULT_DISPOSABLE)).toEqual({ needsLedger: false, droppedBy: ['*.log'] })
    for (const more of [
      { changes: [{ path: 'a.log' }, { path: 'a' }] },
      { stray: 'bin/a' },
      { hasReadOnlyFiles: true }
    ])
      expect(judgeRead({ ...facts, ...more }, DEFAULT_DISPOSABLE).needsLedger).toBe(true)
  })

  it('is proposed for logs and caches, and not beside data', () => {
    const propose = (...written: string[]) => proposeDisposable(written, {}, '')[0]?.value
    expect(propose('table:AccessLog', 'state/var/tmp/a')).toEqual(['table:AccessLog', 'state/var/tmp/'])
    for (const data of ['table:room_temp', 'state/tmp/sess_1']) expect(propose('table:log', data)).toBeUndefined()
  })

  it('is never offered for sessions or tokens, also not for a folder in which a login has put them', () => {
    expect(proposeDisposable(['state/tmp/page'], {}, '', ['state/tmp/sess_1'])).toEqual([])
    for (const name of ['table:django_session', 'state/tokens.json'])
      expect(describeWritten(0, [name])).not.toContain('disposable')
    expect(describeWritten(0, ['table:hits'])).toContain('disposable')
  })
})

describe('a deploy over an adapter of release 0.6', NEEDS_PYTHON, () => {
  const deploy = async (dir: string, release: number, old: object = {}, now: object = {}) => {
    const others = { verbatim: true, times: false }
    const { options, notes } = await deployOver({ release, options: old }, { options: { ...now, ...others } }, { dir })
    return { inherited: options.inherited, notes }
  }

  it("lists the state's logs and says so, until the project has its own list", async () => {
    const dir = writeTree(await makeTempDir(), { 'state/logs/a': '', 'state/tmp/sess_1': '' })
    const script =
      'import sqlite3; sqlite3.connect("db").executescript("create table AccessLog(a); create table room_temp(a)")'
    execFileSync('/usr/bin/python3', ['-c', script], { cwd: join(dir, 'state') })
    const inherited = [...DEFAULT_DISPOSABLE, 'state/logs/', 'table:AccessLog']
    const notes = ['state/tmp/, table:room_temp now takes a ledger', '"table:AccessLog"] is thrown away']
    expect(await deploy(dir, 6)).toEqual({ inherited, notes: notes.map((note) => expect.stringContaining(note)) })
    expect((await deploy(dir, 7, { inherited })).inherited).toEqual(inherited)
    const own = { disposable: [] }
    expect(await deploy(dir, 7, { inherited }, own)).toEqual({ notes: [expect.stringContaining('now fails')] })
    expect(await deploy(dir, 7, own, own)).toEqual({ notes: [] })
    expect(await deploy(dir, 7, own)).toEqual({ notes: [] })
  })

  it('is marked as such even if the state has no logs', async () => {
    const dir = writeTree(await makeTempDir(), { 'state/a': '' })
    expect((await deploy(dir, 6)).inherited).toEqual(DEFAULT_DISPOSABLE)
  })

  it('goes on serving a read whose ledger could only fail, and reports its write', () => {
    const facts = { changes: [], stray: null, status: 200, hasReadOnlyFiles: false, isExcepted: false }
    const changes = [{ path: 'seen' }]
    const served = { needsLedger: false, droppedBy: ['the rules of release 0.6'] }
    for (const more of [{ changes, isLarge: true }, { stray: 'bin/cache' }, { changes, stray: 'bin/cache' }]) {
      expect(judgeRead({ ...facts, ...more, isInherited: true }, [])).toEqual(served)
      expect(judgeRead({ ...facts, ...more }, []).needsLedger).toBe(true)
    }
    expect(judgeRead({ ...facts, changes, isInherited: true }, []).needsLedger).toBe(true)
  })

  it('is not refused for a damaged database that a user has uploaded', async () => {
    const upload = `SQLite format 3\0${'x'.repeat(200)}`
    const dir = writeTree(await makeTempDir(), { 'state/a.db': upload, 'state/logs/a': '' })
    expect(await deploy(dir, 6)).toEqual({
      inherited: [...DEFAULT_DISPOSABLE, 'state/logs/'],
      notes: [expect.stringContaining('state/a.db could not be searched'), expect.anything()]
    })
  })

  it('goes on keeping a cache with a folder that cannot be read', NEEDS_LINUX, async () => {
    const dir = writeTree(await makeTempDir(), { 'cache/a': '' })
    mkdirSync(Buffer.from(`${dir}/cache/caf\xe9`, 'latin1'))
    expect(findEntry(inheritList(dir).list, { path: 'cache/a' })).toBeUndefined()
  })

  it.each(['cache/sessions/a', 'media/cache/a.jpg'])('goes on keeping %s', async (path) => {
    expect(findEntry(inheritList(writeTree(await makeTempDir(), { [path]: '' })).list, { path })).toBeUndefined()
  })
})
