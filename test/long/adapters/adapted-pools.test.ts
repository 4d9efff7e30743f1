import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { LedgerBudget } from '../../../src/adapters/budget.ts'
import { parseRequest, parseResponse, STARTING } from '../../../src/adapters/http/message.ts'
import { ReadServer } from '../../../src/adapters/http/reader.ts'
import { LedgerServer } from '../../../src/adapters/http/writer.ts'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { retries } from '../../../src/adapters/undo-request.ts'
import { encodeEmptyIndex } from '../../../src/adapters/wal-index.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../../helpers/needs.ts'

const PYTHON = '/usr/bin/python3'
const NEEDS = NEEDS_PYTHON.skip ? NEEDS_PYTHON : NEEDS_LINUX

/** Runs the SQL of the path `/CONNECTION/SQL`, and answers with the count of its requests and the rows. */
const serverWith = (journalMode: string) => `
import http.server, sqlite3, urllib.parse
pool = [sqlite3.connect("db", isolation_level=None) for _ in range(3)]
pool[0].executescript("PRAGMA journal_mode=${journalMode}; CREATE TABLE IF NOT EXISTS t(a)")
for db in pool: db.execute("PRAGMA synchronous=OFF")
served = 0
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        global served
        served += 1
        _, number, sql = urllib.parse.unquote(self.path).split("/", 2)
        rows = pool[int(number)].execute(sql).fetchall()
        self.send_response(200); self.end_headers()
        self.wfile.write(("%d %s" % (served, ",".join(str(row[0]) for row in rows))).encode())
    do_POST = do_GET
    def log_message(*_): pass
http.server.HTTPServer(("", 1), Handler).serve_forever()`

async function open(journalMode: string) {
  const dir = await makeTempDir()
  const [state = '', own = '', other = ''] = ['state', 'w', 'r'].map((name) => join(dir, name))
  for (const folder of [state, own, other]) mkdirSync(folder)
  const words = [PYTHON, '-c', serverWith(journalMode)]
  const options = { ...DEFAULT_OPTIONS, timeout: 600, shutdown: false, keepreader: 'sqlite' as const }
  let writer = new LedgerServer(words, options, state, own)
  const reader = new ReadServer(words, options, state, other, join(dir, 'copy'))
  onTestFinished(async () => void (await Promise.all([writer.stop(), reader.stop()])))
  const requestOf = (method: string, connection: number, sql: string) => ({
    ...parseRequest(Buffer.from(`${method} /${connection}/${encodeURIComponent(sql)}`)),
    headers: [['host', 'a']] as [string, string][]
  })
  let ledgers = 0

  /** Runs one ledger, and returns its answers. */
  async function ledger(...requests: [connection: number, sql: string][]): Promise<string[]> {
    const answers: string[] = []
    for (const [connection, sql] of requests) {
      const response = await writer.serve(requestOf('POST', connection, sql), 'ann', new LedgerBudget(9))
      answers.push(String(parseResponse(response).body))
    }
    await writer.endLedger(createHash('sha256').update(String(++ledgers)).digest('hex'))
    return answers
  }

  async function read(connection: number, sql: string): Promise<string> {
    const { headers, body } = parseResponse(await reader.serve(requestOf('GET', connection, sql), String(ledgers)))
    return headers.some(([, value]) => value === STARTING[1]) ? await read(connection, sql) : String(body)
  }

  async function replaceAdapter(): Promise<void> {
    await writer.stop()
    writer = new LedgerServer(words, options, state, own)
  }

  const files = () => Object.fromEntries(readdirSync(state).map((name) => [name, readFileSync(join(state, name))]))
  return { ledger, read, replaceAdapter, files, copy: join(dir, 'copy/state') }
}

beforeEach(() => {
  vi.spyOn(console, 'error').mockImplementation(() => {})
  // As in a network of today's wire version, where a server stays although its start has written.
  vi.spyOn(retries, 'areOffered', 'get').mockReturnValue(true)
})
afterEach(() => void vi.restoreAllMocks())

const ALL = 'SELECT a FROM t'
const insert = (value: number) => `INSERT INTO t VALUES (${value})`

