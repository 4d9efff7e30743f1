import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { LedgerBudget } from '../../../src/adapters/budget.ts'
import { parseRequest, parseResponse, STARTING } from '../../../src/adapters/http/message.ts'
import { ReadServer } from '../../../src/adapters/http/reader.ts'
import { LedgerServer } from '../../../src/adapters/http/writer.ts'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { retries } from '../../../src/adapters/undo-request.ts'
import { readGeneration } from '../../../src/adapters/wal.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'

const SERVER = ['node', resolve('test/fixtures/web-server.cjs')]
const PYTHON_SERVER = `
import http.server, sqlite3
db = sqlite3.connect("db", isolation_level=None)
db.executescript("PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; CREATE TABLE IF NOT EXISTS t(a)")
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers()
        self.wfile.write(b"%d %s" % (db.execute("SELECT count(*) FROM t").fetchone()[0], self.client_address[0].encode()))
    def do_POST(self):
        db.execute("INSERT INTO t VALUES (1)"); self.do_GET()
    def log_message(*_): pass
http.server.HTTPServer(("", 1), Handler).serve_forever()`
const hashOf = (number: number) => String(number).padStart(12, '0').padEnd(64, '0')
const database = (content: string) => `SQLite format 3\0\x10\0\x01\x01${content}`

async function open(words = SERVER) {
  const dir = await makeTempDir()
  const [state = '', own = '', other = ''] = ['state', 'w', 'r'].map((name) => join(dir, name))
  for (const folder of [state, own, other]) mkdirSync(folder)
  const options = { ...DEFAULT_OPTIONS, timeout: 600, linger: 0, shutdown: false }
  const writer = new LedgerServer(words, options, state, own)
  const reader = new ReadServer(words, options, state, other, join(dir, 'copy'))
  onTestFinished(async () => void (await Promise.all([writer.stop(), reader.stop()])))
  const requestOf = (text: string) => ({
    ...parseRequest(Buffer.from(text)),
    headers: [['host', 'a']] as [string, string][]
  })
  const shown = (message: Buffer) => ({ ...parseResponse(message), text: String(parseResponse(message).body) })
  const ask = async (text: string) => shown(await writer.serve(requestOf(text), 'ann', new LedgerBudget(9)))
  const read = async (text: string, ledger: string): Promise<ReturnType<typeof shown>> => {
    const response = shown(await reader.serve(requestOf(text), ledger))
    return response.headers.some(([, value]) => value === STARTING[1]) ? await read(text, ledger) : response
  }
  return { state, options, writer, ask, read, fileOf: (name: string) => readFileSync(join(state, name), 'latin1') }
}

beforeEach(() => void vi.spyOn(console, 'error').mockImplementation(() => {}))
afterEach(() => void vi.restoreAllMocks())

