import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, statSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { LedgerBudget } from '../../../src/adapters/budget.ts'
import { parseRequest, parseResponse } from '../../../src/adapters/http/message.ts'
import { LedgerServer } from '../../../src/adapters/http/writer.ts'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { StdioAdapter } from '../../../src/adapters/stdio/adapter.ts'
import {
  checkpoint,
  checkpointInPlace,
  findDatabases,
  readCommitted,
  UnreadableLog
} from '../../../src/adapters/wal.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'

/** Both databases get the same commits. One is closed, and the other is left in the middle of a large transaction. */
const SCRIPT = `
import os, sqlite3
for name in "closed", "left":
    db = sqlite3.connect(name, isolation_level=None)
    db.executescript("""PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; PRAGMA cache_size=2; CREATE TABLE t(a);
        INSERT INTO t VALUES (zeroblob(90000)); PRAGMA wal_checkpoint(RESTART);
        DELETE FROM t; VACUUM; INSERT INTO t VALUES ('kept')""")
    if name == "closed": db.close()
db.executescript("BEGIN; INSERT INTO t VALUES (randomblob(20000)); INSERT INTO t VALUES (randomblob(20000))")
open("notes-wal", "w").close()
os._exit(0)
`

/** After this, SQLite before 3.50.2 has committed the last row in frames without their salt. */
const SPILLING = `
import os, sqlite3
for name in "closed", "left":
    db = sqlite3.connect(name, isolation_level=None)
    db.executescript("""PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; PRAGMA cache_size=2; CREATE TABLE t(a);
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) INSERT INTO t SELECT zeroblob(1000) FROM n;
        BEGIN; SAVEPOINT s; UPDATE t SET a = printf('%1000d', 1); UPDATE t SET a = printf('%1000d', 2) WHERE rowid > 100; ROLLBACK TO s;
        INSERT INTO t VALUES ('kept'); COMMIT""")
    if name == "closed": db.close()
os._exit(0)
`

describe('a write-ahead log', NEEDS_PYTHON, () => {
  it('leaves the bytes that SQLite leaves when it closes', async () => {
    const dir = await makeTempDir()
    execFileSync('/usr/bin/python3', ['-c', SCRIPT], { cwd: dir })
    const log = readFileSync(join(dir, 'left-wal'))
    expect(readCommitted(log)).not.toBeNull()
    for (const at of [1, 100]) expect(() => readCommitted(Buffer.from(log).fill(7, at, at + 1))).toThrow(UnreadableLog)
    findDatabases(dir).logged.forEach(checkpoint)
    expect(readdirSync(dir).sort()).toEqual(['closed', 'left', 'notes-wal'])
    expect(readFileSync(join(dir, 'left')).equals(readFileSync(join(dir, 'closed')))).toBe(true)
  })

  it('leaves the time of its database alone if it changes no byte', async () => {
    const database = join(await makeTempDir(), 'db')
    const script =
      'import os, sqlite3, sys; db = sqlite3.connect(sys.argv[1]); db.executescript(sys.argv[2]); os._exit(0)'
    const isWrittenBy = (sql: string) => {
      execFileSync('/usr/bin/python3', ['-c', script, database, `PRAGMA synchronous=OFF; ${sql}`])
      expect(statSync(`${database}-wal`).size).toBeGreaterThan(0)
      utimesSync(database, 1, 1)
      checkpointInPlace(database, 1)
      return statSync(database).mtimeMs !== 1000
    }
    expect(isWrittenBy('PRAGMA journal_mode=WAL; CREATE TABLE t(a); PRAGMA user_version=1')).toBe(true)
    expect(isWrittenBy('PRAGMA user_version=1')).toBe(false)
    expect(isWrittenBy('PRAGMA user_version=1; INSERT INTO t VALUES (1)')).toBe(true)
    expect(isWrittenBy('PRAGMA user_version=2')).toBe(true)
  })

  it('keeps a commit that follows the rollback of spilled pages, or fails', async () => {
    const dir = await makeTempDir()
    execFileSync('/usr/bin/python3', ['-c', SPILLING], { cwd: dir })
    const [log, index] = [readFileSync(join(dir, 'left-wal')), readFileSync(join(dir, 'left-shm'))]
    findDatabases(dir).logged.forEach(checkpoint)
    expect(readFileSync(join(dir, 'left')).equals(readFileSync(join(dir, 'closed')))).toBe(true)
    // A newer SQLite writes the salt, so it is removed here.
    const end = 32 + index.readUInt32LE(16) * (24 + 4096)
    log.fill(0, end - 4096 - 16, end - 4096)
    expect(readCommitted(log, index)?.pageCount).toBe(index.readUInt32LE(20))
    expect(() => readCommitted(log)).toThrow(UnreadableLog)
  })
})

