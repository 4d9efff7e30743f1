import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { findDifferingBlocks } from '../../../src/adapters/file-blocks.ts'
import { findChangedTables } from '../../../src/adapters/sqlite-rows.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { IS_LONG } from '../../helpers/long.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'

/** Makes random changes, keeps each version, and prints which tables differ according to SQLite itself. */
const SCRIPT = `
import json, random, shutil, sqlite3, sys
mode, steps = sys.argv[1], int(sys.argv[2])
random.seed(mode)
db = sqlite3.connect("db", isolation_level=None)
db.executescript(f"""PRAGMA page_size=512; PRAGMA journal_mode={mode}; PRAGMA synchronous=OFF; PRAGMA secure_delete=OFF;
    CREATE TABLE a(k INTEGER PRIMARY KEY, v); CREATE INDEX i ON a(v); CREATE TABLE b(k UNIQUE, v);
    CREATE TABLE c(k PRIMARY KEY, v) WITHOUT ROWID""")
value = lambda: random.choice([None, 0, 1, -70000, 2**40, 2**62, 0.5, "x" * random.randrange(2000), random.randbytes(99)])
dump = lambda: {t: db.execute(f"SELECT {'' if t == 'c' else 'rowid,'} * FROM {t} ORDER BY k").fetchall() for t in "abc"}
found = []
for step in range(steps):
    before = dump()
    for t in random.sample("abc", random.randrange(3)):
        kind, key = random.randrange(8), random.randrange(300)
        if kind < 4: db.executemany(f"REPLACE INTO {t} VALUES (?, ?)", [(key + n, value()) for n in range(random.choice([1, 30]))])
        elif kind < 6: db.execute(f"DELETE FROM {t} WHERE k BETWEEN ? AND ?", [key, key + random.choice([0, 40])])
        elif kind < 7: db.executescript(f"INSERT INTO {t} VALUES (-1, zeroblob(3000)); DELETE FROM {t} WHERE k = -1")
        else: db.execute(f"DELETE FROM {t}")
    for end in ["", "-wal", "-shm"][:3 if mode == "wal" else 1]: shutil.copy("db" + end, f"{step}{end}")
    if step % 2: db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    found.append([t for t, rows in dump().items() if rows != before[t]])
print(json.dumps(found))
`
const compare = (one: string, other: string) => findChangedTables(one, other, findDifferingBlocks(one, other))

describe('the tables that differ between two databases', NEEDS_PYTHON, () => {
  it.each(['delete', 'wal'])('are those whose rows SQLite finds different, in the mode %s', async (mode) => {
    const dir = await makeTempDir()
    const printed = execFileSync('/usr/bin/python3', ['-c', SCRIPT, mode, IS_LONG ? '2000' : '80'], { cwd: dir })
    const expected: string[][] = JSON.parse(String(printed)).slice(1)
    const found = expected.map((_, at) => compare(join(dir, `${at}`), join(dir, `${at + 1}`))?.sort())
    expect(found).toEqual(expected)
  })

  it('are unknown if a long row changes only at its end, or a file is no database', async () => {
    const dir = await makeTempDir()
    const script = `import shutil, sqlite3
db = sqlite3.connect("b", isolation_level=None)
db.execute("CREATE TABLE t(v)"); db.execute("INSERT INTO t VALUES (?)", ["x" * 20000 + "1"]); shutil.copy("b", "a")
db.execute("UPDATE t SET v = ?", ["x" * 20000 + "2"])`
    execFileSync('/usr/bin/python3', ['-c', script], { cwd: dir })
    writeFileSync(join(dir, 'c'), 'text'.repeat(4096))
    for (const other of ['b', 'c', 'absent'])
      expect(findChangedTables(join(dir, 'a'), join(dir, other), [0])).toBeNull()
  })
})
