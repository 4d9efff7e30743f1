import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { listEntries } from '../../../src/sdk/adapters/files.js'
import { checkpoint, findLogged, readCommitted, UnreadableLog } from '../../../src/sdk/adapters/wal.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { NEEDS_PYTHON } from '../../helpers/needs.js'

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
    findLogged(dir, listEntries(dir)).forEach(checkpoint)
    expect(readdirSync(dir).sort()).toEqual(['closed', 'left', 'notes-wal'])
    expect(readFileSync(join(dir, 'left')).equals(readFileSync(join(dir, 'closed')))).toBe(true)
  })

  it('keeps a commit that follows the rollback of spilled pages, or fails', async () => {
    const dir = await makeTempDir()
    execFileSync('/usr/bin/python3', ['-c', SPILLING], { cwd: dir })
    const [log, index] = [readFileSync(join(dir, 'left-wal')), readFileSync(join(dir, 'left-shm'))]
    findLogged(dir, listEntries(dir)).forEach(checkpoint)
    expect(readFileSync(join(dir, 'left')).equals(readFileSync(join(dir, 'closed')))).toBe(true)
    // A newer SQLite writes the salt, so it is removed here.
    const end = 32 + index.readUInt32LE(16) * (24 + 4096)
    log.fill(0, end - 4096 - 16, end - 4096)
    expect(readCommitted(log, index)?.pageCount).toBe(index.readUInt32LE(20))
    expect(() => readCommitted(log)).toThrow(UnreadableLog)
  })
})