describe.each(['WAL', 'DELETE', 'PERSIST'])('a pool of connections in the journal mode %s', (mode) => {
  it('loses no write, although its server keeps running', NEEDS, async () => {
    const { ledger } = await open(mode)
    for (let row = 1; row <= 8; row++) await ledger([row % 2, ALL], [(row + 1) % 2, insert(row)])
    expect(await ledger([2, ALL], [0, 'PRAGMA integrity_check'])).toEqual(['17 1,2,3,4,5,6,7,8', '18 ok'])
  })

  it('shows the last write to each connection of a server for reads, and takes back its own', NEEDS, async () => {
    const { ledger, read } = await open(mode)
    const counts: string[] = []
    for (let row = 1; row <= 3; row++) {
      await ledger([0, insert(row)])
      if (row === 3) await read(2, insert(9))
      for (const connection of [0, 1, 2]) counts.push(await read(connection, 'SELECT count(*) FROM t'))
    }
    expect(counts).toEqual(['1 1', '2 1', '3 1', '4 2', '5 2', '6 2', '8 3', '9 3', '10 3'])
  })

  it('restarts a server for reads that has left a transaction open', NEEDS, async () => {
    const { ledger, read } = await open(mode)
    await ledger([0, insert(1)])
    await read(0, 'BEGIN')
    await read(0, ALL)
    await ledger([0, insert(2)])
    expect(await read(0, ALL)).toBe('1 1,2')
  })

  it('takes back a change of the schema by a read', NEEDS, async () => {
    const { ledger, read } = await open(mode)
    await ledger([0, insert(1)])
    await read(0, 'CREATE TABLE discarded(a)')
    await ledger([0, 'CREATE TABLE agreed AS SELECT 7 AS a'])
    expect(await read(0, 'SELECT a FROM agreed')).toBe('2 7')
  })
})

describe('a database with a rollback journal', () => {
  it('is not refreshed after a commit that has changed nothing, and still follows the ledgers', NEEDS, async () => {
    const { ledger, read, copy } = await open('DELETE')
    const counters = () => [24, 40].map((offset) => readFileSync(join(copy, 'db')).readUInt32BE(offset))
    await ledger([0, insert(1)])
    await read(0, ALL)
    const [commits = 0, schema] = counters()
    await read(0, 'PRAGMA user_version = 0')
    expect([await read(1, ALL), counters()]).toEqual(['3 1', [commits + 1, schema]])
    await ledger([0, 'UPDATE t SET a = 2'])
    expect([await read(0, ALL), await read(1, ALL)]).toEqual(['4 2', '5 2'])
    for (const write of ['UPDATE t SET a = 3', 'PRAGMA user_version = 1'])
      expect(await read(0, write)).toMatch(/changes the state/)
  })

  it.each(['journal_mode=PERSIST', 'locking_mode=EXCLUSIVE'])(
    'has the same files whether or not the adapter restarts, with %s',
    NEEDS,
    async (pragma) => {
      const [kept, restarted] = [await open('DELETE'), await open('DELETE')]
      for (const row of [1, 2]) {
        for (const node of [kept, restarted]) await node.ledger([1, `PRAGMA ${pragma}`], [1, insert(row)])
        await restarted.replaceAdapter()
        expect(restarted.files()).toEqual(kept.files())
      }
      expect(await restarted.ledger([0, ALL])).toEqual(['1 1,2'])
    }
  )

  it('keeps the journal of an open transaction, whose pages no read sees', NEEDS, async () => {
    const { ledger, read, replaceAdapter } = await open('PERSIST')
    const sum = 'SELECT sum(unicode(a)) FROM t'
    const fill = "WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 50) SELECT printf('%.3000c', 'A') FROM n"
    await ledger([0, `INSERT INTO t ${fill}`])
    expect(await read(0, sum)).toBe('1 3250')
    // With so small a cache, SQLite writes uncommitted pages into the database.
    await ledger([0, 'PRAGMA cache_size=2'], [0, 'BEGIN'], [0, 'UPDATE t SET a = lower(a)'])
    expect(await read(0, sum)).toBe('1 3250')
    await replaceAdapter()
    expect(await ledger([0, sum])).toEqual(['1 3250'])
  })

  it('restarts a server for reads whose worker has died in a transaction', NEEDS, async () => {
    const { ledger, read, copy } = await open('DELETE')
    await ledger([0, insert(1)])
    await read(0, ALL)
    const dies = `import os, sqlite3
db = sqlite3.connect("db")
db.executescript("PRAGMA synchronous=OFF; BEGIN; DELETE FROM t")
os._exit(0)`
    execFileSync(PYTHON, ['-c', dies], { cwd: copy })
    await ledger([0, insert(2)])
    expect(await read(0, ALL)).toBe('1 1,2')
  })

  it('keeps the journal of an open transaction that has yet to write its header', NEEDS, async () => {
    const { ledger, files } = await open('PERSIST')
    await ledger([0, 'PRAGMA synchronous=FULL'], [0, 'BEGIN'], [0, insert(1)])
    expect(files()['db-journal']?.[0]).toBe(0)
    expect(await ledger([0, 'COMMIT'], [1, ALL])).toEqual(['4 ', '5 1'])
    expect(Object.keys(files())).toEqual(['db'])
  })
})

