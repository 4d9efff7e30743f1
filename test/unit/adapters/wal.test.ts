import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { listEntries } from '../../../src/sdk/adapters/files.js'
import { checkpoint, findLogged, readCommitted } from '../../../src/sdk/adapters/wal.js'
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

describe('a write-ahead log', NEEDS_PYTHON, () => {
  it('leaves the bytes that SQLite leaves when it closes', async () => {
    const dir = await makeTempDir()
    execFileSync('/usr/bin/python3', ['-c', SCRIPT], { cwd: dir })
    const log = readFileSync(join(dir, 'left-wal'))
    expect(readCommitted(log)).not.toBeNull()
    expect(readCommitted(Buffer.from(log).fill(7, 100, 101))).toBeNull()
    findLogged(dir, listEntries(dir)).forEach(checkpoint)
    expect(readdirSync(dir).sort()).toEqual(['closed', 'left', 'notes-wal'])
    expect(readFileSync(join(dir, 'left')).equals(readFileSync(join(dir, 'closed')))).toBe(true)
  })
})
