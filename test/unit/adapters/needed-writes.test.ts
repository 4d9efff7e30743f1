import { execFileSync } from 'node:child_process'
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { findNeededWrite } from '../../../src/adapters/http/needed-writes.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { NEEDS_PYTHON } from '../../helpers/needs.js'
import { writeTree } from '../../helpers/trees.js'

const NOW = 1_800_000_000
const ID = '0123456789abcdef'.repeat(2)
const dateOf = (seconds: number) => new Date(seconds * 1000).toISOString()
const packed = (seconds: number, rest: string) =>
  Buffer.concat([Buffer.from(Uint32Array.of(seconds).buffer), Buffer.from(rest)])

function judge(dir: string, paths: string[], { target = '/', body = '' } = {}): boolean {
  const request = { method: 'GET', target, headers: [], body: Buffer.of() }
  const response = { status: 200, headers: [], body: Buffer.from(body) }
  return (
    findNeededWrite({ request, response, paths, stateDir: join(dir, 'state'), copyDir: join(dir, 'copy') }) !== null
  )
}

async function judgeFile(path: string, versions: (string | Buffer | null)[], exchange = {}): Promise<boolean> {
  const dir = await makeTempDir()
  for (const [at, name] of ['state', 'copy'].entries()) {
    const content = versions[at] ?? null
    if (content !== null) writeFileSync(join(writeTree(join(dir, name), { [path]: '' }), path), content)
  }
  return judge(dir, [path], exchange)
}

beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: NOW * 1000 }))
afterEach(() => void vi.useRealTimers())

describe("a read's write to a file", () => {
  it.each([
    ['tokens.json', '[]', '["a"]'],
    ['thumbs/a.jpg', null, 'image'],
    ['confirmed', null, ''],
    ['invitations/a', 'open', null],
    ['views', '1234567890123', '1234567890124'],
    [`tmp/sessions/${ID}`, null, 'token'],
    [`sess_${ID}`, 'user|s:3:"ada"', null],
    [`sess_${ID}`, `seen|i:${NOW - 9};n|i:3;`, `seen|i:${NOW};n|i:4;`],
    [`flask_session/${ID}`, packed(NOW - 9, '\0 user 1'), packed(NOW, '\0 user 2')]
  ])('is needed for %s', async (path, ...versions) => {
    expect(await judgeFile(path, versions)).toBe(true)
  })

  it.each([
    ['db.json', '{"a":1}', '{"a":1}'],
    ['log/production.log', 'a', 'ab'],
    ['session.log', null, 'a'],
    [`data/cache/${ID}.html`, null, 'page'],
    [`sess_${ID}`, null, ''],
    [`sess_${ID}`, `seen|i:${NOW - 9};`, `seen|i:${NOW};`],
    [`sessions/${ID}.json`, `["${dateOf(NOW - 9)}",${NOW - 9}000]`, `["${dateOf(NOW)}",${NOW}123]`],
    [`flask_session/${ID}`, packed(NOW - 999, '\0 user'), packed(NOW, '\0 user')]
  ])('is not needed for %s', async (path, ...versions) => {
    expect(await judgeFile(path, versions)).toBe(false)
  })

  it('in a cache is needed if the page refers to it, unless the request has named it', async () => {
    const [path, body] = ['media/cache/a-80.jpg', '<img src="/media/cache/a-80.jpg">']
    expect(await judgeFile(path, [null, 'image'], { body })).toBe(true)
    expect(await judgeFile(path, [null, 'image'], { body, target: '/a-80.jpg' })).toBe(false)
  })
})

describe.each(['delete', 'wal'])("a read's write to a database in the mode %s", NEEDS_PYTHON, (mode) => {
  const run = (cwd: string, sql: string, end = '') =>
    execFileSync(
      '/usr/bin/python3',
      ['-c', `import os, sqlite3, sys\nd = sqlite3.connect("db"); d.executescript(sys.argv[1]); ${end}`, sql],
      { cwd }
    )

  it.each([
    [true, "INSERT INTO token VALUES ('a')"],
    [true, 'DELETE FROM sessions'],
    [true, "INSERT INTO objectcache VALUES ('wiki:Session:a')"],
    [false, "INSERT INTO objectcache VALUES ('wiki:messages')"],
    [true, `UPDATE sessions SET data = '{"flash":1}'`],
    [true, `UPDATE users SET confirmed = ${NOW}`],
    [
      false,
      `REPLACE INTO sessions VALUES ('a', '{"expires":"${dateOf(NOW + 9)}"}', ${NOW + 9}000); UPDATE users SET seen = datetime()`
    ],
    [false, "INSERT INTO AccessLog(path) VALUES ('/'); INSERT INTO page_cache VALUES (zeroblob(9000))"]
  ])('is needed (%s) for %s', async (isNeeded, sql) => {
    const dir = await makeTempDir()
    run(
      writeTree(join(dir, 'state'), { other: '' }),
      `PRAGMA journal_mode=${mode}; PRAGMA synchronous=OFF; CREATE TABLE token(id); CREATE TABLE objectcache(key); CREATE TABLE page_cache(html);
      CREATE TABLE AccessLog(id INTEGER PRIMARY KEY AUTOINCREMENT, path);
      CREATE TABLE sessions(id PRIMARY KEY, data, expires); CREATE INDEX due ON sessions(expires);
      INSERT INTO sessions VALUES ('a', '{"expires":"${dateOf(NOW)}"}', ${NOW}000), ('b', '', 0);
      CREATE TABLE users(seen, confirmed); INSERT INTO users VALUES ('2020-01-01 00:00:00', NULL)`,
      'd.close()'
    )
    cpSync(join(dir, 'state'), join(dir, 'copy'), { recursive: true })
    run(join(dir, 'copy'), sql, 'os._exit(0)')
    expect(judge(dir, [mode === 'wal' ? 'db-wal' : 'db'])).toBe(isNeeded)
  })
})