/** `pay` commits as SPILLING does. Like many programs, this one never closes its database. */
const PAYING = `
import os, sqlite3
db = sqlite3.connect("db", isolation_level=None)
db.executescript("PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; PRAGMA cache_size=2; CREATE TABLE IF NOT EXISTS t(a)")
def answer(word):
    if word == "crash": os._exit(1)
    if word == "pay": db.executescript("""
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) INSERT INTO t SELECT zeroblob(1000) FROM n;
        BEGIN; SAVEPOINT s; UPDATE t SET a = printf('%1000d', 1); UPDATE t SET a = printf('%1000d', 2) WHERE rowid > 100; ROLLBACK TO s;
        INSERT INTO t VALUES ('paid'); COMMIT""")
    return b"%d" % db.execute("SELECT count(*) FROM t WHERE a = 'paid'").fetchone()
`
const PAYING_COMMAND = `${PAYING}
os.write(1, answer(input())); os._exit(0)`
const PAYING_SERVER = `${PAYING}
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = answer(self.path[1:]); self.send_response(200); self.end_headers(); self.wfile.write(body)
    def log_message(*_): pass
http.server.HTTPServer(("", 1), Handler).serve_forever()`

it('a command leaves no spent rollback journal in the state', NEEDS_PYTHON, async () => {
  const state = await makeTempDir()
  const script = 'import sqlite3; sqlite3.connect("db").executescript("PRAGMA journal_mode=PERSIST; CREATE TABLE t(a)")'
  const adapter = new StdioAdapter(['/usr/bin/python3', '-c', script], { ...DEFAULT_OPTIONS, timeout: 600 }, state)
  await adapter.handle({ user: 'ann', bytes: Buffer.alloc(0), readOnly: false }, { time: 1, hash: 'a' })
  expect(readdirSync(state)).toEqual(['db', 'db-journal'])
  await adapter.endLedger()
  expect(readdirSync(state)).toEqual(['db'])
})

// A new process would let SQLite recover the log by its checksums, which drops such a commit.
describe('an answered commit without checksums', NEEDS_PYTHON, () => {
  const options = { ...DEFAULT_OPTIONS, timeout: 600 }

  it('outlasts the next run of a command in its ledger', async () => {
    const adapter = new StdioAdapter(['/usr/bin/python3', '-c', PAYING_COMMAND], options, await makeTempDir())
    const ask = (word: string) =>
      adapter.handle({ user: word, bytes: Buffer.from(word), readOnly: false }, { time: 1, hash: 'a' })
    expect([await ask('pay'), await ask('count')]).toEqual(['1', '1'])
  })

  it('outlasts the crash of a server in its ledger', async () => {
    const words = ['/usr/bin/python3', '-c', PAYING_SERVER]
    const server = new LedgerServer(words, options, await makeTempDir(), await makeTempDir())
    const log = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => server.stop().finally(() => log.mockRestore()))
    const ask = async (word: string) => {
      const request = parseRequest(Buffer.from(`POST /${word}`))
      const response = await server.serve(request, word, new LedgerBudget(9))
      const { status, body } = parseResponse(response)
      return status === 200 ? String(body) : status
    }
    expect([await ask('pay'), await ask('crash'), await ask('count')]).toEqual(['1', 502, '1'])
  })
})