describe('the server of the ledgers', () => {
  it('stays between ledgers, without its port, and gives only the first response of a connection', async () => {
    const { ask, writer } = await open()
    const { headers, text } = await ask('POST / one')
    expect(headers.map(([name]) => name)).toEqual(['set-cookie', 'set-cookie', 'content-type'])
    expect(JSON.parse(text)).toMatchObject({ notes: 'one', from: '192.88.99.1' })
    await writer.endLedger(hashOf(1))
    expect((await ask('GET /served')).text).toBe('2')
    expect(await ask('GET /twice')).toMatchObject({ status: 200, text: 'a' })
  })

  it("removes only LMDB's lock files", async () => {
    const { ask, writer, state } = await open()
    const [lock, data] = ['dec0efbe', `${'00'.repeat(16)}dec0efbe`]
    const files = {
      'lock.mdb': lock,
      'data.mdb': data,
      'a-lock': lock,
      a: data,
      'b-lock': lock,
      'c-lock': '00',
      c: data
    }
    await ask('POST / one')
    for (const [name, hex] of Object.entries(files)) writeFileSync(join(state, name), hex, 'hex')
    await writer.endLedger(hashOf(1))
    const gone = Object.keys(files).filter((name) => !existsSync(join(state, name)))
    expect(gone).toEqual(['lock.mdb', 'a-lock'])
  })

  it('loses only the request in which it crashes, floods or hangs without a write', async () => {
    const { ask, fileOf, options } = await open()
    await ask('POST /last one')
    expect((await ask('POST / two')).status).toBe(200)
    expect((await ask('POST /crash')).status).toBe(502)
    expect((await ask('POST /flood')).text).toContain('more than 6291456 bytes')
    expect(JSON.parse((await ask('GET /')).text).notes).toBe('onetwo')
    options.timeout = 0.2
    expect((await ask('POST /hang')).status).toBe(504)
    expect(fileOf('notes')).toBe('onetwo')
  })

  it('has the node undo a request in which it crashes, and tries that once on a new server', async () => {
    const { ask } = await open()
    vi.spyOn(retries, 'areOffered', 'get').mockReturnValue(true)
    const undo = vi.spyOn(retries, 'undo').mockRejectedValue(new Error('undone'))
    const noted = vi.spyOn(retries, 'noted').mockImplementation(() => undo.mock.lastCall?.[0])
    await ask('POST / one')
    for (let run = 0; run < 2; run++) await expect(ask('POST /crash lost')).rejects.toThrow('undone')
    expect((await ask('POST /crash lost')).status).toBe(502)
    expect([undo.mock.calls.length, noted.mock.calls.length]).toEqual([2, 4])
  })

  it('starts in each ledger if its start writes, in a network that cannot restart all servers together', async () => {
    const { ask, writer, fileOf } = await open([...SERVER, 'counts-starts'])
    for (const ledger of [['GET /', 'GET /'], [], ['GET /']]) {
      for (const text of ledger) await ask(text)
      await writer.endLedger(hashOf(1))
    }
    expect(fileOf('starts')).toBe('xx')
  })

  it('kills a server that sleeps on after SIGTERM', async () => {
    const { ask, writer, options } = await open(['sh', '-c', `trap '' TERM; "$@"; sleep 600`, 'sh', ...SERVER])
    await ask('POST / one')
    Object.assign(options, { shutdown: true, timeout: 0.1 })
    await writer.endLedger(hashOf(1))
    options.timeout = 600
    expect((await ask('GET /served')).text).toBe('1')
    options.timeout = 0.1
  })

  it('counts as started only when it takes connections', NEEDS_PYTHON, async () => {
    const late = `server = http.server.HTTPServer(("", 1), Handler)
import time; time.sleep(0.3); open("starts", "a", buffering=1).write("x\\n"); server.serve_forever()`
    const script = PYTHON_SERVER.replace('journal_mode=WAL', 'page_size=4096').replace(/.*$/, late)
    const { ask, writer, fileOf } = await open(['/usr/bin/python3', '-c', script])
    for (let ledger = 0; ledger < 3; ledger++) {
      await ask('GET /')
      await writer.endLedger(hashOf(1))
    }
    expect(fileOf('starts')).toBe('x\nx\nx\n')
  })

  it('tells why it does not start', async () => {
    const { ask } = await open(['sh', '-c', 'exit 3'])
    expect(await ask('GET /')).toMatchObject({ status: 503, text: expect.stringContaining('ended with 3') })
  })

  it('leaves only an empty write-ahead log in the state, and readers open its database', NEEDS_PYTHON, async () => {
    const { ask, read, writer, fileOf, state } = await open(['/usr/bin/python3', '-c', PYTHON_SERVER])
    for (const count of [1, 2]) {
      expect((await ask('POST /')).text).toBe(`${count} 192.88.99.1`)
      await writer.endLedger(hashOf(count))
      expect([fileOf('db-wal'), readGeneration(join(state, 'db'))]).toEqual(['', count])
    }
    expect((await read('GET /', 'one')).text).toBe('2 192.88.99.1')
  })
})

describe('the server of the reads', () => {
  it('follows the state, and throws away what it writes', async () => {
    const { read, state } = await open([...SERVER, 'counts-starts'])
    const notesOf = async (text: string, ledger: string) => JSON.parse((await read(text, ledger)).text).notes
    expect((await read('GET /visit', 'one')).status).toBe(405)
    expect(await notesOf('GET /', 'one')).toBe('')
    writeFileSync(join(state, 'notes'), 'agreed')
    expect(await notesOf('GET /', 'two')).toBe('agreed')
    expect(existsSync(join(state, 'starts'))).toBe(false)
  })

  it('starts anew for a changed database, unless the project keeps it', async () => {
    const { read, state, options } = await open()
    const readWith = async (content: string) => {
      writeFileSync(join(state, 'db'), database(content), 'latin1')
      return (await read('GET /database', content)).text
    }
    expect([await readWith('a'), await readWith('bb')]).toEqual(['1 a', '1 bb'])
    options.keepreader = 'sqlite'
    expect(await readWith('ccc')).toBe('2 ccc')
  })
})