describe('a database in WAL mode', () => {
  it('is not read from the cache of a connection that last saw it in another journal mode', NEEDS, async () => {
    const { ledger } = await open('DELETE')
    await ledger([0, ALL], [1, 'PRAGMA journal_mode=WAL'], [1, insert(1)])
    expect(await ledger([0, insert(2)], [0, ALL], [1, ALL])).toEqual(['4 ', '5 1,2', '6 1,2'])
  })

  it('is not read from a cache after the server has truncated the log itself', NEEDS, async () => {
    const { ledger } = await open('WAL')
    await ledger([0, insert(1)])
    await ledger([1, ALL])
    await ledger([0, insert(2)], [0, 'PRAGMA wal_checkpoint(TRUNCATE)'])
    expect(await ledger([1, ALL])).toEqual(['5 1,2'])
  })

  it('has the same files whichever connections of the pool have written', NEEDS, async () => {
    const [one, two] = [await open('WAL'), await open('WAL')]
    const grow = 'INSERT INTO t VALUES (zeroblob(9999))'
    await one.ledger([0, grow], [0, grow], [0, grow], [0, grow])
    await two.ledger([0, grow], [1, grow], [0, grow], [1, grow])
    expect(two.files()).toEqual(one.files())
  })

  it('has the same files whether or not the adapter restarts', NEEDS, async () => {
    const [kept, restarted] = [await open('WAL'), await open('WAL')]
    for (const sql of [insert(1), ALL, 'INSERT INTO t VALUES (zeroblob(99999))', 'DELETE FROM t', 'VACUUM']) {
      await kept.ledger([1, sql])
      await restarted.ledger([1, sql])
      await restarted.replaceAdapter()
      expect(restarted.files()).toEqual(kept.files())
    }
  })

  it.each([512, 4096, 65_536])(
    "gets the index that SQLite's checkpoint leaves, with pages of %i bytes",
    NEEDS,
    async (pageBytes) => {
      const script = `
import sqlite3, subprocess, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.executescript("PRAGMA page_size=${pageBytes}; PRAGMA journal_mode=WAL; CREATE TABLE t(a); PRAGMA wal_checkpoint(TRUNCATE)")
subprocess.run(["cat", sys.argv[1] + "-shm"])`
      const real = execFileSync(PYTHON, ['-c', script, join(await makeTempDir(), 'db')])
      const ours = encodeEmptyIndex({ pageBytes, pageCount: 2 }, 1)
      // Left out: the change counter, the salts and checksums, the second copy of the header, and the stale hash table.
      const fixedParts = (index: Buffer) => [index.subarray(0, 8), index.subarray(12, 24), index.subarray(96, 136)]
      expect(fixedParts(ours)).toEqual(fixedParts(real))
      expect(ours.length).toBe(real.length)
    }
  )
})
